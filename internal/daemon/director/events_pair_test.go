package director

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// movesSince describes the moves that a node knows of, by their nodes, kind, command and author.
func (n *testNode) movesSince(t *testing.T, request api.EventsRequest) []string {
	t.Helper()
	got, err := n.director.backend.Events(t.Context(), request)
	testenv.Must(t, err)
	nodes := append(got.Others, api.OtherEvents{Node: got.Node, Events: got.Events})
	return slicesx.Map(timeline.Moves(nodes), func(m timeline.Move) string {
		return fmt.Sprintf("%s>%s %s [%s] [%s]", m.From, m.To, m.Kind, m.Request.Command, m.Request.By)
	})
}

func (m *machine) noteDrill(t *testing.T, note api.DrillNote) {
	t.Helper()
	_, err := m.node.director.backend.NoteDrill(asUser(t.Context(), "bob"), note)
	testenv.Must(t, err)
	synctest.Wait()
}

func TestEitherNodeExplainsEveryMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		one, two := p.nodes["lvs1"], p.nodes["lvs2"]
		for _, n := range p.nodes {
			n.sendPool(healthcheck.Up)
		}
		settle(election)
		request := api.EventsRequest{Since: time.Now(), Pair: true}
		alice := asUser(t.Context(), "alice")
		_, err := one.director.backend.Failover(alice, api.FailoverRequest{})
		testenv.Must(t, err)
		settle(10 * time.Second)
		_, err = two.director.backend.Failback(alice, api.FailbackRequest{})
		testenv.Must(t, err)
		settle(10 * time.Second)
		want := []string{"lvs1>lvs2 planned [failover] [alice]", "lvs2>lvs1 planned [failback] [alice]"}
		for _, n := range p.nodes {
			if got := n.movesSince(t, request); !slices.Equal(got, want) {
				t.Errorf("the moves are %q, want %q", got, want)
			}
		}

		// lvs1 is switched off right after a command, and lvs2 remembers who ran it, even in a new process.
		_, err = one.director.backend.Failover(asUser(t.Context(), "bob"), api.FailoverRequest{})
		testenv.Must(t, err)
		settle(100 * time.Millisecond)
		p.kill("lvs1")
		settle(10 * time.Second)
		two.killDirector()
		_ = two.endDirector()
		two.startDirector()
		settle(10 * time.Second)
		want = append(want, "lvs1>lvs2 planned [failover] [bob]")
		if got := two.movesSince(t, request); !slices.Equal(got, want) {
			t.Errorf("without lvs1, the moves are %q, want %q", got, want)
		}
		got, err := two.director.backend.Events(t.Context(), request)
		if err != nil || len(got.Others) != 1 || got.Others[0].Problem != api.PartnerSilent {
			t.Errorf("with a dead partner: %+v, %v", got.Others, err)
		}
	})
}

func TestCrashIsRecordedAtTheNextStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startSite(t, setup{}, discardLog()).machines[0]
		settle(cacheRefresh + cacheInterval)
		died := time.Now()
		m.powerOff()
		settle(30 * time.Second)
		m.start()
		settle(time.Second)
		events, _ := m.node.director.journal.After(0, time.Time{})
		crashes := slicesx.Filter(events, func(e journal.Event) bool { return e.Kind == journal.KindCrash })
		if len(crashes) != 1 || crashes[0].At.After(died) || died.Sub(crashes[0].At) > cacheRefresh {
			t.Fatalf("a crash at %v is recorded as %+v", died, crashes)
		}
		if failure := m.status().LastFailure; failure == nil || !failure.At.Equal(crashes[0].At) {
			t.Errorf("the last failure is %+v, want the crash at %v", failure, crashes[0].At)
		}
	})
}

func TestEventsOfThePairNeedThePairKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := startSite(t, setup{}, discardLog()).machines[0]
		_, err := one.node.director.backend.Events(t.Context(), api.EventsRequest{Pair: true})
		if !errors.Is(err, api.ErrInvalid) {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

// The nodes have no pair key here, and only the survivor is asked.
func TestOnlyTheDrillsOwnFaultCountsAsADrill(t *testing.T) {
	testenv.Simulation(t)
	began := api.DrillNote{Fault: "node", What: journal.DrillBegan, Moves: true}
	undone := api.DrillNote{Fault: "node", What: journal.DrillTakenBack, Moves: true}
	const crash = "lvs1>lvs2 failure [] []"
	tests := map[string]struct {
		drilled int // the index of the machine
		notes   []api.DrillNote
		wait    time.Duration
		want    string
	}{
		"its fault":                 {0, []api.DrillNote{began}, 0, "lvs1>lvs2 drill [drill node] []"},
		"after its fault":           {0, []api.DrillNote{began, undone}, 0, crash},
		"after its result":          {0, []api.DrillNote{began, {Fault: "node", What: "passed"}}, 0, crash},
		"long after it was killed":  {0, []api.DrillNote{began}, journal.DrillTimeout + time.Minute, crash},
		"a fault that moves no VIP": {0, []api.DrillNote{{Fault: "reload", What: journal.DrillBegan}}, 0, crash},
		"the other node fails":      {1, []api.DrillNote{began}, 0, crash},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			s := startSite(t, setup{}, discardLog())
			request := api.EventsRequest{Since: time.Now()}
			for _, note := range test.notes {
				s.machines[test.drilled].noteDrill(t, note)
			}
			settle(test.wait)
			s.machines[0].powerOff()
			settle(10 * time.Second)
			if got := s.machines[1].node.movesSince(t, request); !slices.Equal(got, []string{test.want}) {
				t.Errorf("%s: the moves are %q, want %q", name, got, test.want)
			}
			events, _ := s.machines[1].node.events(0)
			if got := withPrefix(events, "drill "); len(got) != 1 {
				t.Errorf("%s: lvs2 has recorded %q, want the drill once", name, got)
			}
		})
	}
}
