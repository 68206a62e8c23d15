package verdictwatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
)

// play gives a watch the states of the routers r0, r1 and so on, and returns the texts of the changes. Each character
// is a second: "." is OK, "b" has no backup, "m" has it in maintenance, "#" is not served, "s" is starting, and " " is not
// configured. The first one also holds for 20 s before, and the last one to the end.
func play(w *Watch, routers ...string) (texts []string) {
	states := map[byte]api.PairState{
		'.': api.PairOK, 'b': api.PairNotRedundant, 'm': api.PairNotRedundant, '#': api.PairNotServed,
		's': api.PairNotServed,
	}
	v := nodeview.View{Index: pairIndex(), Now: noon}
	v.Config.VRRP[0].Interval = time.Second
	for second := -20; second < 200; second++ {
		v.Now = v.Now.Add(time.Second)
		present := pairverdict.Verdict{State: api.PairOK, Text: "ok"}
		var parts []pairverdict.Part
		for i, course := range routers {
			letter := course[min(max(second, 0), len(course)-1)]
			state, exists := states[letter]
			if letter == 'm' {
				parts = append(parts, pairverdict.Part{Name: "node", State: state, IsNode: true, Implied: true})
			}
			if exists {
				text := string(state) + "."
				router := pairverdict.Part{Name: fmt.Sprint("r", i), State: state, Text: text, CheckFails: letter != 's'}
				parts = append(parts, router)
			}
			if state.Worse(present.State) {
				present = pairverdict.Verdict{State: state, Text: string(state)}
			}
		}
		if c, changed := w.Record(v, present, parts); c.News != nil {
			texts = append(texts, c.News.Text)
		} else if changed {
			texts = append(texts, c.Text)
		}
	}
	return texts
}

func TestWhichChangesOfPartsAreReported(t *testing.T) {
	times := strings.Repeat
	var twenty []string // one failure, which their trackers find within 10 s
	for i := range 20 {
		twenty = append(twenty, times(".", 1+i/2)+"#")
	}
	const (
		looping = "not served. This comes and goes."
		still   = " Still not served: r0."
		second  = "not served. This affects r1." + still
	)
	type list = []string
	tests := map[string]struct{ routers, want list }{
		"a second outage": {list{"#", ".########."}, list{second, "Recovered: r1." + still}},
		"a short one":     {list{"#", ".###."}, nil},
		"one for another": {list{"#.", ".#"}, list{"not served. This affects r1. Now ok: r0."}},
		"a removal":       {list{"#", "# "}, nil},
		"an addition":     {list{"#", " ###."}, nil},
		"20 routers":      {twenty, list{"not served"}},
		"20 more": {
			append(list{"#"}, twenty...), list{"not served. This affects r1, r2, r3 and 17 more." + still},
		},

		"two blips":             {list{".####...####."}, nil},
		"three moments":         {list{".#..#..#."}, nil},
		"rare blips":            {list{times(times(".", 35)+"###.", 4)}, nil},
		"a loop":                {list{times("..###.", 20)}, list{looping, "ok"}},
		"a loop on the backup":  {list{times("..bbb.", 20)}, list{"not redundant. This comes and goes.", "ok"}},
		"a start and two blips": {list{".sss...###...###."}, nil},
		"a loop with elections": {list{times("..#ss.", 20)}, list{looping, "ok"}},
		"short maintenances":    {list{times("..mmm.", 20)}, nil},
		"a loop without backup": {list{"." + times("bb###b", 20)}, list{looping, "not redundant"}},
		"an outage in a loop":   {list{times("...###", 40), times(".", 60) + "#"}, list{looping, second}},
		"long outages":          {list{times(".b#######b......", 4)}, slices.Repeat(list{"not served", "ok"}, 4)},
	}
	for name, test := range tests {
		afterStart := play(&Watch{}, test.routers...)[1:]
		if !slices.Equal(afterStart, test.want) {
			t.Errorf("%s: reported %q, want %q", name, afterStart, test.want)
		}
	}
}

func TestANewProcessKnowsTheReportedParts(t *testing.T) {
	tests := map[string]struct {
		saved Troubles
		news  int
	}{
		"nothing has changed":       {Troubles{"r0": api.PairNotServed, "r1": api.PairNotServed}, 0},
		"r1 has just failed":        {Troubles{"r0": api.PairNotServed}, 1},
		"0.7.0 has saved no states": {nil, 0},
	}
	for name, test := range tests {
		var w Watch
		w.Resume(pairverdict.Period{State: api.PairNotServed}, test.saved, noon)
		if got := play(&w, "#", "#")[1:]; len(got) != test.news {
			t.Errorf("%s: reported %q", name, got)
		}
	}
}

func TestRecoveryFromAReportedOutageIsNotDelayedByItsRelapses(t *testing.T) {
	course := "#" + strings.Repeat("..###", 6)
	var w Watch
	play(&w, course+".")
	recovered := noon.Add(time.Duration(21+len(course)) * time.Second)
	if got := w.Reported(); got.State != api.PairOK || !got.Since.Equal(recovered) {
		t.Errorf("reported %+v, want OK since %v", got, recovered)
	}
}
