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
	"github.com/haldir-lb/haldir/vrrp"
)

const vlink = "vr4.51.eth0"

func TestVirtualMACOfAMaster(t *testing.T) {
	c := configtest.VirtualMAC("lvs1")
	c.VRRP[0].Also = []config.ExtraAddress{
		{Prefix: netip.MustParsePrefix("192.0.2.101/24")},
		{Prefix: netip.MustParsePrefix("192.0.2.103/24"), Interface: "eth0"}, // the interface of the router
		{Prefix: netip.MustParsePrefix("192.0.2.102/24"), Interface: "eth1"},
		{Prefix: netip.MustParsePrefix("2001:db8::1/64")},
	}
	got := Compute(Inputs{Config: c, Roles: master()})
	link := netif.NewVirtualLink("eth0", 51, false /* ipv6 */)
	link.Up = true
	if !reflect.DeepEqual(got.Links, []netif.VirtualLink{link}) {
		t.Errorf("links %+v, want %+v", got.Links, link)
	}
	// Addresses on another interface, or of the other family, use the MAC address of their interface.
	want := map[string]bool{vlink: true, "eth1": false, "eth0": false}
	var on []string
	for _, a := range got.Addresses {
		on = append(on, a.Interface)
		if got.Attributes[a].NoRoute != want[a.Interface] {
			t.Errorf("%s: NoRoute %v, want %v", a, got.Attributes[a].NoRoute, want[a.Interface])
		}
		target := arp.Target{Interface: a.Interface, Address: a.Prefix.Addr()}
		if moving := got.Announce[target].MovingMAC; moving != want[a.Interface] {
			t.Errorf("%s is announced with a moving MAC address: %v, want %v", target, moving, want[a.Interface])
		}
	}
	if wantOn := []string{vlink, vlink, vlink, "eth1", "eth0"}; !slices.Equal(on, wantOn) {
		t.Errorf("addresses on %v, want %v", on, wantOn)
	}
	if quick := got.Announce[arp.Target{Interface: vlink, Address: target.Address}].Quick; quick != 3 {
		t.Errorf("%d quick repetitions, want a third one for the switches", quick)
	}
	if r := Routers(c)[0]; r.Via != vlink {
		t.Errorf("adverts by %q, want %q", r.Via, vlink)
	}
}

func TestVirtualMACWithoutMastership(t *testing.T) {
	lowered := netif.NewVirtualLink("eth0", 51, false /* ipv6 */)
	raised := lowered
	raised.Up = true
	muted := raised
	muted.Muted = true
	announced := Release{Pending: true, Announced: noon}
	tests := map[string]struct {
		node string
		role Role
		want []netif.VirtualLink
	}{
		"backup":        {"lvs1", Role{State: vrrp.Backup}, []netif.VirtualLink{lowered}},
		"no director":   {"elsewhere", Role{}, nil},
		"during a stop": {"lvs1", Role{State: vrrp.Leaving, Reason: vrrp.ReasonShutdown}, []netif.VirtualLink{raised}},
		"replaced":      {"lvs1", Role{State: vrrp.Backup, Release: announced}, []netif.VirtualLink{muted}},
		"after the end": {"lvs1", Role{State: vrrp.Init, Reason: vrrp.ReasonShutdown}, nil},
	}
	for name, test := range tests {
		c := configtest.VirtualMAC(test.node)
		got := Compute(Inputs{Config: c, Roles: edgeRole(test.role)}).Links
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: links %+v, want %+v", name, got, test.want)
		}
	}
}

func TestRenamedRouterSharesTheVirtualMACWithItsPredecessor(t *testing.T) {
	c := configtest.VirtualMAC("lvs1")
	c.VRRP = append(c.VRRP, c.VRRP[0])
	c.VRRP[1].Name = "renamed"
	for _, holder := range []string{"edge", "renamed"} {
		got := Compute(Inputs{Config: c, Roles: map[string]Role{holder: asMaster}}).Links
		if len(got) != 1 || !got[0].Up {
			t.Errorf("%s is master: links %+v, want one that is up", holder, got)
		}
	}
}
