package verdictwatch

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func pairIndex() *nodeview.Index { return nodeview.NewIndex(configtest.Pair("lvs1")) }

func TestOnlyLastingVerdictsAreReported(t *testing.T) {
	ok := pairverdict.Verdict{State: api.PairOK, Text: "fine"}
	differs := pairverdict.Verdict{State: api.PairDiffers, Text: "other files"}
	cfg := pairIndex().Config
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
			var w Watch
			var got []string
			v := nodeview.View{Index: pairIndex(), Now: noon}
			calm := slices.Repeat([]pairverdict.Verdict{ok}, 2*steady)
			trouble := slices.Repeat([]pairverdict.Verdict{differs}, c.seconds)
			for _, present := range slices.Concat(calm, trouble, calm) {
				v.Now = v.Now.Add(time.Second)
				if e, changed := w.Record(v, present, nil); changed {
					got = append(got, e.Text)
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
			w := Watch{checked: noon}
			v := nodeview.View{Index: pairIndex(), Now: noon.Add(c.after), AllPeers: c.heard}
			if got := w.Due(v, c.generation, c.published); got != c.want {
				t.Errorf("due: %v, want %v", got, c.want)
			}
		})
	}
}

// lastingChanges gives a watch the same state once a second, and describes the changes that it returns.
func lastingChanges(w *Watch, v *nodeview.View, state api.PairState, seconds int) (all []string) {
	for range seconds {
		if c, changed := w.Record(*v, pairverdict.Verdict{State: state}, nil); changed {
			all = append(all, string(c.State)+"; "+c.Before())
		}
		v.Now = v.Now.Add(time.Second)
	}
	return all
}

func TestAnUpgradeNeitherEndsNorShortensAnOutage(t *testing.T) {
	upgrades := map[string]struct {
		do   func(*Watch, *nodeview.View)
		want []string
	}{
		"here": {
			do: func(w *Watch, v *nodeview.View) {
				saved := w.Reported()
				*w = Watch{}
				w.Resume(saved, nil, v.Now)
			},
			want: []string{"not served; ", "ok; Not served for 47 s"},
		},
		"on the partner": {
			do: func(_ *Watch, v *nodeview.View) {
				partner := peermsg.Message{Node: "lvs2"}
				v.AllPeers = []peermsg.Peer{{Message: partner, Since: noon}, {Message: partner, Since: v.Now}}
			},
			want: []string{"ok; Not served for 47 s"},
		},
	}
	for where, upgrade := range upgrades {
		w := new(Watch)
		v := &nodeview.View{Index: pairIndex(), Now: noon}
		lastingChanges(w, v, api.PairNotServed, 20)
		upgrade.do(w, v)
		forgotten := lastingChanges(w, v, api.PairOK, 7)
		foundAgain := lastingChanges(w, v, api.PairNotServed, 20)
		if since := w.Reported().Since; !since.Equal(noon) {
			t.Errorf("%s: the outage began at %v, want %v", where, since, noon)
		}
		repaired := lastingChanges(w, v, api.PairOK, 7)
		if got := slices.Concat(forgotten, foundAgain, repaired); !slices.Equal(got, upgrade.want) {
			t.Errorf("%s: changes %q, want %q", where, got, upgrade.want)
		}
	}
}

func TestANodeThatLosesItsCableReportsNoOutage(t *testing.T) {
	var w Watch
	backup := peermsg.Peer{Last: noon.Add(-time.Millisecond)}
	v := nodeview.View{Index: pairIndex(), AllPeers: []peermsg.Peer{backup}}
	v.Config.VRRP[0].Interval = 100 * time.Millisecond
	var got []api.PairState
	for second := range 8 {
		v.Now = noon.Add(time.Duration(second) * time.Second)
		present := pairverdict.Verdict{State: api.PairNotServed}
		if backup.Silent(v.Now) {
			present.State = api.PairCutOff
		}
		if change, changed := w.Record(v, present, nil); changed {
			got = append(got, change.State)
		}
	}
	if !slices.Equal(got, []api.PairState{api.PairCutOff}) {
		t.Errorf("reported %q, want only that it is cut off", got)
	}
}
