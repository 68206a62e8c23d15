package desired

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

var (
	target = arp.Target{Interface: "eth0", Address: netip.MustParseAddr("192.0.2.100")}

	asMaster          = Role{State: vrrp.Master, Decided: true}
	asBackup          = Role{State: vrrp.Backup, Decided: true}
	asUndecidedBackup = Role{State: vrrp.Backup}
)

// edgeRole returns the roles of a node whose only virtual router is "edge".
func edgeRole(role Role) map[string]Role { return map[string]Role{"edge": role} }

// liveWeb returns a table of the kernel with the service of configtest.Pair.
func liveWeb(dests ...ipvsctl.LiveDest) ipvsctl.LiveTable {
	return ipvsctl.LiveTable{{Key: configtest.WebKey, Dests: dests}}
}

// overridden returns one override of the first server of configtest.Pair.
func overridden(o api.Override) Overrides {
	return Overrides{{Service: "web", Real: "192.0.2.11", Override: o}}
}

// onlyDest returns the destination of a table that must have one service with one destination.
func onlyDest(t *testing.T, table ipvsctl.Table) ipvsctl.Dest {
	t.Helper()
	if len(table) != 1 || len(table[0].Dests) != 1 {
		t.Fatalf("table %+v, want one service with one destination", table)
	}
	return table[0].Dests[0]
}

func up(ids ...string) map[string]healthcheck.Verdict {
	m := make(map[string]healthcheck.Verdict)
	for _, id := range ids {
		m[id] = healthcheck.Verdict{ID: id, Status: healthcheck.Up}
	}
	return m
}

func master() map[string]Role {
	return map[string]Role{"edge": {State: vrrp.Master, Decided: true, Epoch: time.Unix(7, 0)}}
}

func TestMasterHasAddressesTableAndAnnouncements(t *testing.T) {
	got := Compute(Inputs{
		Config: configtest.Pair("lvs1"),
		Roles:  master(),
		Health: up("tcp 192.0.2.11:80", "tcp 192.0.2.12:80"),
	})
	want := []netif.Address{configtest.VIP}
	if !reflect.DeepEqual(got.Addresses, want) {
		t.Errorf("addresses %v, want %v", got.Addresses, want)
	}
	wantTable := ipvsctl.Table{{
		Key:       configtest.WebKey,
		Scheduler: "wlc",
		Dests: []ipvsctl.Dest{
			{Key: dest("11"), Forward: ipvsctl.DR, Weight: 1},
			{Key: dest("12"), Forward: ipvsctl.DR, Weight: 2},
		},
	}}.Canonical()
	if !reflect.DeepEqual(got.Table, wantTable) {
		t.Errorf("table %+v, want %+v", got.Table, wantTable)
	}
	wantSchedule := arp.Schedule{Burst: 5, Quick: 2, Spacing: 200 * time.Millisecond}
	if got.Announce[target] != wantSchedule {
		t.Errorf("announcements %v, want %v", got.Announce, wantSchedule)
	}
	if want := time.Unix(7, 0); !got.Epochs[target].Equal(want) {
		t.Errorf("epochs %v, want %v", got.Epochs, want)
	}
}

func TestLeavingRouterKeepsEverythingButAnnouncements(t *testing.T) {
	roles := map[string]Role{"edge": {State: vrrp.Leaving, Decided: true}}
	got := Compute(Inputs{Config: configtest.Pair("lvs1"), Roles: roles, Health: up("tcp 192.0.2.11:80")})
	if len(got.Addresses) != 1 || len(got.Table) != 1 || len(got.Announce) != 0 {
		t.Errorf("%d addresses, %d services, %d announcements, want 1, 1, 0",
			len(got.Addresses), len(got.Table), len(got.Announce))
	}
}

// RFC 9568, 6.4.2: a backup "MUST NOT respond to ARP requests for the IPv4 address(es)
// associated with the Virtual Router", and "MUST NOT accept packets addressed to" them.
func TestBackupHasNothing(t *testing.T) {
	roles := edgeRole(asBackup)
	got := Compute(Inputs{Config: configtest.Pair("lvs2"), Roles: roles, Health: up("tcp 192.0.2.11:80")})
	if len(got.Addresses) != 0 || len(got.Announce) != 0 {
		t.Errorf("a backup holds %v and announces %v, want nothing", got.Addresses, got.Announce)
	}
	if len(got.Table) != 0 || len(got.Untouched) != 0 {
		t.Errorf("a backup loads %v and leaves %v untouched, want nothing", got.Table, got.Untouched)
	}
}

func TestUndecidedRoleLeavesServicesUntouched(t *testing.T) {
	got := Compute(Inputs{Config: configtest.Pair("lvs2"), Roles: edgeRole(asUndecidedBackup)})
	if len(got.Table) != 0 || !got.Untouched[configtest.WebKey] {
		t.Errorf("table %v, untouched %v, want the service untouched", got.Table, got.Untouched)
	}
}

func TestOnlyJudgedServersAreInThePool(t *testing.T) {
	tests := map[healthcheck.Status]bool{
		healthcheck.Up:      true,
		healthcheck.Down:    false,
		healthcheck.Unknown: false,
		"":                  false,
	}
	for status, want := range tests {
		health := map[string]healthcheck.Verdict{"tcp 192.0.2.11:80": {Status: status}}
		got := Compute(Inputs{Config: configtest.Pair("lvs1"), Roles: master(), Health: health})
		present := len(got.Table[0].Dests) == 1
		if present != want {
			t.Errorf("a server that is %q is in the pool: %v, want %v", status, present, want)
		}
	}
}

func TestUncheckedServersAreInThePool(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Checks = nil
	got := Compute(Inputs{Config: c, Roles: master()})
	if len(got.Table[0].Dests) != 2 {
		t.Errorf("%d servers in the pool, want 2", len(got.Table[0].Dests))
	}
	if targets := NewProbes(c).Targets; len(targets) != 0 {
		t.Errorf("targets %v, want none", targets)
	}
}

func TestNATMapsThePort(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Forward = "nat"
	c.Services[0].Real = []config.Real{{Address: netip.MustParseAddr("192.0.2.11"), Port: 8080, Weight: 1}}
	got := Compute(Inputs{Config: c, Roles: master(), Health: up("tcp 192.0.2.11:8080")})
	want := ipvsctl.Dest{
		Key:     ipvsctl.DestKey{Address: netip.MustParseAddr("192.0.2.11"), Port: 8080},
		Forward: ipvsctl.NAT,
		Weight:  1,
	}
	if len(got.Table[0].Dests) != 1 || got.Table[0].Dests[0] != want {
		t.Errorf("pool %+v, want %+v", got.Table[0].Dests, want)
	}
}

func TestTargets(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Listen = append(c.Services[0].Listen, netip.MustParseAddrPort("192.0.2.100:443"))
	c.Services[0].Checks[0].Port = 8000 // one check serves both listeners
	c.Services[0].Checks[0].Options = healthcheck.Encode(healthcheck.TCP{Expect: healthcheck.Hex("x")})
	got := NewProbes(c).Targets
	want := []healthcheck.Target{
		{
			ID:      "tcp 192.0.2.11:8000",
			Type:    "tcp",
			Options: `{"expect_hex":"78"}`,
			Address: netip.MustParseAddrPort("192.0.2.11:8000"),
			Every:   2 * time.Second,
			Timeout: time.Second,
			Rise:    2,
			Fall:    3,
		},
		{
			ID:      "tcp 192.0.2.12:8000",
			Type:    "tcp",
			Options: `{"expect_hex":"78"}`,
			Address: netip.MustParseAddrPort("192.0.2.12:8000"),
			Every:   2 * time.Second,
			Timeout: time.Second,
			Rise:    2,
			Fall:    3,
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("targets %+v, want %+v", got, want)
	}
}

func TestRoutersAreThoseThatListTheNode(t *testing.T) {
	if got := Routers(configtest.Pair("elsewhere")); len(got) != 0 {
		t.Errorf("routers of a node that no priority table lists: %v, want none", got)
	}
	got := Routers(configtest.Pair("lvs2"))
	want := []vrrp.RouterConfig{{
		Name:           "edge",
		Interface:      "eth0",
		VRID:           51,
		Priority:       100,
		BackupPriority: 150,
		Interval:       time.Second,
		Preempt:        true,
		LastResort:     true,
		Addresses:      []netip.Addr{netip.MustParseAddr("192.0.2.100")},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("routers %+v, want %+v", got, want)
	}
}

// The speaker needs to know the owner even while its effective priority is lower.
func TestNodeWithPriority255IsTheOwner(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Priority = vrrp.OwnerPriority
	if !Routers(c)[0].Owner {
		t.Error("Owner is false for priority 255")
	}
}

// If the file gives a node priority 1, that is an ordinary priority. It does not mean a last resort.
func TestPriorityOneIsNoLastResort(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Priorities = config.Priorities{ByNode: map[string]uint8{"lvs1": 2, "lvs2": 1}}
	if Routers(c)[0].LastResort {
		t.Error("LastResort is true, although a node has priority 1 in the configuration")
	}
}

func TestRoutersHaveConfiguredSettings(t *testing.T) {
	c := configtest.Pair("lvs1")
	v := &c.VRRP[0]
	v.Version = 2
	v.Authentication = "s3cret"
	v.Peers = []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}
	v.MinTTL = 254
	second := *v
	second.Name = "other"
	second.Version = 3
	second.Checksum = "rfc9568"
	second.Authentication = ""
	second.Peers = nil
	second.MinTTL = 0
	c.VRRP = append(c.VRRP, second)
	want := []vrrp.RouterConfig{{
		Name:           "edge",
		Interface:      "eth0",
		VRID:           51,
		Priority:       150,
		Interval:       time.Second,
		Preempt:        true,
		LastResort:     true,
		Addresses:      []netip.Addr{netip.MustParseAddr("192.0.2.100")},
		Version:        2,
		Authentication: "s3cret",
		Peers:          []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")},
		MinTTL:         254,
		BackupPriority: 100,
	}, {
		Name:           "other",
		BackupPriority: 100,
		Interface:      "eth0",
		VRID:           51,
		Priority:       150,
		Interval:       time.Second,
		Preempt:        true,
		LastResort:     true,
		Addresses:      []netip.Addr{netip.MustParseAddr("192.0.2.100")},
		Version:        3,
		Checksum:       vrrp.ChecksumRFC9568,
	}}
	got := Routers(c)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("routers %+v, want %+v", got, want)
	}
	for _, r := range got {
		if err := r.Validate(); err != nil {
			t.Error(err)
		}
	}
}

func TestSysctls(t *testing.T) {
	redirects := []netif.Sysctl{
		{Path: "net/ipv4/conf/all/send_redirects", Value: "0"},
		{Path: "net/ipv4/conf/eth0/send_redirects", Value: "0"},
	}
	connections := []netif.Sysctl{
		{Path: "net/ipv4/vs/expire_nodest_conn", Value: "1"},
		{Path: "net/ipv4/vs/expire_quiescent_template", Value: "1"},
	}
	reuse := func(mode string) []netif.Sysctl {
		return []netif.Sysctl{{Path: "net/ipv4/vs/conn_reuse_mode", Value: mode}}
	}
	forwarding := netif.Sysctl{Path: "net/ipv4/conf/eth0/forwarding", Value: "1"}
	tunnels := netif.Sysctl{Path: "net/ipv4/vs/pmtu_disc", Value: "1"}
	dr := configtest.Pair("lvs1")
	nat := configtest.Pair("lvs1")
	nat.Services[0].Forward = "nat"
	tun := configtest.Pair("lvs1")
	tun.Services[0].Forward = "tun"
	none := configtest.Pair("lvs1")
	none.Services = nil
	vmac := configtest.VirtualMAC("lvs1")
	vmac.Services = nil
	vmac6 := configtest.VirtualMAC("lvs1")
	vmac6.Services = nil
	vmac6.VRRP[0].Addresses = []netip.Prefix{configtest.Local6}
	vmacElsewhere := configtest.VirtualMAC("rs1")
	vmacElsewhere.Services = nil
	ofParent := []netif.Sysctl{
		{Path: "net/ipv4/conf/eth0/arp_ignore", Value: "1"},
		{Path: "net/ipv4/conf/eth0/arp_announce", Value: "2"},
	}

	tests := map[string]struct {
		config *config.Config
		want   []netif.Sysctl
	}{
		"dr":          {dr, slices.Concat(redirects, connections, reuse("3"))},
		"nat":         {nat, slices.Concat(redirects, connections, reuse("1"), []netif.Sysctl{forwarding})},
		"tun":         {tun, slices.Concat(redirects, connections, reuse("3"), []netif.Sysctl{tunnels})},
		"no services": {none, nil},
		"virtual MAC": {vmac, ofParent},

		"virtual MAC of IPv6, which has no ARP": {vmac6, nil},
		"virtual MAC of other nodes":            {vmacElsewhere, nil},
	}
	for name, c := range tests {
		if got := Sysctls(c.config); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// dest returns the key of the real server in 192.0.2.0/24 with this last octet.
func dest(last string) ipvsctl.DestKey {
	return ipvsctl.DestKey{Address: netip.MustParseAddr("192.0.2." + last), Port: 80}
}

// An advert must contain at least one address. A router without virtual addresses therefore advertises a dummy
// address, which the master neither holds nor announces.
func TestARouterWithoutAddressesCanAdvertise(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services = nil
	c.VRRP[0].Addresses = nil
	routers := Routers(c)
	if len(routers) != 1 {
		t.Fatalf("routers %+v, want one", routers)
	}
	if err := routers[0].Validate(); err != nil {
		t.Fatalf("%+v: %v", routers[0], err)
	}
	state := Compute(Inputs{Config: c, Roles: edgeRole(asMaster)})
	if len(state.Addresses) > 0 || len(state.Announce) > 0 {
		t.Errorf("the master holds %v and announces %v", state.Addresses, state.Announce)
	}
}

func TestRoutersGetTheKeysThatProtectTheElection(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].ObeyFirewall = true
	c.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("192.0.2.2")}
	c.VRRP[0].MinTTL = 255
	if got := Routers(c)[0]; !got.ObeyFirewall || got.MinTTL != 255 {
		t.Errorf("the router is %+v, want obey_firewall and min_ttl", got)
	}
}

func TestMasterKnowsItsBackupOnlyFromAFileThatNamesIt(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackInterface, Subject: "eth1", Weight: 30}}
	if got := Routers(c)[0].BackupPriority; got != 130 {
		t.Errorf("with a weight, the backup can reach %d, want 130", got)
	}
	c.VRRP[0].Priorities = config.Priorities{All: 150}
	if got := Routers(c)[0].BackupPriority; got != 0 {
		t.Errorf("with a single number, the backup can reach %d, want unknown", got)
	}
}

func TestRoutersGetTheModeOfSignedAdverts(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].HMAC = "enforce"
	if got := Routers(c)[0].HMAC; got == nil || got.Mode != vrrp.HMACEnforce {
		t.Errorf("hmac is %+v, want enforce", got)
	}
}

func TestNodeWithoutServicesLeavesTheTimeouts(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Timeouts.TCP = time.Hour
	if got := Timeouts(c).TCP; got != time.Hour {
		t.Errorf("with a service: %v, want an hour", got)
	}
	c.Services = nil
	if got := Timeouts(c); got != (ipvsctl.Timeouts{}) {
		t.Errorf("without services: %+v, want none", got)
	}
}
