package desired

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// throughVIP returns a pair whose checks go to the virtual address.
func throughVIP(forward forwarding.Mode) *config.Config {
	c := configtest.Pair("lvs1")
	c.MarkBase = 0x48410000
	c.Services[0].Forward = forward
	c.Services[0].Checks[0].ThroughVIP = true
	return c
}

func markedServices(t ipvsctl.Table) ipvsctl.Table {
	return slices.DeleteFunc(slices.Clone(t), func(s ipvsctl.Service) bool { return s.Key.FWMark == 0 })
}

func TestAPathLeadsToOneRealServerInEveryRole(t *testing.T) {
	c := throughVIP("dr")
	targets := NewProbes(c).Targets
	if len(targets) != 2 || targets[0].Mark == targets[1].Mark {
		t.Fatalf("targets %+v, want two with marks of their own", targets)
	}
	for i, target := range targets {
		real := netip.AddrPortFrom(c.Services[0].Real[i].Address, 80)
		id := fmt.Sprintf("tcp 192.0.2.100:80 via %s", real)
		if target.ID != id {
			t.Errorf("the target has the ID %q, want %q", target.ID, id)
		}
		if target.Address != c.Services[0].Listen[0] || target.Real != real {
			t.Errorf("target %+v, want the virtual address via %s", target, real)
		}
		reserved := target.Mark >= c.MarkBase && target.Mark < c.MarkBase+config.MarkCount
		if !reserved {
			t.Errorf("mark %#x is not in the reserved range", target.Mark)
		}
		if err := target.Validate(); err != nil {
			t.Errorf("%s: %v", target.ID, err)
		}
	}
	for _, state := range []vrrp.State{vrrp.Master, vrrp.Backup} {
		roles := edgeRole(Role{State: state, Decided: true})
		table := Compute(Inputs{Config: c, Roles: roles}).Table
		got := markedServices(table)
		var want ipvsctl.Table
		for _, target := range targets {
			server := ipvsctl.DestKey{Address: target.Real.Addr()}
			want = append(want, ipvsctl.Service{
				Key:       ipvsctl.ServiceKey{FWMark: target.Mark, Family: ipvsctl.IPv4},
				Scheduler: "wlc",
				Dests:     []ipvsctl.Dest{{Key: server, Forward: ipvsctl.DR, Weight: 1}},
			})
		}
		d := cmp.Diff(want.Canonical(), got, cmpopts.EquateComparable(netip.Addr{}))
		if d != "" {
			t.Errorf("paths of a %s (-want +got):\n%s", state, d)
		}
	}
	stopped := Role{State: vrrp.Init, Reason: vrrp.ReasonShutdown}
	over := Compute(Inputs{Config: c, Roles: edgeRole(stopped)})
	if got := markedServices(over.Table); len(got) != 0 {
		t.Errorf("paths of a node that has stopped: %v", got)
	}
}

func TestPathsAreSharedAndKeepTheirMarks(t *testing.T) {
	c := throughVIP("dr")
	before := NewProbes(c)
	c.Services = append(c.Services, c.Services[0])
	c.Services[1].Name = "again"
	c.Services[1].Listen = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:443")}
	added := config.Real{Address: netip.MustParseAddr("192.0.2.9"), Weight: 1}
	c.Services[0].Real = append([]config.Real{added}, c.Services[0].Real...)
	after := NewProbes(c)
	if len(after.Paths) != 3 || len(after.Targets) != 5 {
		t.Errorf("%d paths for %d targets, want 3 for 5", len(after.Paths), len(after.Targets))
	}
	for way, mark := range before.marks {
		if after.marks[way] != mark {
			t.Errorf("the mark of %s became %#x, want %#x still", way, after.marks[way], mark)
		}
	}
}

func TestNoTwoPathsShareAMark(t *testing.T) {
	pathsTo := func(addresses ...string) []ipvsctl.Service {
		c := throughVIP("dr")
		c.Services[0].Real = slicesx.Map(addresses, func(a string) config.Real {
			return config.Real{Address: netip.MustParseAddr(a), Weight: 1}
		})
		return NewProbes(c).Paths
	}
	const first, second = "10.1.7.99", "10.1.8.162"
	if pathsTo(first)[0].Key != pathsTo(second)[0].Key {
		t.Fatal("this test needs two servers whose paths have the same hash")
	}
	if both := pathsTo(first, second); both[0].Key == both[1].Key {
		t.Errorf("both paths are %v", both[0].Key)
	}
}

func TestANATPathMapsThePort(t *testing.T) {
	c := throughVIP("nat")
	c.Services[0].Real = []config.Real{{Address: netip.MustParseAddr("192.0.2.11"), Port: 8080, Weight: 1}}
	p := NewProbes(c)
	if got := p.Paths[0].Dests[0]; got.Key.Port != 8080 || got.Forward != ipvsctl.NAT {
		t.Errorf("the path leads to %+v, want port 8080 by NAT", got)
	}
	got := p.Targets[0]
	if got.Address != c.Services[0].Listen[0] || got.Real.Port() != 8080 {
		t.Errorf("target %+v, want the listener's port, and 8080 of the server", got)
	}
	c.Services[0].Checks[0].Port = 9000
	p = NewProbes(c)
	server := p.Paths[0].Dests[0].Key
	if server.Port != 9000 || p.Targets[0].Address.Port() != 80 {
		t.Errorf("with a port of its own: %+v by %+v", p.Targets[0], p.Paths[0])
	}
	dr := throughVIP("dr")
	dr.Services[0].Checks[0].Port = 9000
	p = NewProbes(dr)
	server = p.Paths[0].Dests[0].Key
	if server.Port != 0 || p.Targets[0].Address.Port() != 9000 {
		t.Errorf("the same by DR: %+v by %+v", p.Targets[0], p.Paths[0])
	}
}

func TestAnswersFromTheVirtualAddressAreAccepted(t *testing.T) {
	accept := netif.Sysctl{Path: "net/ipv4/conf/eth0/accept_local", Value: "1"}
	for forward, want := range map[forwarding.Mode]bool{"dr": true, "tun": true, "nat": false} {
		sysctls := Sysctls(throughVIP(forward))
		if got := slices.Contains(sysctls, accept); got != want {
			t.Errorf("%s: %v set: %v, want %v", forward, accept, got, want)
		}
	}
	sysctls := Sysctls(configtest.Pair("lvs1"))
	if slices.Contains(sysctls, accept) {
		t.Errorf("%v is set though no check needs it", accept)
	}
}

func TestAnycastNodeAcceptsTheAnswersOnAllInterfaces(t *testing.T) {
	accept := netif.Sysctl{Path: "net/ipv4/conf/all/accept_local", Value: "1"}
	for _, viaVIP := range []bool{true, false} {
		c := anycastNode()
		c.Services[0].Checks[0].ThroughVIP = viaVIP
		if got := Sysctls(c); slices.Contains(got, accept) != viaVIP {
			t.Errorf("checks through the virtual address: %v: %v", viaVIP, got)
		}
	}
}

// TestBackupAcceptsAdvertsOfTheOwner: by default the kernel drops packets from its own addresses. A backup that
// holds the owner's address would then not notice that the owner is back.
func TestBackupAcceptsAdvertsOfTheOwner(t *testing.T) {
	accept := netif.Sysctl{Path: "net/ipv4/conf/eth0/accept_local", Value: "1"}
	for priority, want := range map[uint8]bool{100: true, 255: false, 0: false} {
		cfg := &config.Config{VRRP: []config.VRRP{{
			Name:       "edge",
			Interface:  "eth0",
			Priority:   priority,
			Priorities: config.Priorities{ByNode: map[string]uint8{"a": 255, "b": 100}},
		}}}
		if got := slices.Contains(Sysctls(cfg), accept); got != want {
			t.Errorf("priority %d: %s is set: %v, want %v", priority, accept.Path, got, want)
		}
	}
}
