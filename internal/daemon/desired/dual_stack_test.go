package desired

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestEachFamilyIsARouterOfOneGroup(t *testing.T) {
	got := Routers(configtest.DualStack("lvs1"))
	if len(got) != 2 {
		t.Fatalf("routers %+v, want two", got)
	}
	if got[0].Name != "edge" || got[1].Name != configtest.DualName {
		t.Fatalf("routers %+v, want edge and edge/ipv6", got)
	}
	if got[0].Group == "" || got[0].Group != got[1].Group {
		t.Fatalf("routers %+v, want them in one group", got)
	}
	want := []netip.Addr{configtest.VIP6.Addr(), configtest.Local6.Addr()}
	if !slices.Equal(got[1].Addresses, want) || len(got[0].Addresses) != 1 {
		t.Errorf("addresses %v and %v, want each family's", got[0].Addresses, got[1].Addresses)
	}
	for _, r := range got {
		if err := r.Validate(); err != nil {
			t.Error(err)
		}
	}
	if got := Routers(configtest.Pair("lvs1")); got[0].Group != "" {
		t.Errorf("a router of one family is in group %q", got[0].Group)
	}
}

// TestFamiliesFollowTheirOwnRouter: addresses and services of one family depend on the role of the router of
// that family, and each listener has the real servers of its own family.
func TestFamiliesFollowTheirOwnRouter(t *testing.T) {
	tests := map[string]map[string]Role{
		"both":       {"edge": asMaster, configtest.DualName: asMaster},
		"none":       {"edge": asBackup, configtest.DualName: asBackup},
		"IPv6 alone": {"edge": asBackup, configtest.DualName: asMaster},
	}
	for name, roles := range tests {
		c := configtest.DualStack("lvs1")
		got := Compute(Inputs{Config: c, Roles: roles, Health: up(configtest.DualTargets...)})
		var addresses, servers []string
		for _, a := range got.Addresses {
			addresses = append(addresses, a.Prefix.String())
		}
		for _, s := range got.Table {
			for _, dest := range s.Dests {
				servers = append(servers, s.Key.Address.String()+" by "+dest.Key.Address.String())
			}
		}
		var wantAddresses, wantServers []string
		if name == "both" {
			wantAddresses = []string{"192.0.2.100/24"}
			wantServers = []string{"192.0.2.100 by 192.0.2.11"}
		}
		if name != "none" {
			wantAddresses = append(wantAddresses, configtest.VIP6.String(), configtest.Local6.String())
			wantServers = append(wantServers, "2001:db8::100 by 2001:db8::11")
		}
		slices.Sort(servers)
		if !slices.Equal(addresses, wantAddresses) || !slices.Equal(servers, wantServers) {
			t.Errorf("%s: addresses %v, servers %v; want %v, %v", name, addresses, servers, wantAddresses, wantServers)
		}
	}
}

func TestEachFamilyIsCheckedAtItsOwnServers(t *testing.T) {
	var got []string
	probes := NewProbes(configtest.DualStack("lvs1"))
	for _, target := range probes.Targets {
		got = append(got, target.ID)
	}
	if !slices.Equal(got, configtest.DualTargets) {
		t.Errorf("targets %v, want %v", got, configtest.DualTargets)
	}
	four := configtest.DualTargets[0]
	six := configtest.DualTargets[1]
	health := up(four)
	health[six] = healthcheck.Verdict{ID: six, Status: healthcheck.Down}
	table := Compute(Inputs{
		Config: configtest.DualStack("lvs1"),
		Roles:  map[string]Role{"edge": asMaster, configtest.DualName: asMaster},
		Health: health,
	}).Table
	if table[0].Key.Address.Is6() {
		slices.Reverse(table) // put the IPv4 service first
	}
	if len(table[0].Dests) != 1 || len(table[1].Dests) != 0 {
		t.Errorf("table %+v, want one server with an IPv4 address", table)
	}
}

// A tunnel carries IPv6 to a server that has only IPv4.
func TestTunnelCarriesTheOtherFamily(t *testing.T) {
	c := configtest.DualStack("lvs1")
	s := &c.Services[0]
	s.Forward = "tun"
	s.Checks = nil
	s.Real = s.Real[:1]
	roles := map[string]Role{"edge": asMaster, configtest.DualName: asMaster}
	state := Compute(Inputs{Config: c, Roles: roles})
	for _, got := range state.Table {
		if len(got.Dests) != 1 || got.Dests[0].Key.Address != s.Real[0].Address {
			t.Errorf("%v is served by %+v, want the IPv4 server", got.Key, got.Dests)
		}
	}
}

func TestSysctlsOfIPv6(t *testing.T) {
	forwards := func(listen ...netip.AddrPort) (four, six bool) {
		c := configtest.DualStack("lvs1")
		c.Services[0].Forward = "nat"
		c.Services[0].Listen = listen
		all := Sysctls(c)
		four = slices.Contains(all, netif.Sysctl{Path: "net/ipv4/conf/eth0/forwarding", Value: "1"})
		six = slices.Contains(all, netif.ForwardIPv6("eth0"))
		return four, six
	}
	listen4 := netip.MustParseAddrPort("192.0.2.100:80")
	if four, six := forwards(listen4, configtest.Listen6); !four || !six {
		t.Errorf("NAT of both families forwards IPv4 %v, IPv6 %v", four, six)
	}
	if four, six := forwards(configtest.Listen6); four || !six {
		t.Errorf("NAT of IPv6 forwards IPv4 %v, IPv6 %v", four, six)
	}
	if four, six := forwards(listen4); !four || six {
		t.Errorf("NAT of IPv4 forwards IPv4 %v, IPv6 %v", four, six)
	}
	ofDR := Sysctls(configtest.DualStack("lvs1"))
	if slices.Contains(ofDR, netif.ForwardIPv6("eth0")) {
		t.Error("DR forwards IPv6")
	}
}

func TestEachFamilyHasItsPersistencePrefix(t *testing.T) {
	c := configtest.DualStack("lvs1")
	c.Services[0].Persistence = time.Minute
	c.Services[0].Attributes = config.Attributes{PersistencePrefix: 24, PersistencePrefix6: 64}
	table := Compute(Inputs{Config: c, Roles: map[string]Role{"edge": asMaster, configtest.DualName: asMaster}}).Table
	if table[0].PersistencePrefix != 24 || table[1].PersistencePrefix != 64 {
		t.Errorf("table %+v, want /24 for IPv4 and /64 for IPv6", table)
	}
}

func TestMasterOfOneFamilyServesOnlyItsServers(t *testing.T) {
	s := configtest.DualStack("lvs1").Services[0]
	roles := map[string]Role{"edge": asBackup, configtest.DualName: asMaster}
	for _, real := range s.Real {
		if got := HoldsAny(s, real, roles); got != real.Address.Is6() {
			t.Errorf("the master of IPv6 serves %s: %v", real, got)
		}
	}
}

func TestServiceOfBothFamiliesIsReportedOnce(t *testing.T) {
	c := configtest.DualStack("lvs1")
	want := []string{"web"}
	if got := Unchecked(c, Compute(Inputs{Config: c}).Pools); !slices.Equal(got, want) {
		t.Errorf("unchecked: %q, want %q", got, want)
	}
	down := map[string]healthcheck.Verdict{configtest.DualTargets[0]: failing, configtest.DualTargets[1]: failing}
	if got := Unserved(c, Compute(Inputs{Config: c, Health: down}).Pools, nil); !slices.Equal(got, want) {
		t.Errorf("unserved: %q, want %q", got, want)
	}
}
