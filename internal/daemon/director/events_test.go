package director

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// events returns the events after an ID as text.
func (n *testNode) events(after uint64) (lines []string, last uint64) {
	n.t.Helper()
	result, err := n.director.backend.Events(n.t.Context(), api.EventsRequest{After: after})
	if err != nil {
		n.t.Fatal(err)
	}
	for _, e := range result.Events {
		if e.Kind != journal.KindIPVS { // every other event is followed by an IPVS event
			lines = append(lines, e.String())
		}
		last = e.ID
	}
	return lines, last
}

func (n *testNode) wantEvents(when string, after uint64, want ...string) uint64 {
	n.t.Helper()
	got, last := n.events(after)
	if !slices.Equal(got, want) {
		n.t.Errorf("%s:\n got %s\nwant %s", when, strings.Join(got, "\n     "), strings.Join(want, "\n     "))
	}
	return last
}

// withPrefix returns the lines that begin with a prefix.
func withPrefix(lines []string, prefix string) []string {
	return slicesx.Filter(lines, func(line string) bool { return strings.HasPrefix(line, prefix) })
}

func TestEventsAreRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		last := n.wantEvents("the start", 0,
			"start lvs1: started (haldir )",
			"transition edge: backup (start)",
			"health "+configtest.Web1+": unknown to up",
			"transition edge: backup to master (master silent)",
			"move edge (became master: no other master was heard)")

		v := healthcheck.Verdict{
			ID:     configtest.Web1,
			Status: healthcheck.Down,
			Since:  time.Now(),
			Reason: "connection refused",
			Detail: "3 times",
		}
		if err := n.atChecker.Send("verdict", configtest.Web1, v); err != nil {
			t.Fatal(err)
		}
		settle(time.Second)
		changed, err := n.director.backend.Events(t.Context(), api.EventsRequest{After: last})
		if err != nil {
			t.Fatal(err)
		}
		e := changed.Events[len(changed.Events)-1]
		if e.Kind != journal.KindIPVS || !strings.Contains(e.Detail, "192.0.2.11") {
			t.Errorf("the last event is %q, want the change of the IPVS table", e)
		}
		last = n.wantEvents("a real server that fails", last,
			"health "+configtest.Web1+": up to down (connection refused, 3 times)")

		n.setFile(nil, errors.New("file.toml:1:1: wrong"))
		alice := asUser(t.Context(), "alice")
		if _, err := n.director.backend.Reload(alice); err != nil {
			t.Fatal(err)
		}
		n.reload(configtest.Pair("lvs1"))
		last = n.wantEvents("reloads", last,
			"reload: refused (file.toml:1:1: wrong), by alice",
			"reload: applied (no differences), by unknown")

		for restarts := range 2 {
			children := supervisor.Children{Children: []supervisor.Child{{
				Role:     supervisor.Checker,
				Restarts: restarts,
				LastExit: "signal: killed",
				Since:    time.Now(),
				Down:     12 * time.Millisecond,
			}}}
			if err := n.atSupervisor.Send(supervisor.KindChildren, "", children); err != nil {
				t.Fatal(err)
			}
			settle(time.Millisecond)
		}
		last = n.wantEvents("a process that died",
			last, "process checker: restarted (signal: killed, it was down for 12ms)")

		bob := asUser(t.Context(), "bob")
		if _, err := n.director.backend.Failover(bob, api.FailoverRequest{}); err != nil {
			t.Fatal(err)
		}
		n.wantEvents("a failover without a successor", last,
			"transition edge: master to leaving (handed over on request)",
			"transition edge: leaving to master (no successor heard)",
			"operator failover: not handed over, by bob")

		// The events survive a restart.
		n.killDirector()
		_ = n.endDirector()
		n.startDirector()
		settle(time.Second)
		lines, _ := n.events(0)
		if !slices.Contains(lines, "operator failover: not handed over, by bob") {
			t.Fatalf("after a crash of the director: %q, want the earlier events", lines)
		}
		if lines[len(lines)-1] != "start lvs1: director process restarted after its death (haldir )" {
			t.Errorf("after a crash of the director: %q, want the restart at the end", lines)
		}
	})
}

func TestPoolFailureAndRecoveryAreRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.sendVerdict(configtest.Web1, healthcheck.Down)
		settle(time.Second)
		_, last := n.events(0)
		n.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(time.Second)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(time.Second)
		lines, _ := n.events(last)
		lines = withPrefix(lines, "pool")
		want := []string{
			"pool web: ok to below quorum (192.0.2.100:80, weight 0 of 3 is up)",
			"pool web: below quorum to ok (192.0.2.100:80, weight 2 of 3 is up)",
		}
		if !slices.Equal(lines, want) {
			t.Errorf("events %q, want %q", lines, want)
		}
	})
}

func TestEventsRequestWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_, last := n.events(0)
		began := time.Now()
		result, err := n.director.backend.Events(t.Context(), api.EventsRequest{After: last, Wait: 5 * time.Second})
		took := time.Since(began)
		if err != nil || len(result.Events) != 0 || took != 5*time.Second {
			t.Errorf("%v, %v after %v, want nothing after 5s", result, err, took)
		}
		time.AfterFunc(time.Second, func() {
			n.director.record(journal.Event{Kind: journal.KindAddress, Subject: "x"})
		})
		began = time.Now()
		result, err = n.director.backend.Events(t.Context(), api.EventsRequest{After: last, Wait: 5 * time.Second})
		took = time.Since(began)
		if err != nil || len(result.Events) != 1 || took != time.Second {
			t.Errorf("%v, %v after %v, want the event after 1s", result, err, took)
		}
	})
}
