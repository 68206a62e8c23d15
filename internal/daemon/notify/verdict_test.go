package notify

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestWhichVerdictsAreSent(t *testing.T) {
	type states = []api.PairState
	const ok, unknown, notServed = api.PairOK, api.PairUnknown, api.PairNotServed
	tests := map[string]struct {
		topic    Topic
		verdicts states // one after the other, 5 s apart
		want     []State
	}{
		"a healthy start":              {Verdict, states{ok}, nil},
		"the partner starts later":     {Verdict, states{unknown, ok}, nil},
		"it does not start":            {Verdict, states{unknown}, []State{"unknown"}},
		"an outage just after a start": {Verdict, states{ok, notServed, ok}, []State{"not served", "ok"}},
		"no peer_back by itself":       {Peers, states{ok, api.PairDiffers}, nil},
		"peer_back after peer_lost":    {Peers, states{unknown, ok}, []State{PeerLost, PeerBack}},
	}
	for name, test := range tests {
		var vs verdicts
		var got []State
		v := nodeview.View{Now: time.Unix(0, 0)}
		begun := func(Subject) bool { return len(got) > 0 }
		pass := func(d time.Duration) {
			v.Now = v.Now.Add(d)
			for _, e := range vs.events(v, begun) {
				got = append(got, e.State)
			}
		}
		vs.configure(map[Subject]Hooks{{Name: "edge", Topic: test.topic}: nil}, v.Now)
		for _, state := range test.verdicts {
			vs.record(pairverdict.Change{State: state})
			pass(5 * time.Second)
		}
		pass(10 * time.Second)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: sent %q, want %q", name, got, test.want)
		}
	}
}

func TestAnOutageJustAfterAnUpgradeIsSentAtOnce(t *testing.T) {
	var vs verdicts
	v := nodeview.View{Now: time.Unix(1e9, 0)}
	vs.configure(map[Subject]Hooks{{Name: "edge", Topic: Verdict}: nil}, v.Now)
	vs.record(pairverdict.Change{
		Verdict:  pairverdict.Verdict{State: api.PairNotServed},
		Previous: pairverdict.Period{State: api.PairOK, Since: v.Now.Add(-time.Hour)},
	})
	got := vs.events(v, func(Subject) bool { return false })
	if len(got) != 1 || got[0].State != "not served" || got[0].Old != "ok" {
		t.Errorf("events %+v, want the outage", got)
	}
}

func TestAnAlarmThatHasNotArrivedNeedsARecoveryToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := Options{
			Path: filepath.Join(t.TempDir(), "notify.json"),
			Post: func(context.Context, string, []byte) error { return errors.New("unreachable") },
			Log:  slog.New(slog.DiscardHandler),
		}
		s := Subject{Name: "edge", Topic: Peers}
		n := New(options)
		defer n.cancel()
		n.Set(map[Subject]Hooks{s: {PeerLost: {{URL: "https://hooks.example.org/", Timeout: time.Second}}}})
		if n.Begun(s) {
			t.Error("a delivery has begun without an event")
		}
		n.Enqueue(Event{Subject: s, State: PeerLost}, nil)
		synctest.Wait()
		if successor := New(options); !n.Begun(s) || !successor.Begun(s) {
			t.Errorf("begun in this process: %v, in the next one: %v", n.Begun(s), successor.Begun(s))
		}
	})
}

func TestARouterThatHasNeverRunReportsThePresentTime(t *testing.T) {
	w := newWatched(configtest.Pair("lvs1"))
	w.v.Now = time.Unix(1e9, 0)
	w.enter(vrrp.Init, vrrp.ReasonMaintenance)
	e := w.Advance(w.v, w.in).Events[0]
	if !e.At.Equal(w.v.Now) || e.text() != "lvs1: edge is in maintenance" {
		t.Errorf("%q at %v, want a maintenance at %v", e.text(), e.At, w.v.Now)
	}
}

func TestNewsIsSentOnceAndOnlyToTheHookForVerdicts(t *testing.T) {
	var vs verdicts
	v := nodeview.View{Now: time.Unix(1e9, 0)}
	hooks := map[Subject]Hooks{{Topic: Verdict}: nil, {Topic: Peers}: nil}
	repeated := func() (reasons []string) {
		for _, e := range vs.events(v, func(Subject) bool { return true }) {
			if e.Again {
				reasons = append(reasons, e.Reason)
			}
		}
		return reasons
	}
	vs.configure(hooks, v.Now)
	vs.record(pairverdict.Change{
		Verdict: pairverdict.Verdict{State: api.PairNotServed, Text: "staging"},
		News:    &pairverdict.News{Text: "shop"},
	})
	if got := repeated(); !slices.Equal(got, []string{"shop"}) {
		t.Errorf("sent %q, want the shop", got)
	}
	vs.configure(hooks, v.Now)
	if got := repeated(); got != nil {
		t.Errorf("a reload sent %q", got)
	}
}
