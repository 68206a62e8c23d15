package director

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// A digest confirms verdicts, and does not change the desired state.
func TestDigestOnlyRenewsVerdicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		state := func() (v healthcheck.Verdict, generation uint64) {
			read := func() {
				v = n.director.health.verdicts[configtest.Web1]
				generation = n.director.host.generation
			}
			if err := n.director.do(context.Background(), read); err != nil {
				t.Fatal(err)
			}
			return v, generation
		}
		before, generation := state()
		at := before.Checked.Add(5 * time.Second).Truncate(time.Millisecond)
		digest := healthcheck.Digest{
			IDs:     []string{configtest.Web1, "nobody"},
			Checked: []int64{at.UnixMilli(), at.UnixMilli()},
			Took:    []int64{250, 250},
		}
		if err := n.atChecker.Send(checker.KindDigest, "", digest); err != nil {
			t.Fatal(err)
		}
		settle(time.Second)
		got, after := state()
		want := before
		want.Checked = at
		want.Duration = 250 * time.Microsecond
		refreshed := got.Checked.Equal(at) && got.Duration == want.Duration
		sameVerdict := got.Status == before.Status && got.Since.Equal(before.Since)
		if !refreshed || !sameVerdict {
			t.Errorf("after the digest %+v, want %+v", got, want)
		}
		if after != generation {
			t.Error("the desired state was computed anew, though nothing had changed")
		}
	})
}

// For a thousand waiting verdicts, the desired state is computed once, from the last verdict of each server.
func TestWaitingVerdictsNeedOneUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		d := n.director
		var before uint64
		n.onLoop(func() {
			waiting := make(queued, 1000)
			for i := range cap(waiting) {
				v := healthcheck.Verdict{
					ID:      configtest.Web2,
					Status:  healthcheck.Up,
					Since:   time.Now(),
					Checked: time.Now(),
				}
				last := i == cap(waiting)-1
				if last || i%2 == 0 {
					v.Status = healthcheck.Down
				}
				body, err := json.Marshal(v)
				if err != nil {
					t.Error(err)
				}
				waiting <- supervisor.Message{Kind: checker.KindVerdict, Body: body}
			}
			link := d.Checker
			before = d.host.generation
			d.Checker = waiting
			d.handleCheckerMessages(<-waiting)
			d.Checker = link
		})
		n.onLoop(func() {
			if d.host.generation != before+1 {
				t.Errorf("%d computations, want 1", d.host.generation-before)
			}
		})
		settle(time.Second)
		live, err := n.host.Table(t.Context())
		if err != nil || len(live) != 1 || len(live[0].Dests) != 1 {
			t.Errorf("table %v (%v), want only web1", live, err)
		}
	})
}
