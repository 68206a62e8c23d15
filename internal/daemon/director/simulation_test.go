package director

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// make test-sequences continues after the seeds of make test.
var (
	sequences = flag.Int("sequences", 40, "how many sequences TestSimulatedPairs draws")
	firstSeed = flag.Int("seed", 0, "the seed of the first sequence of TestSimulatedPairs")
)

// How many of those sequences make test plays, and how many make test-all plays with the race detector.
const (
	shortSequences = 20
	racedSequences = 3
)

// TestSimulatedPairs draws sequences of commands and faults, and compares the pair with what its operator may expect:
//
//  1. A node returns only to a configuration that it has run itself.
//  2. A configuration travels only while it is the latest one that was confirmed for the pair.
//  3. A node that was said to follow a change does.
//  4. A command for the pair reaches every node, or names those that it missed.
//  5. No order is lost or revived, and the newest wins.
//  6. A node enters maintenance only if another one can serve.
//  7. No file of an operator is overwritten unasked.
//  8. A command without --force never turns "served" into "not served".
//
// The name of a subtest is its seed; -seed NAME -sequences 1 repeats it. The seed does not fix the order of
// goroutines that are ready at the same moment, so a failure that depends on it needs -count too.
func TestSimulatedPairs(t *testing.T) {
	for i := range *sequences {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if i >= shortSequences {
				testenv.Long(t)
			}
			if i >= racedSequences {
				testenv.Simulation(t)
			}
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

// hmacSteps are the values of hmac, in the order in which a pair goes through them.
var hmacSteps = []string{"", "receive", "permissive", "enforce"}

// version identifies a configuration. The zero value is none.
type version struct {
	number int  // the weight of the first server
	hmac   int  // an index of hmacSteps
	single bool // the second server is missing
}

func (v version) String() string {
	return fmt.Sprintf("version %d (hmac %q, one server: %v)", v.number, hmacSteps[v.hmac], v.single)
}

func (v version) text() string {
	keys := "track = [{ check = { port = 8080, type = \"http\" } }]\n"
	if v.hmac > 0 {
		keys += fmt.Sprintf("hmac = %q\n", hmacSteps[v.hmac])
	}
	text := configText(51, v.number)
	text = strings.Replace(text, "router_id", keys+"router_id", 1)
	if v.single {
		text, _, _ = strings.Cut(text, "[[service.real]]\naddress = \"192.0.2.12\"")
	}
	return text
}

// simulatedNode is a node, and what the operator knows about it.
type simulatedNode struct {
	*testNode
	name   string
	other  *simulatedNode
	up     bool
	key    atomic.Int32 // identifies the content of its key file
	backup string       // an old copy of its state folder; empty if there is none

	checks []string // the IDs that its checker has, and has not judged
	slow   bool     // its checks have had no result since it booted

	servers []string // the IDs of the checks of its real servers
	reach   poolReach

	runs, file version
	ran        []version
	waits      bool    // it may return to a previous configuration
	seen       version // what it ran for good when the nodes last talked
	promised   version // what it was said to follow

	inMaintenance                bool // when it was last seen
	maintained, maintenanceKnown bool // by the last order
}

// simulation is a pair, and the intentions of its operator.
type simulation struct {
	*pairOfNodes
	random   *rand.Rand
	network  *simulatedNetwork
	both     [2]*simulatedNode
	steps    []func(*simulatedNode)
	story    []string
	versions map[string]version // all that were written, by their text
	intended version            // confirmed for the pair, and not taken back
	// overrides has the overrides of the second server by their kind: their text, or "" if they have ended. A kind is
	// missing if both results are right.
	overrides map[string]string
}

const (
	simulatedConfirm = 8 * time.Second
	// contact is the time in which two running nodes have certainly talked.
	contact = pairsync.ExchangeInterval + time.Second
)

func startSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{
		random:    rand.New(rand.NewPCG(seed, 0)),
		network:   &simulatedNetwork{seed: seed, trouble: sound, links: map[string]*simulatedLink{}},
		overrides: map[string]string{api.OverrideDisable: "", api.OverrideDrain: "", api.OverrideWeight: ""},
	}
	hmacStep := pick(s, 0, 0, 0, 0, 1, 2, 3) // most pairs start without signatures
	first := version{number: 1, hmac: hmacStep}
	segment := &applytest.Segment{}
	s.versions = map[string]version{first.text(): first}
	s.pairOfNodes = bootPair(t, func(tn *testNode) {
		n := &simulatedNode{
			testNode:         tn,
			name:             tn.config.Node,
			up:               true,
			runs:             first,
			file:             first,
			ran:              []version{first},
			maintenanceKnown: true,
		}
		free := slices.Index(s.both[:], nil)
		s.both[free] = n
		n.host.Segment = segment
		n.path = filepath.Join(t.TempDir(), "haldir.toml")
		n.peers = lossyPeers{n.peers, s.network, n.name}
		n.streams = s.network.connector(n.name)
		n.keys = func() ([]secret.Key, error) {
			text := fmt.Sprintf("%032d", n.key.Load())
			return []secret.Key{{ID: 1, Secret: secret.Text(text)}}, nil
		}
		n.adverts = n.keys
		n.writeConfig(first.text())
	})
	s.both[0].other = s.both[1]
	s.both[1].other = s.both[0]
	s.steps = s.drawSteps()
	s.logStep(s.both[0], "both nodes start with %v", first)
	s.pass(0)
	s.pass(election)
	return s
}

func (s *simulation) logStep(n *simulatedNode, format string, args ...any) {
	at := time.Now().Format("04:05.0")
	what := fmt.Sprintf(format, args...)
	s.story = append(s.story, fmt.Sprintf("%s %s: %s", at, n.name, what))
}

func (s *simulation) fail(format string, args ...any) {
	s.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(s.story, "\n"))
}

func (s *simulation) chance(percent int) bool { return s.random.IntN(100) < percent }

// talking reports whether nothing keeps the nodes from reaching each other.
func (s *simulation) talking() bool {
	one, two := s.both[0], s.both[1]
	bothUp := one.up && two.up
	sameKey := one.key.Load() == two.key.Load()
	return bothUp && sameKey && s.network.state() == sound
}

// running returns the configuration that a node runs.
func (s *simulation) running(n *simulatedNode) version {
	c := n.director.reloader.State().Config
	return s.versions[c.Texts[0].Text]
}

// pass lets time pass, and checks that every change has a cause. The argument asked lists the versions that the
// operator has just requested.
func (s *simulation) pass(d time.Duration, asked ...version) {
	settle(d)
	for _, n := range s.both {
		if n.up {
			n.passChecks()
			s.checkConfiguration(n, asked)
			s.checkFile(n)
			s.checkMaintenance(n)
		}
	}
}

// passChecks makes the new checks and trackers of a node succeed, unless they are slow or it reaches no server.
func (n *simulatedNode) passChecks() {
	for len(n.targets) > 0 {
		n.checks, n.servers = nil, nil
		received := <-n.targets
		for _, target := range received.Targets {
			n.checks = append(n.checks, target.ID)
			if config.TrackerOf(target.ID) == "" {
				n.servers = append(n.servers, target.ID)
			}
		}
	}
	if n.slow {
		return
	}
	for _, id := range n.checks {
		isTracker := !slices.Contains(n.servers, id)
		switch {
		case n.reach == reachesAll || isTracker:
			n.sendVerdict(id, healthcheck.Up)
		case n.reach == reachesNone:
			n.sendVerdict(id, healthcheck.Down)
		}
	}
	n.checks = nil
	synctest.Wait()
}

func (s *simulation) checkConfiguration(n *simulatedNode, asked []version) {
	runs := s.running(n)
	wanted := runs == s.intended || slices.Contains(asked, runs)
	returned := n.waits && slices.Contains(n.ran, runs)
	switch {
	case runs == n.runs, wanted, returned:
		n.runs = runs
		n.ran = append(n.ran, runs)
		undoneAt := n.director.reloader.State().Until
		n.waits = !undoneAt.IsZero()
	case n.waits:
		s.fail("rule 1: %s has returned to %v, which it never ran", n.name, runs)
	default:
		s.fail("rule 2: %s has changed to %v, which nobody wants there", n.name, runs)
	}
	if s.talking() && !n.waits {
		n.seen = n.runs
	}
	if n.runs.single && !n.waits {
		clear(s.overrides) // they have ended on this node, but perhaps not on the other one
	}
}

func (s *simulation) checkFile(n *simulatedNode) {
	text, err := os.ReadFile(n.path)
	testenv.Must(s, err)
	file := s.versions[string(text)]
	mayOverwrite := file == s.intended && slices.Contains(n.ran, n.file)
	if file != n.file && !mayOverwrite {
		s.fail("rule 7: the file of %s had %v, and was overwritten with %v", n.name, n.file, file)
	}
	n.file = file
}

func (s *simulation) checkMaintenance(n *simulatedNode) {
	was := n.inMaintenance
	n.onLoop(func() { n.inMaintenance = n.director.maintenance != nil })
	entered := n.inMaintenance && !was
	if entered && !n.other.up {
		s.fail("rule 6: %s has entered maintenance, although the other node is off", n.name)
	}
}

// overridesOn returns the overrides of the second server on a node, in the form of simulation.overrides.
func (s *simulation) overridesOn(n *simulatedNode) map[string]string {
	all := map[string]string{api.OverrideDisable: "", api.OverrideDrain: "", api.OverrideWeight: ""}
	n.onLoop(func() {
		for _, o := range n.director.overrides.Active() {
			all[o.What] = o.Reason
		}
	})
	return all
}

// lastVerdict returns the state of the pair in the latest event about it.
func (n *simulatedNode) lastVerdict() (state string) {
	events, _ := n.director.journal.After(0, time.Time{})
	for _, e := range events {
		if e.Kind == journal.KindPair {
			state = e.To
		}
	}
	return state
}

// heal ends all faults, and checks what has to hold in the end.
func (s *simulation) heal() {
	one, two := s.both[0], s.both[1]
	if s.network.state() != sound {
		s.setNetwork(one, sound)
	}
	if one.key.Load() != two.key.Load() {
		s.changeKey(one)
	}
	for _, n := range s.both {
		if !n.up {
			s.boot(n)
		}
		s.setReach(n, reachesAll)
		s.finishChecks(n)
	}
	for one.waits || two.waits {
		s.pass(time.Second)
	}
	s.pass(contact)
	s.pass(time.Second)
	for _, n := range s.both {
		status, err := n.director.backend.Status(s.Context())
		testenv.Must(s, err)
		standing := s.overridesOn(n)
		maps.DeleteFunc(standing, func(kind, _ string) bool {
			_, known := s.overrides[kind]
			return !known
		})
		hasPromise := n.promised != version{}
		bothHaveServer := !n.runs.single && !n.other.runs.single
		wantWell := n.runs == n.other.runs && !n.inMaintenance && !n.other.inMaintenance
		switch {
		case hasPromise && n.runs != n.promised:
			s.fail("rule 3: %s runs %v, but was said to follow %v", n.name, n.runs, n.promised)
		case !maps.Equal(standing, s.overrides):
			s.fail("rule 5: the overrides on %s are %q, but the last orders were %q", n.name, standing, s.overrides)
		case bothHaveServer && !maps.Equal(s.overridesOn(n), s.overridesOn(n.other)):
			s.fail("rule 5: the overrides on %s are %q, but %q on the other node",
				n.name, s.overridesOn(n), s.overridesOn(n.other))
		case n.maintenanceKnown && n.inMaintenance != n.maintained:
			s.fail("rule 5: the maintenance of %s is %v, but the last order was on: %v",
				n.name, status.Maintenance, n.maintained)
		case n.inMaintenance && !n.other.holdsVIP():
			s.fail("rule 6: %s is in maintenance, but the other node does not serve", n.name)
		case n.holdsVIP() == n.other.holdsVIP():
			s.fail("both nodes or none have the address")
		case status.Pair.Well() != wantWell:
			s.fail("%s runs %v, the other node %v, and it reports %q", n.name, n.runs, n.other.runs, status.Pair.Text)
		}
	}
	s.checkEventsAgree()
}

// checkEventsAgree waits until the verdict has lasted long enough for an event, and compares that with the status.
func (s *simulation) checkEventsAgree() {
	s.pass((eligibility.SteadyIntervals + 2) * time.Second)
	for _, n := range s.both {
		status, err := n.director.backend.Status(s.Context())
		testenv.Must(s, err)
		if logged := n.lastVerdict(); logged != string(status.Pair.State) {
			s.fail("the last event of %s has the verdict %q, but its status %q", n.name, logged, status.Pair.Text)
		}
	}
}
