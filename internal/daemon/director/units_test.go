package director

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// fakeSystemd simulates the service managers of two hosts. The address must be there when a unit starts and when it
// has stopped.
type fakeSystemd struct {
	mu      sync.Mutex
	runs    map[string]map[string]bool // by host and unit
	fails   string                     // a unit that does not start
	stuck   string                     // a unit that does not stop
	broken  map[string]bool            // hosts on which the units have failed, and do not start
	dies    string                     // a host on which the units fail just after each start
	lacks   string                     // a host without units
	gone    bool                       // nobody answers systemctl
	most    int                        // on how many hosts the same unit ran at the same time
	bare    []string                   // what units did without the address
	refused []string                   // what they did while their clients were refused
}

func newSystemd() *fakeSystemd {
	return &fakeSystemd{
		runs:   map[string]map[string]bool{"lvs1": {}, "lvs2": {}},
		broken: map[string]bool{},
	}
}

// answersFor returns the answers of the service manager of one node.
func (s *fakeSystemd) answersFor(n *testNode) func(script.Command) script.Result {
	host := n.config.Node
	return func(c script.Command) script.Result {
		s.mu.Lock()
		defer s.mu.Unlock()
		verb := c.Args[1]
		unit := c.Args[len(c.Args)-1]
		startsOrStops := verb == "start" || verb == "stop"
		hasFailed := s.broken[host] || host == s.dies
		cannotStart := unit == s.fails || s.broken[host]
		jobFails := (verb == "start" && cannotStart) || (verb == "stop" && unit == s.stuck)
		switch {
		case s.gone:
			return script.Result{Exit: 1, Output: []byte("Failed to connect to bus\n")}
		case strings.HasSuffix(c.Args[0], "journalctl"):
			return script.Result{Output: []byte("exiting\ncannot open /etc/dhcpd.conf\nversion 4.4\n")}
		case host == s.lacks && startsOrStops:
			return script.Result{Exit: 5, Output: []byte("Unit " + unit + " not loaded.\n")}
		case verb == "show" && c.Args[3] != "--value": // asks for properties, not for states
			return script.Result{Output: []byte("Type=simple\nNRestarts=0\n")}
		case verb == "start" && host == s.dies:
			return script.Result{}
		case verb == "show" && hasFailed:
			return script.Result{Output: []byte("failed\n")}
		case jobFails:
			return script.Result{Exit: 1, Output: []byte("Job for " + unit + " failed.\n")}
		case startsOrStops:
			s.startOrStop(n, host, verb, unit)
			s.most = max(s.most, s.hostsRunning(unit))
			return script.Result{}
		case verb == "show":
			units := c.Args[4:]
			return script.Result{Output: s.showStates(host, units)}
		default:
			return script.Result{Exit: 1} // the system is not stopping
		}
	}
}

// startOrStop changes the state of a unit, and records the change if the node was not ready. The caller holds mu.
func (s *fakeSystemd) startOrStop(n *testNode, host, verb, unit string) {
	start := verb == "start"
	if s.runs[host][unit] == start {
		return
	}
	s.runs[host][unit] = start
	change := host + " " + verb + " " + unit
	if !n.holdsVIP() {
		s.bare = append(s.bare, change)
	} else if !n.waiting.Load() {
		s.refused = append(s.refused, change)
	}
}

// hostsRunning counts the hosts on which a unit runs. The caller holds mu.
func (s *fakeSystemd) hostsRunning(unit string) (hosts int) {
	for _, units := range s.runs {
		if units[unit] {
			hosts++
		}
	}
	return hosts
}

// showStates returns a line with the state of each unit. The caller holds mu.
func (s *fakeSystemd) showStates(host string, units []string) (output []byte) {
	for _, unit := range units {
		state := "inactive"
		if s.runs[host][unit] {
			state = "active"
		}
		output = fmt.Appendln(output, state)
	}
	return output
}

// wantOrderly fails the test if a unit ran without the address, or on both nodes.
func (s *fakeSystemd) wantOrderly(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.bare) > 0 {
		t.Errorf("without the address: %q", s.bare)
	}
	if len(s.refused) > 0 {
		t.Errorf("while clients were refused: %q", s.refused)
	}
	if s.most > 1 {
		t.Error("a unit ran on both nodes at the same time")
	}
}

// wantRunning compares the units that run, in the order of the hosts.
func (s *fakeSystemd) wantRunning(t *testing.T, what, first, second string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for host, want := range map[string]string{"lvs1": first, "lvs2": second} {
		var all []string
		for unit, runs := range s.runs[host] {
			if runs {
				all = append(all, unit)
			}
		}
		slices.Sort(all)
		if got := strings.Join(all, " "); got != want {
			t.Errorf("%s: %s runs %q, want %q", what, host, got, want)
		}
	}
}

func TestUnitsRunWhereTheAddressIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		s.runs["lvs2"]["wg.service"] = true // left from a crash
		segment := &applytest.Segment{}
		const both = "dhcpd.service wg.service"
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Units = []string{"wg.service", "dhcpd.service"}
			n.host.Segment = segment
			n.takes = time.Second
			n.answer = s.answersFor(n)
		})
		defer p.end()
		s.wantRunning(t, "at first", both, "")
		s.bare = nil

		alice := asUser(t.Context(), "alice")
		result, err := p.nodes["lvs1"].director.backend.Failover(alice, api.FailoverRequest{})
		if err != nil || !result.Done {
			t.Errorf("failover: %+v, %v", result, err)
		}
		settle(5 * time.Second)
		s.wantRunning(t, "after a failover", "", both)
		onBackup := p.nodes["lvs1"].waiting.Load()
		onMaster := p.nodes["lvs2"].waiting.Load()
		if !onBackup || onMaster {
			t.Errorf("refusals are dropped on the backup: %v, on the master: %v", onBackup, onMaster)
		}
		if _, err := p.nodes["lvs1"].director.backend.Failback(t.Context(), api.FailbackRequest{}); err != nil {
			t.Error(err)
		}
		settle(10 * time.Second)
		s.wantRunning(t, "after a failback", both, "")

		// The next director leaves the units alone.
		n := p.nodes["lvs1"]
		n.killDirector()
		_ = n.endDirector()
		s.mu.Lock()
		// A dead director stops nothing.
		s.runs["lvs1"]["wg.service"] = true
		s.runs["lvs1"]["dhcpd.service"] = true
		s.mu.Unlock()
		n.programs()
		n.startDirector()
		settle(5 * time.Second)
		wantNoStop := func(what string) {
			t.Helper()
			s.wantRunning(t, what, both, "")
			for _, program := range n.programs() {
				if strings.Contains(program, " stop ") {
					t.Errorf("%s: ran %q", what, program)
				}
			}
		}
		wantNoStop("after a crash of the director")
		n.killSpeaker()
		setDied(t, time.Now())
		settle(time.Second)
		n.startSpeaker()
		settle(election)
		wantNoStop("after a crash of the speaker")

		if err := n.stopDirector(); err != nil {
			t.Error(err)
		}
		settle(10 * time.Second)
		s.wantRunning(t, "after a stop", "", both)
		if n.waiting.Load() {
			t.Error("refusals are still dropped after a stop")
		}
		s.wantOrderly(t)

		// Without another node, this node becomes master again after a long silence.
		n = p.nodes["lvs2"]
		n.programs()
		n.killSpeaker()
		setDied(t, time.Now())
		settle(10 * time.Second)
		n.startSpeaker()
		settle(2 * election)
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("lvs2 is %v after a long silence", state)
		}
		s.wantRunning(t, "after a long silence", "", both)
		for _, program := range n.programs() {
			if strings.Contains(program, " stop ") || strings.Contains(program, " start ") {
				t.Errorf("after a long silence: ran %q", program)
			}
		}
	})
}

// TestMasterStopsUnitsBeforeItYields takes the role from a master in every way that leaves it time for its units.
func TestMasterStopsUnitsBeforeItYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		segment := &applytest.Segment{}
		const unit = "wg.service"
		shifted := weighted(checked, -60)
		p := startPairWith(t, func(n *testNode) {
			v := &n.config.VRRP[0]
			v.Units = []string{unit}
			v.Track = []config.Tracker{scripted, shifted}
			n.host.Segment = segment
			n.takes = time.Second
			n.answer = s.answersFor(n)
		})
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		setTracker := func(n *testNode, tracker config.Tracker, status healthcheck.Status) {
			n.sendVerdict(tracker.Target(), status)
		}
		for _, n := range p.nodes {
			setTracker(n, scripted, healthcheck.Up)
			setTracker(n, shifted, healthcheck.Up)
		}
		settle(2 * election)
		s.wantRunning(t, "at first", unit, "")
		wantBack := func(what string) {
			t.Helper()
			settle(3 * election)
			s.wantRunning(t, "on the preferred node again after "+what, unit, "")
		}

		setTracker(one, scripted, healthcheck.Down)
		settle(900 * time.Millisecond)
		if state, _ := one.role(); state != vrrp.Master || two.holdsVIP() {
			t.Errorf("while the unit stops, lvs1 is %v, and lvs2 has the address: %v", state, two.holdsVIP())
		}
		settle(election)
		s.wantRunning(t, "after the failure of a tracker", "", unit)
		setTracker(one, scripted, healthcheck.Up)
		wantBack("the failure of a tracker")

		setTracker(one, shifted, healthcheck.Down)
		settle(3 * election)
		s.wantRunning(t, "with a lower priority", "", unit)
		setTracker(one, shifted, healthcheck.Up)
		wantBack("a lower priority")

		// The tracker recovers while the unit stops.
		setTracker(one, scripted, healthcheck.Down)
		settle(time.Second / 2)
		setTracker(one, scripted, healthcheck.Up)
		settle(election)
		s.wantRunning(t, "after a short failure", unit, "")
		if state, _ := one.role(); state != vrrp.Master {
			t.Errorf("after a short failure lvs1 is %v", state)
		}
		s.wantOrderly(t)

		// A dead node stops nothing, until it returns.
		p.kill("lvs1")
		s.mu.Lock()
		s.runs["lvs1"][unit] = true
		s.bare = nil // the director of this test runs programs until its end
		s.mu.Unlock()
		settle(2 * election)
		s.wantRunning(t, "after a crash", unit, unit)
		s.most = 0
		p.start("lvs1")
		setTracker(one, scripted, healthcheck.Up)
		setTracker(one, shifted, healthcheck.Up)
		wantBack("a crash")
		s.wantOrderly(t)

		// A unit that does not stop delays a resignation, but does not prevent it.
		s.mu.Lock()
		s.stuck = unit
		s.mu.Unlock()
		setTracker(one, scripted, healthcheck.Down)
		settle(desired.MoveTimeout - time.Second)
		if state, _ := one.role(); state != vrrp.Master {
			t.Errorf("lvs1 is %v before the time is over", state)
		}
		settle(3 * time.Second)
		if !two.holdsVIP() || one.holdsVIP() {
			t.Error("the address did not move")
		}
		s.wantRunning(t, "while a unit does not stop", unit, "")
		want := "but wg.service, which has not stopped on lvs1, cannot start there."
		if got := p.verdicts(); !strings.Contains(got, want) {
			t.Errorf("verdict %q, want %q in it", got, want)
		}
		for name, n := range p.nodes {
			got, err := n.director.backend.Status(t.Context())
			if err != nil || !strings.HasPrefix(got.Pair.Remedy, "stop the unit on lvs1") {
				t.Errorf("the remedy on %s is %q (%v)", name, got.Pair.Remedy, err)
			}
		}
		s.mu.Lock()
		s.stuck = ""
		s.mu.Unlock()
		settle(time.Minute)
		s.wantRunning(t, "after it has stopped", "", unit)
		if s.most > 1 {
			t.Error("the unit ran on both nodes")
		}
	})
}

// TestWaitingNodeGetsTheRoleFromAMasterWithUnits covers a master of last resort, and the preempt delay after that.
func TestWaitingNodeGetsTheRoleFromAMasterWithUnits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		segment := &applytest.Segment{}
		const unit = "wg.service"
		p := startPairWith(t, func(n *testNode) {
			v := &n.config.VRRP[0]
			v.Units = []string{unit}
			v.Track = []config.Tracker{scripted}
			v.KeepIfAllDown = true
			v.PreemptDelay = time.Minute
			n.host.Segment = segment
			n.takes = time.Second
			n.answer = s.answersFor(n)
		})
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		one.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(2 * time.Minute)
		two.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(2 * election)
		s.wantRunning(t, "at first", unit, "")

		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(2 * election)
		s.wantRunning(t, "on the node whose tracker is up", "", unit)
		one.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(30 * time.Second)
		s.wantRunning(t, "before the end of the delay", "", unit)
		settle(time.Minute)
		s.wantRunning(t, "after the delay", unit, "")

		forced := api.MaintenanceRequest{On: true, Force: true}
		alice := asUser(t.Context(), "alice")
		result, err := one.director.backend.Maintenance(alice, forced)
		if err != nil || !result.Done {
			t.Errorf("forced maintenance: %+v, %v", result, err)
		}
		settle(election)
		s.wantRunning(t, "in a forced maintenance", "", unit)
		s.wantOrderly(t)

		s.mu.Lock()
		s.gone = true
		s.mu.Unlock()
		status, err := one.director.backend.Status(t.Context())
		want := "units of systemd: cannot ask systemd: Failed to connect to bus"
		if err != nil || !slices.Contains(status.Unknown, want) {
			t.Errorf("unknown: %q, %v, want %q", status.Unknown, err, want)
		}
	})
}

// TestMasterOfLastResortWithUnitsIsRelieved replaces such a master in situations in which it cannot hand over as usual.
func TestMasterOfLastResortWithUnitsIsRelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		segment := &applytest.Segment{}
		const unit = "wg.service"
		p := startPairWith(t, func(n *testNode) {
			v := &n.config.VRRP[0]
			v.Units = []string{unit}
			v.Track = []config.Tracker{scripted}
			v.KeepIfAllDown = true
			n.host.Segment = segment
			n.takes = time.Second
			n.answer = s.answersFor(n)
		})
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		setTracker := func(n *testNode, status healthcheck.Status) {
			n.sendVerdict(scripted.Target(), status)
			settle(3 * election)
		}
		wantOnlyMaster := func(what string, want *testNode) {
			t.Helper()
			for _, n := range p.nodes {
				state, _ := n.role()
				isMaster := state == vrrp.Master
				wantMaster := n == want
				if isMaster != wantMaster || n.holdsVIP() != wantMaster {
					t.Errorf("%s: %s is %v, and has the address: %v", what, n.config.Node, state, n.holdsVIP())
				}
			}
		}
		// makeLastResort makes lvs2 a master of last resort, while lvs1 is no better.
		makeLastResort := func() {
			t.Helper()
			setTracker(two, healthcheck.Up)
			setTracker(one, healthcheck.Down)
			setTracker(two, healthcheck.Down)
			wantOnlyMaster("with both trackers down", two)
			s.wantRunning(t, "with both trackers down", "", unit)
		}
		setTracker(one, healthcheck.Up)
		setTracker(two, healthcheck.Up)

		alice := asUser(t.Context(), "alice")
		result, err := one.director.backend.Failover(alice, api.FailoverRequest{})
		if err != nil || !result.Done {
			t.Errorf("failover: %+v, %v", result, err)
		}
		settle(3 * election)
		wantOnlyMaster("after a failover", two)
		setTracker(two, healthcheck.Down)
		wantOnlyMaster("after a failover to a node whose tracker fails", one)
		s.wantRunning(t, "after a failover to a node whose tracker fails", unit, "")
		s.wantOrderly(t)

		makeLastResort()
		s.mu.Lock()
		s.stuck = unit
		s.mu.Unlock()
		setTracker(one, healthcheck.Up)
		wantOnlyMaster("while the unit stops", two)
		settle(desired.MoveTimeout - 2*election)
		wantOnlyMaster("with a unit that does not stop", one)
		s.mu.Lock()
		s.stuck = ""
		s.mu.Unlock()
		settle(time.Minute)
		s.wantRunning(t, "after it has stopped", unit, "")

		makeLastResort()
		p.wire.setMute("192.0.2.1")
		setTracker(one, healthcheck.Up)
		settle(2*desired.MoveTimeout - 4*election)
		wantOnlyMaster("before the end of the wait", two)
		settle(3 * election)
		wantOnlyMaster("with a master that does not receive messages", one)
		s.wantRunning(t, "with a master that does not receive messages", unit, "")
		if s.most > 1 {
			t.Error("the unit ran on both nodes")
		}
	})
}

// TestAddressWaitsForUnitsWithoutAnotherMaster covers a failed link, and a partition, after which the address must
// not stay on two nodes.
func TestAddressWaitsForUnitsWithoutAnotherMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		segment := &applytest.Segment{}
		const unit = "wg.service"
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Units = []string{unit}
			n.host.Segment = segment
			n.takes = time.Second
			n.answer = s.answersFor(n)
		})
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		s.wantRunning(t, "at first", unit, "")

		one.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth0")})
		settle(1900 * time.Millisecond) // two programs run, for a second each
		if state, _ := one.role(); state != vrrp.Init || !one.holdsVIP() {
			t.Errorf("while the unit stops, lvs1 is %v and has the address: %v", state, one.holdsVIP())
		}
		settle(200 * time.Millisecond)
		if one.holdsVIP() {
			t.Error("lvs1 has the address after the unit has stopped")
		}
		settle(election)
		s.wantRunning(t, "without a link", "", unit)
		one.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		settle(3 * election)
		s.wantRunning(t, "after the return of the link", unit, "")
		s.wantOrderly(t)

		p.lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		settle(2 * election)
		s.wantRunning(t, "in a partition", unit, unit)
		p.lan.Heal()
		for {
			settle(time.Millisecond)
			if state, _ := two.role(); state != vrrp.Master {
				break
			}
		}
		settle(100 * time.Millisecond)
		if !one.holdsVIP() || two.holdsVIP() {
			t.Errorf("after the partition the address is held: %v, %v, want it on the first node",
				one.holdsVIP(), two.holdsVIP())
		}
		s.wantRunning(t, "while it stops", unit, unit)
		settle(election)
		s.wantRunning(t, "after the partition", unit, "")
	})
}

// systemd reads the units of this node again only if they have changed.
func TestShutdownIsOrderedAfterTheConfiguredUnits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.unitDir = t.TempDir()
			n.config.VRRP[0].Units = []string{"wg.service"}
		})
		defer n.end()
		settle(3 * election)
		wantSetting := func(when, setting string, reloads int) {
			t.Helper()
			text, _ := os.ReadFile(filepath.Join(n.unitDir, "haldir-handover.service.d/units.conf"))
			if _, got, _ := strings.Cut(string(text), "[Unit]\n"); got != setting {
				t.Errorf("%s: the setting is %q, want %q", when, got, setting)
			}
			all := slicesx.Filter(n.programs(), func(program string) bool {
				return program == "/bin/systemctl daemon-reload"
			})
			if len(all) != reloads {
				t.Errorf("%s: systemd has read it %d times, want %d", when, len(all), reloads)
			}
		}
		wantSetting("after the start", "After=wg.service\n", 1)
		same := configtest.Pair("lvs1")
		same.VRRP[0].Units = []string{"wg.service"}
		same.VRRP[0].PreemptDelay = time.Minute
		n.reload(same)
		settle(time.Second)
		wantSetting("after another change", "After=wg.service\n", 0)
		n.reload(configtest.Pair("lvs1"))
		settle(time.Second)
		wantSetting("without units", "", 1)
	})
}
