package peertable

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

func TestOnlyLastingVerdictsAreReported(t *testing.T) {
	ok := pairverdict.Verdict{State: pairverdict.OK, Text: "fine"}
	differs := pairverdict.Verdict{State: pairverdict.Differs, Text: "other files"}
	cfg := newTable().index.Config
	steady := int(steadyAfter(cfg) / time.Second)
	tests := []struct {
		name    string
		seconds int // for which the second verdict holds
		want    []string
	}{
		{"passing", steady, []string{"fine"}},
		{"lasting", steady + 1, []string{"fine", "other files", "fine"}},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			var w VerdictWatch
			var got []string
			v := nodeview.View{Index: newTable().index, Now: noon}
			calm := slices.Repeat([]pairverdict.Verdict{ok}, 2*steady)
			trouble := slices.Repeat([]pairverdict.Verdict{differs}, c.seconds)
			for _, present := range slices.Concat(calm, trouble, calm) {
				v.Now = v.Now.Add(time.Second)
				if e, changed := w.Record(v, present); changed {
					got = append(got, e.Reason)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("reported %q, want %q", got, c.want)
			}
		})
	}
}

func TestWhenAVerdictIsDue(t *testing.T) {
	longAgo := noon.Add(-time.Minute)
	tests := []struct {
		name       string
		after      time.Duration
		generation uint64
		published  time.Time
		heard      []peermsg.Peer
		want       bool
	}{
		{name: "a sign of life", after: time.Second, heard: []peermsg.Peer{{At: longAgo, Last: noon}}, want: false},
		{name: "a new message", after: time.Second, heard: []peermsg.Peer{{At: noon, Last: noon}}, want: true},
		{name: "a silent director", after: time.Second, heard: []peermsg.Peer{{At: longAgo, Last: longAgo}}, want: true},
		{name: "a new desired state", after: time.Second, generation: 1, want: true},
		{name: "a change of this node", after: time.Second, published: noon.Add(time.Second), want: true},
		{name: "an earlier change of this node", after: time.Second, published: noon, want: false},
		{name: "idle for long", after: idleInterval, want: true},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			w := VerdictWatch{checked: noon}
			v := nodeview.View{Index: newTable().index, Now: noon.Add(c.after), Heard: c.heard}
			if got := w.Due(v, c.generation, c.published); got != c.want {
				t.Errorf("due: %v, want %v", got, c.want)
			}
		})
	}
}
