package desired

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// movingConfig returns a pair whose router has extra addresses, routes and rules.
func movingConfig() *config.Config {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Also = []config.ExtraAddress{
		{Prefix: netip.MustParsePrefix("198.51.100.7/24"), Interface: "eth1", Label: "eth1:also"},
	}
	c.VRRP[0].Routes = []config.Route{{
		Kind:        "unicast",
		Destination: netip.MustParsePrefix("0.0.0.0/0"),
		Gateway:     netip.MustParseAddr("192.0.2.254"),
		Table:       100,
	}}
	c.VRRP[0].Rules = []config.Rule{{From: netip.MustParsePrefix("192.0.2.100/32"), Table: 100, Priority: 1000}}
	return c
}

func TestOnlyMasterHoldsAddressesAndRoutes(t *testing.T) {
	extra := netif.Address{Interface: "eth1", Prefix: netip.MustParsePrefix("198.51.100.7/24")}
	got := Compute(Inputs{Config: movingConfig(), Roles: master()})
	wantAddresses := []netif.Address{configtest.VIP, extra}
	if !reflect.DeepEqual(got.Addresses, wantAddresses) {
		t.Errorf("addresses %v, want %v", got.Addresses, wantAddresses)
	}
	wantAttributes := map[netif.Address]netif.Attributes{extra: {Label: "eth1:also"}}
	if !reflect.DeepEqual(got.Attributes, wantAttributes) {
		t.Errorf("attributes %v, want %v", got.Attributes, wantAttributes)
	}
	// Each address is announced on its own interface.
	onEth1 := arp.Target{Interface: "eth1", Address: extra.Prefix.Addr()}
	if _, announced := got.Announce[onEth1]; !announced {
		t.Errorf("announcements %v, want one of %v", got.Announce, extra)
	}
	want := netif.Routing{
		Routes: []netif.VirtualRoute{{
			Kind:        netif.Unicast,
			Destination: netip.MustParsePrefix("0.0.0.0/0"),
			Gateway:     netip.MustParseAddr("192.0.2.254"),
			Table:       100,
		}},
		Rules: []netif.VirtualRule{{From: netip.MustParsePrefix("192.0.2.100/32"), Table: 100, Priority: 1000}},
	}
	if !reflect.DeepEqual(got.Routing, want) {
		t.Errorf("routing %+v, want %+v", got.Routing, want)
	}
	backup := Compute(Inputs{Config: movingConfig(), Roles: edgeRole(asBackup)})
	if len(backup.Addresses) != 0 || len(backup.Attributes) != 0 {
		t.Errorf("a backup has the addresses %v with %v, want none", backup.Addresses, backup.Attributes)
	}
	if !backup.Routing.Empty() {
		t.Errorf("a backup has the routing %+v, want none", backup.Routing)
	}
}

func TestAdvertisedAddressOnAnotherInterface(t *testing.T) {
	placed := netif.Address{Interface: "eth1", Prefix: netip.MustParsePrefix("198.51.100.8/24")}
	with := netif.Attributes{
		Label:     "eth1:0",
		Scope:     "link",
		Broadcast: netip.MustParseAddr("198.51.100.127"),
	}
	c := configtest.Pair("lvs1")
	c.VRRP[0].Addresses = append(c.VRRP[0].Addresses, placed.Prefix)
	c.VRRP[0].Attributes = []config.ExtraAddress{
		{Prefix: placed.Prefix, Interface: "eth1", Label: with.Label, Scope: with.Scope, Broadcast: with.Broadcast},
	}
	got := Compute(Inputs{Config: c, Roles: master()})
	wantAddresses := []netif.Address{configtest.VIP, placed}
	if !reflect.DeepEqual(got.Addresses, wantAddresses) {
		t.Errorf("addresses %v, want %v", got.Addresses, wantAddresses)
	}
	want := map[netif.Address]netif.Attributes{placed: with}
	if !reflect.DeepEqual(got.Attributes, want) {
		t.Errorf("attributes %v, want %v", got.Attributes, want)
	}
	onEth1 := arp.Target{Interface: "eth1", Address: placed.Prefix.Addr()}
	_, announced := got.Announce[onEth1]
	if !announced || len(got.Announce) != 2 {
		t.Errorf("announcements %v, want one of %v", got.Announce, placed)
	}
	if r := Routers(c)[0]; r.Interface != "eth0" || len(r.Addresses) != 2 {
		t.Errorf("the router advertises %v on %s, want both addresses on eth0", r.Addresses, r.Interface)
	}
	redirects := netif.Sysctl{Path: "net/ipv4/conf/eth1/send_redirects", Value: "0"}
	if all := Sysctls(c); !slices.Contains(all, redirects) {
		t.Errorf("sysctls %v lack %v", all, redirects)
	}
}

// Routers often have the same link-local address on each of their networks.
func TestLinkLocalAddressOnSeveralInterfaces(t *testing.T) {
	gateway := netip.MustParsePrefix("fe80::1/64")
	v := config.VRRP{
		Interface: "eth0",
		Addresses: []netip.Prefix{gateway},
		Also:      []config.ExtraAddress{{Prefix: gateway, Interface: "eth1"}, {Prefix: gateway, Interface: "eth2"}},
	}
	var got []string
	for _, a := range HeldAddresses(v) {
		got = append(got, a.Interface)
	}
	if want := []string{"eth0", "eth1", "eth2"}; !slices.Equal(got, want) {
		t.Errorf("the address goes on %v, want %v", got, want)
	}
}

func TestOwnAddressComesFirstOnlyWhereTheNodeSends(t *testing.T) {
	c := configtest.ConnectionSync("lvs1")
	c.VRRP[0].Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix("198.51.100.10/32"), Interface: "wan"}}
	got := Compute(Inputs{Config: c, Roles: master()}).Senders
	if want := []string{"eth0", "eth1"}; !slices.Equal(got, want) {
		t.Errorf("the senders are %v, want %v", got, want)
	}
}
