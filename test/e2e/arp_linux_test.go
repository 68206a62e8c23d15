package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// segment is a machine with stations on its bridge br0.
type segment struct {
	machine
	stations int
}

// newSegment returns a segment whose machine has 192.0.2.5/24 and 2001:db8::5/64 on br0.
func newSegment(t *testing.T, config string) *segment {
	t.Helper()
	s := &segment{machine: machine{
		t:      t,
		ns:     testenv.NewNetns(t),
		config: writeConfig(t, config),
		runDir: t.TempDir(),
	}}
	s.inside(s.ns, func() error {
		bridge := &netlink.Bridge{Name: "br0"}
		if err := netlink.LinkAdd(bridge); err != nil {
			return err
		}
		return testenv.SetUp("br0", "192.0.2.5/24", "2001:db8::5/64")
	})
	return s
}

func (s *segment) inside(ns *testenv.Netns, fn func() error) {
	s.t.Helper()
	var err error
	ns.Do(s.t, func() { err = fn() })
	if err != nil {
		s.t.Fatal(err)
	}
}

// addStation adds a station with these addresses and the MAC address 02:00:00:00:00:NN.
func (s *segment) addStation(number byte, addrs ...string) *testenv.Netns {
	s.t.Helper()
	s.stations++
	far := testenv.NewNetns(s.t)
	port := fmt.Sprintf("port%d", s.stations)
	s.inside(s.ns, func() error {
		bridge, err := netlink.LinkByName("br0")
		if err != nil {
			return err
		}
		pair := &netlink.Veth{
			LinkAttrs:        netlink.LinkAttrs{Name: port, MasterIndex: bridge.Attrs().Index},
			PeerName:         "eth0",
			PeerNamespace:    netlink.NsFd(far.Fd()),
			PeerHardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, number},
		}
		if err := netlink.LinkAdd(pair); err != nil {
			return err
		}
		return netlink.LinkSetUp(pair)
	})
	s.inside(far, func() error { return testenv.SetUp("eth0", addrs...) })
	testenv.Await(s.t, "the bridge forwards", func() (forwards bool) {
		s.ns.Do(s.t, func() { forwards = testenv.Running(port) })
		return forwards
	})
	return far
}

func (s *segment) arp(args ...string) (int, string) {
	s.t.Helper()
	command := []string{"arp", "-c", s.config, "--run-dir", s.runDir, "--timeout", "300ms"}
	return s.run(nil, append(command, args...)...)
}

const webCluster = router + service

func TestARPNamesEveryOwner(t *testing.T) {
	s := newSegment(t, webCluster)
	one := s.addStation(0x11, "192.0.2.11/24", "192.0.2.100/24", "2001:db8::100/64")
	s.addStation(0x22, "192.0.2.22/24")

	status, output := 0, ""
	testenv.Await(s.t, "an answer by ARP", func() bool {
		status, output = s.arp("192.0.2.100")
		return status == exitDone
	})
	want := "192.0.2.100  is at 02:00:00:00:00:11  real server 192.0.2.11  after "
	if !strings.HasPrefix(output, want) {
		t.Errorf("output %q, want %q", output, want)
	}
	testenv.Await(s.t, "an answer by IPv6", func() bool {
		status, output = s.arp("2001:db8::100")
		return status == exitDone
	})
	want = "2001:db8::100  is at 02:00:00:00:00:11  real server 192.0.2.11  after "
	if !strings.HasPrefix(output, want) {
		t.Errorf("output %q, want %q", output, want)
	}
	status, output = s.arp("192.0.2.99")
	want = "no host on br0 has 192.0.2.99\n"
	if status != exitProblem || output != want {
		t.Errorf("status %d, output %q, want %d and %q", status, output, exitProblem, want)
	}
	status, output = s.arp("192.0.2.5")
	want = "192.0.2.5  this host has it on br0\n"
	if status != exitDone || output != want {
		t.Errorf("status %d, output %q, want %d and %q", status, output, exitDone, want)
	}

	// Probes must have no sender address, so that no station learns this host.
	neighbours := func() (list []netlink.Neigh) {
		one.Do(t, func() {
			list = testenv.List(t, func() ([]netlink.Neigh, error) {
				return netlink.NeighList(0, netlink.FAMILY_V4)
			})
		})
		return list
	}
	if list := neighbours(); len(list) != 0 {
		t.Errorf("neighbours of the host = %v, want none", list)
	}
	testenv.Await(s.t, "an answer to 192.0.2.5", func() bool {
		status, _ = s.arp("192.0.2.100", "--own-address")
		return status == exitDone
	})
	list := neighbours()
	if len(list) != 1 || !list[0].IP.Equal(net.IPv4(192, 0, 2, 5)) {
		t.Errorf("neighbours of the host = %v, want 192.0.2.5", list)
	}
}

func TestTwoOwnersAreAProblem(t *testing.T) {
	s := newSegment(t, webCluster)
	s.addStation(0x11, "192.0.2.11/24", "192.0.2.100/24")
	s.addStation(0x22, "192.0.2.22/24", "192.0.2.100/24", "192.0.2.5/24")
	status := 0
	output := ""
	names := map[string]string{}
	testenv.Await(t, "both answers", func() bool {
		status, output = s.arp("192.0.2.100", "--json")
		var found render.Ownership
		if err := json.Unmarshal([]byte(output), &found); err != nil {
			return false
		}
		clear(names)
		for _, a := range found.Answers {
			names[a.MAC] = a.Name
		}
		return len(names) == 2
	})
	named := names["02:00:00:00:00:11"] == "real server 192.0.2.11" && names["02:00:00:00:00:22"] == ""
	if status != exitProblem || !named {
		t.Errorf("status %d, answers %v, want %d and both hosts", status, names, exitProblem)
	}
	// If this host has the address, one other station is a conflict.
	testenv.Await(t, "the other host", func() bool {
		status, output = s.arp("192.0.2.5")
		return strings.Contains(output, "02:00:00:00:00:22")
	})
	if status != exitProblem || !strings.HasSuffix(output, "2 hosts have 192.0.2.5\n") {
		t.Errorf("own address: status %d, output %q", status, output)
	}
}

// A second interface in the segment answers too, but that is no conflict.
func TestARPCountsThisHostOnce(t *testing.T) {
	s := newSegment(t, webCluster)
	s.inside(s.ns, func() error {
		pair := &netlink.Veth{Name: "eth0", PeerName: "eth1"}
		return errors.Join(
			netlink.LinkAdd(pair),
			testenv.SetUp("eth0", "198.51.100.5/24"),
			testenv.SetUp("eth1"),
			os.WriteFile("/proc/sys/net/ipv4/conf/all/arp_ignore", []byte("0"), 0),
			os.WriteFile("/proc/sys/net/ipv4/conf/eth1/arp_ignore", []byte("0"), 0),
		)
	})
	status, output := 0, ""
	testenv.Await(t, "both answers", func() bool {
		status, output = s.arp("198.51.100.5")
		return strings.Contains(output, "this host, eth1")
	})
	hasIt := strings.HasPrefix(output, "198.51.100.5  this host has it on eth0\n")
	conflict := strings.Contains(output, "hosts have")
	if status != exitDone || !hasIt || conflict {
		t.Errorf("status %d, output %q, want %d, since only this host has it", status, output, exitDone)
	}
}

func TestARPWatchPrintsWhatChanges(t *testing.T) {
	s := newSegment(t, webCluster)
	one := s.addStation(0x11, "192.0.2.100/24")
	two := s.addStation(0x22)
	log, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	cmd, _ := s.command(nil, "arp", "-c", s.config, "--run-dir", s.runDir, "--timeout", "100ms", "--watch", "192.0.2.100")
	cmd.Stdout = log
	s.ns.Do(t, func() { err = cmd.Start() })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	seen := func(line string) func() bool {
		return func() bool {
			text, err := os.ReadFile(log.Name())
			return err == nil && strings.Contains(string(text), line)
		}
	}
	testenv.Await(s.t, "the owner", seen("  192.0.2.100: 02:00:00:00:00:11"))
	s.inside(one, func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.LinkSetDown(link)
	})
	testenv.Await(s.t, "the report that no host has the address",
		seen("  192.0.2.100: no host, previously 02:00:00:00:00:11\n"))
	s.inside(two, func() error { return testenv.SetUp("eth0", "192.0.2.100/24") })
	testenv.Await(s.t, "the other", seen("  192.0.2.100: 02:00:00:00:00:22, previously no host\n"))
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("after the interrupt: %v, want status 0, since there was never more than one", err)
	}
}

func TestARPRefusesWhatItCannotAsk(t *testing.T) {
	s := newSegment(t, webCluster)
	tests := []struct {
		args []string
		want string
	}{
		{[]string{"192.0.2"}, `haldir: "192.0.2" is not an IP address`},
		{[]string{"192.0.2.100", "-i", "eth7"}, `haldir: no interface is called "eth7"`},
		{[]string{"192.0.2.100", "--count", "0"}, "haldir: --count 0: must be between 1 and 100"},
		{[]string{"192.0.2.100", "--timeout", "5ms"}, "haldir: --timeout 5ms: must be between 10ms and 1m"},
		{[]string{"198.51.100.1"}, "haldir: cannot tell which interface leads to 198.51.100.1: use --interface"},
		{[]string{"198.51.100.1", "-i", "lo"}, "haldir: asking for 198.51.100.1 on lo"},
	}
	for _, tt := range tests {
		status, output := s.arp(tt.args...)
		if status == exitDone || !strings.HasPrefix(output, tt.want) {
			t.Errorf("%v: status %d, output %q, want %q", tt.args, status, output, tt.want)
		}
	}
	s.inside(s.ns, func() error {
		return netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(192, 0, 2, 1)})
	})
	status, output := s.arp("198.51.100.1")
	if status != exitUsage || !strings.Contains(output, "behind router 192.0.2.1") {
		t.Errorf("across a router: status %d, output %q", status, output)
	}
}
