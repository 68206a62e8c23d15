package director

import (
	"bytes"
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// poolReach is what the checks of the real servers show on one node.
type poolReach string

const (
	reachesAll  poolReach = ""
	reachesNone poolReach = "fail"
	timesOut    poolReach = "have no result yet" // they will fail, but the node has just started
)

// filterServers makes the real servers refuse one node, or accept it again.
func (s *simulation) filterServers(n *simulatedNode) {
	if n.reach == reachesNone {
		s.setReach(n, reachesAll)
		return
	}
	s.setReach(n, reachesNone)
	// A node may now refuse an order that waits for it.
	n.maintenanceKnown = false
	n.other.maintenanceKnown = false
}

func (s *simulation) setReach(n *simulatedNode, next poolReach) {
	if n.reach == next {
		return
	}
	s.logStep(n, "the checks of the real servers %s", cmp.Or(next, "succeed"))
	n.reach = next
	n.checks = slicesx.Include(n.checks, n.servers...)
	s.pass(0)
	s.pass(2 * peermsg.Every)
}

// withholdVerdicts prepares a start at which the checks of the real servers have no results, not even saved ones.
func (s *simulation) withholdVerdicts(n *simulatedNode) {
	n.reach = timesOut
	testenv.Must(s, os.RemoveAll(filepath.Join(n.state, "health.json")))
}

// served reports whether a node has the address, and reaches the real servers.
func (s *simulation) served() bool {
	return slices.ContainsFunc(s.both[:], func(n *simulatedNode) bool {
		checksPass := n.reach == reachesAll && !n.slow
		return n.up && n.holdsVIP() && checksPass
	})
}

// keepServed checks rule 8 for a command. Call it before the command, and call check afterwards. Nodes that cannot
// talk do not know each other's pools, so the rule does not bind them.
func (s *simulation) keepServed() (check func()) {
	filtered := s.both[0].reach != reachesAll || s.both[1].reach != reachesAll
	awaitElection := func() {
		if filtered {
			s.pass(election)
		}
	}
	awaitElection() // so that a preemption after an earlier step is not blamed on the command
	informed := s.talking() || !filtered
	binding := s.served() && informed
	return func() {
		if s.Failed() {
			return
		}
		awaitElection()
		if binding && !s.served() {
			s.fail("rule 8: clients were served before the command, and no longer are")
		}
	}
}

func (s *simulation) failover(n *simulatedNode) {
	checkServed := s.keepServed()
	defer checkServed()
	result, err := n.director.backend.Failover(s.operator(), api.FailoverRequest{})
	s.logStep(n, "failover (%+v, %v)", result, err)
	s.pass(time.Second)
}

func (s *simulation) failback(n *simulatedNode) {
	checkServed := s.keepServed()
	defer checkServed()
	result, err := n.director.backend.Failback(s.operator(), api.FailbackRequest{})
	s.logStep(n, "failback (%+v, %v)", result, err)
	s.pass(time.Second)
}

// withPools runs a story in a simulated pair, whose first node is master and preferred.
func withPools(t *testing.T, story func(s *simulation, one, two *simulatedNode)) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		story(s, s.both[0], s.both[1])
	})
}

// wantRefusal checks that a step was refused because a node reaches no real server, and that clients are still served.
func (s *simulation) wantRefusal(step string, of *simulatedNode, handovers []api.Handover, err error) {
	s.Helper()
	named := func(h api.Handover) bool {
		return h.NeedsForce && strings.Contains(h.Problem, of.name) && strings.Contains(h.Problem, "web")
	}
	s.pass(election)
	if err != nil || !slices.ContainsFunc(handovers, named) || !s.served() {
		s.fail("%s: %+v, %v, served: %v; want a refusal that names %s and web",
			step, handovers, err, s.served(), of.name)
	}
}

func TestNoPlannedStepHandsOverToANodeWithoutRealServers(t *testing.T) {
	withPools(t, func(s *simulation, one, two *simulatedNode) {
		s.setReach(two, reachesNone)
		moved, err := one.director.backend.Failover(s.operator(), api.FailoverRequest{})
		s.wantRefusal("failover", two, moved.Handovers, err)
		maintained, err := one.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{On: true})
		s.wantRefusal("maintenance on", two, maintained.Handovers, err)

		s.setReach(one, reachesNone)
		moved, err = one.director.backend.Failover(s.operator(), api.FailoverRequest{})
		if err != nil || !moved.Done {
			s.fail("failover while both nodes lack the same: %+v, %v", moved, err)
		}
		s.setReach(two, reachesAll)
		for _, n := range s.both {
			moved, err = n.director.backend.Failback(s.operator(), api.FailbackRequest{})
			s.wantRefusal("failback on "+n.name, one, moved.Handovers, err)
		}
		moved, err = two.director.backend.Failover(s.operator(), api.FailoverRequest{Force: true})
		if err != nil || !moved.Done || !one.holdsVIP() {
			s.fail("failover --force: %+v, %v", moved, err)
		}
	})
}

func TestFailoverWaitsForTheFirstChecksOfItsSuccessor(t *testing.T) {
	withPools(t, func(s *simulation, one, two *simulatedNode) {
		s.stop(two)
		two.up = true
		s.withholdVerdicts(two)
		two.start()
		s.pass(time.Second)
		s.pass(2 * time.Second)
		s.pass(2 * peermsg.Every) // its tracker has come up
		moved, err := one.director.backend.Failover(s.operator(), api.FailoverRequest{})
		s.wantRefusal("failover", two, moved.Handovers, err)

		time.AfterFunc(time.Second, func() { two.sendVerdict(two.servers[0], healthcheck.Up) })
		moved, err = one.director.backend.Failover(s.operator(), api.FailoverRequest{})
		if err != nil || !moved.Done {
			s.fail("failover just before the first result: %+v, %v", moved, err)
		}
	})
}

func TestMaintenanceLastsWhileItsEndWouldHarmClients(t *testing.T) {
	withPools(t, func(s *simulation, one, _ *simulatedNode) {
		forAMinute := api.MaintenanceRequest{On: true, For: api.MillisecondsOf(time.Minute)}
		_, err := one.director.backend.Maintenance(s.operator(), forAMinute)
		testenv.Must(s, err)
		s.setReach(one, reachesNone)
		result, err := one.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{})
		s.wantRefusal("maintenance off", one, result.Handovers, err)

		s.pass(time.Minute)
		status, err := one.director.backend.Status(s.Context())
		testenv.Must(s, err)
		if !s.served() || !mentions(status.Problems, "maintenance off --force") {
			s.fail("after its time, served: %v, problems: %q", s.served(), status.Problems)
		}
		s.setReach(one, reachesAll)
		s.pass(election)
		if one.inMaintenance || !one.holdsVIP() {
			s.fail("the maintenance has outlasted its cause")
		}
	})
}

func TestReloadNamesWhatClientsLoseOnThePreferredNode(t *testing.T) {
	withPools(t, func(s *simulation, one, two *simulatedNode) {
		s.setReach(two, reachesNone)
		prefersTwo := strings.Replace(one.file.text(), "lvs2 = 100", "lvs2 = 200", 1)
		one.writeConfig(prefersTwo)
		losses := s.reconfigure(one, "reload --dry-run", api.ReconfigureRequest{DryRun: true}).Losses
		if len(losses) != 2 {
			s.fail("the losses are %q, want two", losses)
		}
		if !strings.Contains(losses[0], "does not take over yet") {
			s.fail("beside a healthy master, the reload predicts %q", losses[0])
		}
		if !strings.Contains(losses[1], "lvs2") || !strings.Contains(losses[1], "web") {
			s.fail("the losses are %q", losses)
		}
	})
}

func TestStopWarnsIfClientsWillBeWorseOff(t *testing.T) {
	tests := map[string]struct {
		before func(s *simulation, backup *simulatedNode)
		cause  string // empty if there must be no warning
	}{
		"healthy": {before: func(*simulation, *simulatedNode) {}},
		"no real servers": {
			before: func(s *simulation, n *simulatedNode) { s.setReach(n, reachesNone) },
			cause:  "of web",
		},
		"off": {before: (*simulation).powerOff, cause: "silent"},
	}
	for name, test := range tests {
		for _, reboot := range []bool{false, true} {
			withPools(t, func(s *simulation, one, two *simulatedNode) {
				var log bytes.Buffer
				s.stop(one)
				handler := slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})
				one.log = slog.New(handler)
				one.up = true
				one.start()
				s.pass(time.Second)
				s.pass(2 * time.Second)
				s.pass(2 * election)
				test.before(s, two)
				if reboot {
					result, err := one.director.backend.Failover(s.operator(), api.FailoverRequest{Shutdown: true})
					wantDone := two.up
					if err != nil || result.Done != wantDone {
						s.fail("%s: the handover at a reboot: %+v, %v", name, result, err)
					}
				}
				s.stop(one)
				_, warning, warned := strings.Cut(log.String(), "worse off")
				warning, _, _ = strings.Cut(warning, "\n")
				wantWarning := test.cause != ""
				if warned != wantWarning || !strings.Contains(warning, test.cause) {
					s.fail("%s (reboot: %v): the log is %q", name, reboot, &log)
				}
			})
		}
	}
}
