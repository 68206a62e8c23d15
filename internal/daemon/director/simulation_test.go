package director

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/partner"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var sequences = flag.Int("sequences", 0, "how many sequences TestSimulatedPairs draws")

// manySequences is how many are drawn without that flag and without -short.
var manySequences = 300

// TestSimulatedPairs draws sequences of commands and faults, and compares the pair with what its operator may expect. The name of a
// subtest is its seed, so -run repeats it if -sequences is high enough.
func TestSimulatedPairs(t *testing.T) {
	count := *sequences
	if count == 0 {
		if count = manySequences; testing.Short() {
			count = 40
		}
	}
	if memory, err := os.MkdirTemp("/dev/shm", "haldir"); err == nil { // fsync costs nothing there
		t.Cleanup(func() { _ = os.RemoveAll(memory) })
		t.Setenv("TMPDIR", memory)
	}
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startSimulation(t, uint64(seed))
				defer s.end()
				for range 10 {
					s.step()
				}
				s.heal()
			})
		})
	}
}

// version identifies a configuration. It is the weight of the first server, and negative if the second server is missing.
type version int

func (v version) text() string {
	text := strings.Replace(fileWith(51, int(max(v, -v))), "router_id", "track = [{ check = { port = 8080, type = \"http\" } }]\nrouter_id", 1)
	if v < 0 {
		text, _, _ = strings.Cut(text, "[[service.real]]\naddress = \"192.0.2.12\"")
	}
	return text
}

func versionOf(c *config.Config) version {
	v := version(c.Services[0].Real[0].Weight)
	if len(c.Services[0].Real) == 1 {
		return -v
	}
	return v
}

// simulatedNode is a node, and what the operator knows about it.
type simulatedNode struct {
	*testNode
	name   string
	other  *simulatedNode
	up     bool
	checks []string // the IDs that its checker has

	runs, file version
	ran        []version
	waits      bool    // it may return to a previous configuration
	seen       version // what it ran for good when the nodes last talked
	promised   version // what it was said to follow; 0 if nothing

	maintained, maintenanceKnown bool
}

// simulation is a pair, and the intentions of its operator.
type simulation struct {
	*pairOfNodes
	random   *rand.Rand
	both     [2]*simulatedNode
	story    []string
	cut      bool
	latest   version // the last one that was written
	intended version // confirmed for the pair, and not taken back; 0 if there is none
	disabled bool    // the second server
}

const (
	simulatedConfirm = 15 * time.Second
	// contact is the time in which two running nodes have certainly talked.
	contact = partner.ExchangeInterval + 2*time.Second
)

func startSimulation(t *testing.T, seed uint64) *simulation {
	segment := &applytest.Segment{}
	s := &simulation{random: rand.New(rand.NewPCG(seed, 0)), latest: 1}
	s.pairOfNodes = startPairWith(t, func(n *testNode) {
		n.host.Segment, n.path = segment, filepath.Join(t.TempDir(), "haldir.toml")
		n.write(s.latest.text())
	})
	s.lines.setKeys("192.0.2.1", pairKey)
	s.lines.setKeys("192.0.2.2", pairKey)
	for i, name := range []string{"lvs1", "lvs2"} {
		s.both[i] = &simulatedNode{testNode: s.nodes[name], name: name, up: true, runs: 1, file: 1, ran: []version{1}, maintenanceKnown: true}
	}
	s.both[0].other, s.both[1].other = s.both[1], s.both[0]
	s.pass(0)
	s.pass(2 * partner.ExchangeInterval)
	return s
}

func (s *simulation) tell(n *simulatedNode, format string, args ...any) {
	s.story = append(s.story, n.name+": "+fmt.Sprintf(format, args...))
}

func (s *simulation) fail(format string, args ...any) {
	s.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(s.story, "\n"))
}

func (s *simulation) chance(percent int) bool { return s.random.IntN(100) < percent }

func (s *simulation) talking() bool { return s.both[0].up && s.both[1].up && !s.cut }

// step draws one command or fault.
func (s *simulation) step() {
	n := s.both[s.random.IntN(2)]
	if !n.up && s.chance(40) {
		s.boot(n)
		return
	}
	if !n.up {
		if n = n.other; !n.up {
			s.boot(n)
			return
		}
	}
	steps := []func(*simulatedNode){
		s.reloadHere, s.reloadHere, s.reloadPair, s.reloadPair, s.reloadPair, s.confirm, s.rollBack, s.rollBack, s.order, s.maintenance,
		s.maintenance, s.removeOnTrial, s.powerOff, s.powerOff, s.crash, s.reinstall, s.cutOrJoin, s.wait,
	}
	steps[s.random.IntN(len(steps))](n)
}

// pass lets time pass, and checks that every configuration and file has a cause. The versions in asked may be new on the nodes that run.
func (s *simulation) pass(d time.Duration, asked ...version) {
	settle(d)
	for _, n := range s.both {
		if !n.up {
			continue
		}
		n.passChecks()
		state := n.director.reloader.State()
		switch runs := versionOf(state.Config); {
		case runs == n.runs, runs == s.intended, slices.Contains(asked, runs), n.waits && slices.Contains(n.ran, runs):
			n.runs, n.ran, n.waits = runs, append(n.ran, runs), !state.Until.IsZero()
		case n.waits:
			s.fail("rule 1: %s has returned to version %d, which it never ran", n.name, runs)
		default:
			s.fail("rule 2: %s has changed to version %d, which nobody wants there", n.name, runs)
		}
		c, err := load.Files(n.path, load.Options{Node: n.name})
		testenv.Must(s, err)
		if file := versionOf(c); file != n.file && file != s.intended {
			s.fail("rule 7: the file of %s was overwritten with version %d", n.name, file)
		}
		n.file = versionOf(c)
		if s.talking() && !n.waits {
			n.seen = n.runs
		}
	}
}

// passChecks makes all checks and trackers of a node succeed.
func (n *simulatedNode) passChecks() {
	for len(n.targets) > 0 {
		n.checks = nil
		for _, target := range (<-n.targets).Targets {
			n.checks = append(n.checks, target.ID)
		}
	}
	for _, id := range n.checks {
		n.judge(id, healthcheck.Up)
	}
}

func (s *simulation) edit(n *simulatedNode, v version) {
	s.tell(n, "write version %d", v)
	n.file, n.promised, n.other.promised = v, 0, 0
	n.write(v.text())
}

func (s *simulation) editOften(n *simulatedNode) {
	if s.chance(65) {
		s.latest++
		s.edit(n, s.latest)
	}
}

func (s *simulation) reconfigure(n *simulatedNode, command string, request api.ReconfigureRequest) api.ReloadResult {
	result, err := n.director.backend.Reconfigure(as(s.Context(), "alice"), request)
	s.tell(n, "%s (applied: %v, %v, %v)", command, result.Applied, result.Errors, err)
	return result
}

// changedHere records a change of only one node, which ends what was intended for the pair.
func (s *simulation) changedHere(n *simulatedNode) {
	if versionOf(n.director.reloader.State().Config) != n.runs {
		s.intended, n.promised, n.other.promised = 0, 0, 0
	}
}

func (s *simulation) reloadHere(n *simulatedNode) {
	s.editOften(n)
	if s.chance(30) {
		s.reconfigure(n, "reload --confirm", api.ReconfigureRequest{Confirm: api.Of(simulatedConfirm)})
	} else {
		s.reconfigure(n, "reload", api.ReconfigureRequest{})
	}
	s.changedHere(n)
	n.runs = versionOf(n.director.reloader.State().Config)
	s.pass(time.Second)
}

func (s *simulation) reloadPair(n *simulatedNode) {
	s.editOften(n)
	result := s.reconfigure(n, "reload --pair", api.ReconfigureRequest{Pair: true, Confirm: api.Of(simulatedConfirm)})
	s.pass(time.Second, n.file)
	if !result.Applied || s.chance(30) {
		return
	}
	s.confirm(n)
	// Nobody can promise anything for a node whose files were changed unseen.
	if result.Nodes[len(result.Nodes)-1].Later != "" && n.other.file == n.other.seen && !n.other.up {
		n.other.promised = n.file
	}
}

func (n *simulatedNode) waitsOnPair() bool { return n.up && n.director.reloader.State().WaitsOnPair() }

// wantReached checks that a command for the pair has ended the wait of the other node, or has named that node.
func (s *simulation) wantReached(n *simulatedNode, others []api.Partnership) {
	if n.other.waitsOnPair() && !slices.ContainsFunc(others, func(o api.Partnership) bool { return o.Problem != "" }) {
		s.fail("rule 4: %s still waits, and was not named", n.other.name)
	}
}

func (s *simulation) confirm(n *simulatedNode) {
	shared, here, there := n.waitsOnPair(), n.runs, n.other.waitsOnPair()
	result, err := n.director.backend.Confirm(as(s.Context(), "alice"))
	s.tell(n, "confirm (%v, %v)", result.Others, err)
	switch {
	case shared:
		s.intended, n.promised, n.other.promised = here, 0, 0
		s.wantReached(n, result.Others)
	case there && !n.other.waitsOnPair():
		s.intended, n.promised, n.other.promised = n.other.runs, 0, 0
	}
	s.pass(time.Second)
}

func (s *simulation) rollBack(n *simulatedNode) {
	shared := n.waitsOnPair()
	result := s.reconfigure(n, "rollback", api.ReconfigureRequest{Previous: true})
	if n.waits = true; shared {
		s.wantReached(n, result.Others)
	} else {
		s.changedHere(n)
	}
	s.pass(time.Second)
}

func (s *simulation) order(n *simulatedNode) {
	action := []string{"disable", "disable", "enable"}[s.random.IntN(3)]
	_, err := n.director.backend.Order(as(s.Context(), "alice"), api.Order{Action: action, Service: "web", Real: "192.0.2.12"})
	s.tell(n, "%s (%v)", action, err)
	testenv.Must(s, err)
	s.disabled = action == "disable"
	s.pass(time.Second)
}

// removeOnTrial removes the second server, and does not confirm that.
func (s *simulation) removeOnTrial(n *simulatedNode) {
	file := n.file
	s.edit(n, -file)
	s.reconfigure(n, "reload --pair", api.ReconfigureRequest{Pair: true, Confirm: api.Of(2 * time.Second)})
	s.pass(time.Second/2, -file)
	s.pass(4 * time.Second)
	s.edit(n, file)
}

func (s *simulation) maintenance(n *simulatedNode) {
	target, on := s.both[s.random.IntN(2)], s.chance(75)
	result, err := n.director.backend.Maintenance(as(s.Context(), "alice"), api.MaintenanceRequest{Node: target.name, On: on})
	s.tell(n, "maintenance of %s: %v (done: %v, %v)", target.name, on, result.Done, err)
	target.maintained, target.maintenanceKnown = on, result.Done
	s.pass(time.Second)
}

func (s *simulation) powerOff(n *simulatedNode) {
	s.tell(n, "power off")
	s.kill(n.name)
	n.up, n.restarted = false, false
	s.pass(election)
}

// boot starts a node, whose tracker needs a second for its first check.
func (s *simulation) boot(n *simulatedNode) {
	s.tell(n, "boot")
	if n.file != n.runs {
		n.other.promised = 0
	}
	n.up, n.runs, n.ran, n.waits = true, n.file, append(n.ran, n.file), false
	n.start()
	s.pass(time.Second)
	s.pass(contact)
}

func (s *simulation) crash(n *simulatedNode) {
	s.tell(n, "the director crashes")
	n.killDirector()
	_ = n.endDirector()
	n.startDirector()
	s.pass(time.Second)
	s.pass(contact)
}

// reinstall empties the state folder of a node, whose partner knows all that it knew. It may also give the node another file.
func (s *simulation) reinstall(n *simulatedNode) {
	if !s.talking() {
		return
	}
	s.powerOff(n)
	s.tell(n, "empty the state folder")
	n.state, n.runDir, n.promised, n.other.promised = s.TempDir(), s.TempDir(), 0, 0
	s.editOften(n)
	s.boot(n)
}

func (s *simulation) cutOrJoin(n *simulatedNode) {
	s.cut = !s.cut
	s.tell(n, "connections to the other node fail: %v", s.cut)
	s.lines.setCut(s.cut)
	s.pass(contact + 3*time.Second)
}

func (s *simulation) wait(n *simulatedNode) {
	s.tell(n, "wait")
	s.pass(simulatedConfirm + time.Second)
}

// heal ends all faults, and checks what has to hold in the end.
func (s *simulation) heal() {
	if s.cut {
		s.cutOrJoin(s.both[0])
	}
	for _, n := range s.both {
		if !n.up {
			s.boot(n)
		}
	}
	s.wait(s.both[0])
	for _, n := range s.both {
		status, err := n.director.backend.Status(s.Context())
		testenv.Must(s, err)
		switch {
		case n.promised != 0 && n.runs != n.promised:
			s.fail("rule 3: %s runs version %d, but was said to follow version %d", n.name, n.runs, n.promised)
		case (n.overrides() != "") != s.disabled:
			s.fail("rule 5: the overrides on %s are %q, but the last order was disable: %v", n.name, n.overrides(), s.disabled)
		case n.maintenanceKnown && (status.Maintenance != nil) != n.maintained:
			s.fail("rule 5: the maintenance of %s is %v, but the last order was on: %v", n.name, status.Maintenance, n.maintained)
		case status.Maintenance != nil && !n.other.holds():
			s.fail("rule 6: %s is in maintenance, but the other node does not serve", n.name)
		case n.holds() == n.other.holds():
			s.fail("both nodes or none have the address")
		case status.Pair.Well() && (n.runs != n.other.runs || status.Maintenance != nil):
			s.fail("%s says %q", n.name, status.Pair.Text)
		}
	}
}
