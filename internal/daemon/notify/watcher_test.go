package notify

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// watched is a watcher with its inputs.
type watched struct {
	*Watcher
	v  nodeview.View
	in Inputs
}

// newWatched returns a watcher that knows a configuration whose routers have not started.
func newWatched(c *config.Config) *watched {
	view := nodeview.View{Index: nodeview.NewIndex(c), Roles: make(map[string]desired.Role)}
	w := &watched{Watcher: NewWatcher(), v: view}
	w.in.Takeovers = func() map[string]journal.Move { return nil }
	w.advance()
	return w
}

func (w *watched) enter(state vrrp.State, reason vrrp.Reason) {
	w.v.Roles["edge"] = desired.Role{State: state, Reason: reason}
	w.Transition(vrrp.Transition{Router: "edge", To: state, Reason: reason})
}

// advance calls Advance, and returns its events as text.
func (w *watched) advance() (all []string) {
	work := w.Advance(w.v, w.in)
	for _, e := range append(work.Removed, work.Events...) {
		text := change(e.Old, e.State, vrrp.Reason(e.Reason))
		if e.Again {
			text += ", again"
		}
		all = append(all, text)
	}
	return all
}

func change(from, to State, reason vrrp.Reason) string {
	return fmt.Sprintf("%s to %s (%s)", from, to, reason)
}

func TestEventsOfARouter(t *testing.T) {
	const won = vrrp.ReasonMasterDown
	becomeMaster := func(w *watched) {
		w.enter(vrrp.Master, won)
		w.advance()
	}
	tests := []struct {
		name    string
		happens func(*watched)
		want    []string
	}{
		{
			name:    "takeover",
			happens: func(w *watched) { w.enter(vrrp.Master, won) },
			want:    []string{change("", Master, won)},
		},
		{
			name: "no link at the start",
			happens: func(w *watched) {
				w.in.LinkUp = map[string]bool{"eth0": false}
			},
			want: []string{change("", Fault, vrrp.ReasonLinkDown)},
		},
		{
			name: "handover for a maintenance",
			happens: func(w *watched) {
				becomeMaster(w)
				w.v.Maintenance = &api.Maintenance{}
				w.enter(vrrp.Init, vrrp.ReasonSuccessor)
			},
			want: []string{change(Master, Stop, vrrp.ReasonMaintenance)},
		},
		{
			name: "a stop hides later transitions",
			happens: func(w *watched) {
				becomeMaster(w)
				w.v.Stopping = true
				w.enter(vrrp.Backup, vrrp.ReasonPreempted)
			},
			want: []string{change(Master, Stop, vrrp.ReasonShutdown)},
		},
		{
			name: "split brain won",
			happens: func(w *watched) {
				becomeMaster(w)
				w.Repeat("edge")
			},
			want: []string{change("", Master, won) + ", again"},
		},
		{
			name: "only a master repeats",
			happens: func(w *watched) {
				w.enter(vrrp.Backup, vrrp.ReasonPreempted)
				w.advance()
				w.Repeat("edge")
			},
			want: nil,
		},
		{
			name: "removed by a reload",
			happens: func(w *watched) {
				becomeMaster(w)
				w.v.Index = nodeview.NewIndex(&config.Config{Node: "lvs1"})
			},
			want: []string{change(Master, Stop, vrrp.ReasonRemoved)},
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			w := newWatched(configtest.Pair("lvs1"))
			c.happens(w)
			if got := w.advance(); !slices.Equal(got, c.want) {
				t.Errorf("events %q, want %q", got, c.want)
			}
			if got := w.advance(); got != nil {
				t.Errorf("events %q without a change", got)
			}
		})
	}
}

// Routers without a link have no transition, so the watcher looks at them in each turn of the director's loop.
func TestCostOfASyncGroupIsLinear(t *testing.T) {
	allocated := func(members int) uint64 {
		c := &config.Config{Node: "lvs1", SyncGroups: []config.SyncGroup{{Name: "all"}}}
		for i := range members {
			router := configtest.Pair("lvs1").VRRP[0]
			router.Name = fmt.Sprint("r", i)
			router.Group = "all"
			c.VRRP = append(c.VRRP, router)
			c.SyncGroups[0].Members = append(c.SyncGroups[0].Members, router.Name)
		}
		w := newWatched(c)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.advance()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	few := allocated(100)
	many := allocated(1000)
	if many > 30*few {
		t.Errorf("a turn allocates %d bytes for 100 members, and %d for 1000", few, many)
	}
}

func TestAWithdrawalIsRepeatedIfAFaultOutlastsItsMaintenance(t *testing.T) {
	w := newWatched(&config.Config{Node: "lvs1", Anycast: []config.Anycast{{Name: "dns"}}})
	var got []string
	for _, cause := range []api.Cause{api.CauseMaintenance, api.CauseTracker} {
		w.v.Offers = map[string]nodeview.Offer{"dns": {State: api.AnycastWithdrawn, Cause: cause}}
		for range 30 {
			w.v.Now = w.v.Now.Add(time.Second)
			for _, e := range w.Advance(w.v, w.in).Events {
				got = append(got, fmt.Sprintf("%s on %s, again: %v", e.body().Cause, e.body().CauseNode, e.Again))
			}
		}
	}
	want := []string{"maintenance on lvs1, again: false", "tracker on lvs1, again: true"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
