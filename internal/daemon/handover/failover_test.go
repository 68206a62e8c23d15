package handover

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// fakeMaster is a Node and its Host. Unless a test changes it, it is master of edge, and its handover succeeds.
type fakeMaster struct {
	Node  // the methods that a failover does not call
	state Snapshot

	next     desired.Role // after Resign
	heard    *vrrp.Heard
	present  []netif.PresentAddress
	links    []netif.Link
	claimant string
	open     linger.Open
	copyErr  error

	resigned, leaving, insisting bool
}

func newFakeMaster() *fakeMaster {
	successor := netip.MustParseAddr("192.0.2.2")
	v := nodeview.View{
		Index: nodeview.NewIndex(configtest.Pair("lvs1")),
		Roles: map[string]desired.Role{"edge": {State: vrrp.Master}},
	}
	return &fakeMaster{
		state:    Snapshot{View: v, Inputs: eligibility.Inputs{Config: v.Config, Roles: v.Roles}},
		next:     desired.Role{State: vrrp.Backup, Master: successor},
		heard:    &vrrp.Heard{From: successor, Priority: 100},
		claimant: "02:00:00:00:00:02",
	}
}

func (f *fakeMaster) Snapshot(context.Context) (Snapshot, error) {
	f.state.Now = time.Now()
	return f.state, nil
}

func (f *fakeMaster) Leave(context.Context, []string, resource.Leave) (func(), error) {
	f.leaving = true
	return func() { f.leaving = false }, nil
}

func (f *fakeMaster) CopyConnections(context.Context) error { return f.copyErr }

func (f *fakeMaster) CountConnections(context.Context, []config.VRRP) (map[string]linger.Open, error) {
	return map[string]linger.Open{"edge": f.open}, nil
}

func (f *fakeMaster) Resign(context.Context, []string, peermsg.Initiator) error {
	f.resigned = true
	if f.next.Reason == vrrp.ReasonHandoverTimeout {
		time.Sleep(vrrp.HandoverBound(time.Second))
	}
	f.next.Since = time.Now()
	f.state.Roles["edge"] = f.next
	return nil
}

func (f *fakeMaster) ForcePreemption(context.Context, []string) (func(), error) {
	f.insisting = true
	return func() { f.insisting = false }, nil
}

func (f *fakeMaster) Reclaim(context.Context, []string) error {
	if f.insisting {
		f.state.Roles["edge"] = desired.Role{State: vrrp.Master}
	}
	return nil
}

func (f *fakeMaster) AwaitHost(context.Context) (apply.Outcome, error) { return apply.Outcome{}, nil }

func (f *fakeMaster) SpeakerState(context.Context) (speaker.State, error) {
	var edge vrrp.RouterStatus
	edge.Name = "edge"
	edge.Heard = f.heard
	return speaker.State{Routers: []vrrp.RouterStatus{edge}}, nil
}

func (f *fakeMaster) Addresses(context.Context) ([]netif.PresentAddress, error) {
	return f.present, nil
}

func (f *fakeMaster) Links(context.Context) ([]netif.Link, error) { return f.links, nil }

func (f *fakeMaster) Claimants(
	_ context.Context, _ string, of []netip.Addr, _ time.Duration,
) (map[netip.Addr]string, error) {
	return map[netip.Addr]string{of[0]: f.claimant}, nil
}

func TestDecisionsOfAFailover(t *testing.T) {
	tests := []struct {
		name    string
		routers []string
		prepare func(*fakeMaster)
		resigns bool
		why     string // a part of the refusal or the problem
		err     error
	}{
		{name: "success", resigns: true},
		{name: "unknown router", routers: []string{"egde"}, err: api.ErrInvalid},
		{name: "stopping", prepare: func(f *fakeMaster) { f.state.Stopping = true }, err: nodeview.ErrStopping},
		{
			name: "backup",
			why:  "run haldir failover on the master, lvs2",
			prepare: func(f *fakeMaster) {
				f.state.Roles["edge"] = f.next
			},
		},
		{
			name: "single node",
			why:  "lists only this node",
			prepare: func(f *fakeMaster) {
				delete(f.state.Routers[0].Priorities.ByNode, "lvs2")
			},
		},
		{
			name: "a resource does not stop",
			why:  "db still runs: this node stays master",
			prepare: func(f *fakeMaster) {
				f.state.Resources = map[string]resource.Report{"edge": {Unstopped: "db still runs"}}
			},
		},
		{
			name:    "no successor",
			resigns: true,
			why:     "no other node took over",
			prepare: func(f *fakeMaster) {
				f.next = desired.Role{State: vrrp.Master, Reason: vrrp.ReasonHandoverTimeout}
			},
		},
		{
			name:    "the address stays",
			resigns: true,
			why:     "192.0.2.100/24 is still on eth0",
			prepare: func(f *fakeMaster) {
				f.present = []netif.PresentAddress{{Address: configtest.VIP, Ours: true}}
			},
		},
		{
			name:    "no host answers",
			resigns: true,
			prepare: func(f *fakeMaster) { f.claimant = "" },
			why:     "no host answers for 192.0.2.100; this node has taken it back",
		},
		{
			name:    "no host answers in a cloud",
			resigns: true,
			why:     "it stays on lvs2 (remedy: if clients get no answer, run haldir failback there)",
			prepare: func(f *fakeMaster) {
				f.claimant = ""
				f.state.Routers[0].Move = &config.Move{}
			},
		},
		{
			name:    "no host answers for a better node",
			resigns: true,
			why:     "it stays on lvs2",
			prepare: func(f *fakeMaster) {
				f.claimant = ""
				f.heard.Priority = 200
			},
		},
		{
			name:    "the address is routed",
			resigns: true,
			prepare: func(f *fakeMaster) {
				f.claimant = ""
				f.links = []netif.Link{{Name: "eth0", NoARP: true}}
			},
		},
		{name: "no advert", resigns: true, prepare: func(f *fakeMaster) { f.heard = nil }, why: "no advert of a successor"},
		{
			name:    "the speaker hangs",
			resigns: true,
			err:     context.DeadlineExceeded,
			prepare: func(f *fakeMaster) {
				f.next.State = vrrp.Leaving
			},
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeMaster()
				if c.prepare != nil {
					c.prepare(f)
				}
				env := nodeview.Env{
					Record: func(journal.Event) {},
					Log:    slog.New(slog.DiscardHandler),
				}
				p := New(f, f, nil, env)
				result, err := p.Failover(t.Context(), api.FailoverRequest{Routers: c.routers})
				why := result.Refused
				for _, h := range result.Handovers {
					why += h.Problem
				}
				if !errors.Is(err, c.err) {
					t.Errorf("error %v, want %v", err, c.err)
				}
				if !strings.Contains(why, c.why) {
					t.Errorf("reason %q, want %q", why, c.why)
				}
				wantDone := c.why == "" && c.err == nil
				if result.Done != wantDone {
					t.Errorf("done: %v, want %v", result.Done, wantDone)
				}
				if f.resigned != c.resigns {
					t.Errorf("resigned: %v, want %v", f.resigned, c.resigns)
				}
				if f.leaving || f.insisting || p.Busy() {
					t.Errorf("still leaving: %v, insisting: %v, busy: %v", f.leaving, f.insisting, p.Busy())
				}
			})
		})
	}
}

func TestFailoverNamesItsSuccessorAndItsCause(t *testing.T) {
	callerByShutdown := map[bool]string{false: "alice", true: byShutdown}
	for shutdown, by := range callerByShutdown {
		f := newFakeMaster()
		var recorded journal.Event
		env := nodeview.Env{
			Background: t.Context(),
			Record:     func(e journal.Event) { recorded = e },
			Log:        slog.New(slog.DiscardHandler),
		}
		p := New(f, f, nil, env)
		result, err := p.Failover(env.As("alice"), api.FailoverRequest{Shutdown: shutdown})
		if err != nil || !result.Done {
			t.Fatalf("result %+v, %v", result, err)
		}
		h := result.Handovers[0]
		wantAwaits := !shutdown
		if h.Node != "lvs2" || h.AwaitsFailback != wantAwaits {
			t.Errorf("by %s: %+v", by, h)
		}
		if recorded.By != by {
			t.Errorf("recorded by %q, want %q", recorded.By, by)
		}
	}
}

func TestHandoverHasNotEndedWhileTheSameMastershipLasts(t *testing.T) {
	began := time.Now()
	same := desired.Role{State: vrrp.Master, Since: began}
	if hasEnded(same, began) {
		t.Error("a mastership that began with the handover counts as its end")
	}
	later := desired.Role{State: vrrp.Master, Since: began.Add(time.Second)}
	if !hasEnded(later, began) {
		t.Error("a later mastership does not count as the end of the handover")
	}
}

func TestHandoverReportsWhatBecameOfTheConnections(t *testing.T) {
	f := newFakeMaster()
	f.open = linger.Open{Local: 2, Balanced: map[string]int{"web": 3}}
	f.copyErr = errors.New("it takes too long")
	results, _, err := New(f, f, nil, nodeview.Env{}).resign(t.Context(), f.state.Routers, peermsg.ByOperator)
	want := api.HandedConnections{Cut: 5, KeptBy: "linger", Uncopied: "it takes too long"}
	if err != nil || len(results) != 1 || results[0].Connections != want {
		t.Errorf("the results are %+v, %v, want %+v", results, err, want)
	}
}
