package netif

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestVirtualLinksOnTheKernel verifies that links have our group, no address of their own, and can be
// muted.
func TestVirtualLinksOnTheKernel(t *testing.T) {
	testenv.Root(t)
	newVeth(t, "va", "vb")
	four := NewVirtualLink("va", 51, forIPv4)
	six := NewVirtualLink("va", 51, forIPv6)
	held := Address{six.Name, netip.MustParsePrefix("2001:db8::100/64")}
	type state struct{ up, muted bool }
	setAndCheck := func(to state) {
		t.Helper()
		begun := time.Now()
		four.Up, six.Up = to.up, to.up
		four.Muted, six.Muted = to.muted, to.muted
		desired := []VirtualLink{four, six}
		prepared, err := NewDirector().PrepareLinks(t.Context(), desired)
		must(t, err)
		must(t, prepared.Err())
		raised, err := NewDirector().RaiseLinks(t.Context(), desired)
		must(t, err)
		must(t, raised.Err())

		shouldAccept := to.up && !to.muted
		unusable := shouldAccept && !isLocal(held.Prefix.Addr())
		if unusable && time.Since(begun) < usableTimeout {
			t.Errorf("%s is up, and packets to %s are not for this host yet", six.Name, held.Prefix.Addr())
		}
		for _, want := range desired {
			links, err := Links(t.Context())
			must(t, err)
			l, _ := linkNamed(links, want.Name)
			sameMAC := slices.Equal(l.MAC, want.MAC[:])
			if !l.Virtual || l.Up != to.up || !sameMAC {
				t.Errorf("%s is %+v, want it up: %v", want, l, to.up)
			}
			wantMuted := to.up && to.muted
			muted, err := kernelLinks{}.muted(l.Index)
			if err != nil || muted != wantMuted {
				t.Errorf("%s is muted: %v, %v; want %v", want.Name, muted, err, wantMuted)
			}
		}
	}
	setAndCheck(state{up: false})
	addresses := NewAddresses()
	addresses.Attributes = map[Address]Attributes{held: {NoRoute: true}}
	result, err := addresses.Reconcile(t.Context(), []Address{held})
	must(t, err)
	must(t, result.Err())
	setAndCheck(state{up: true})
	unexpected := func(a PresentAddress) bool {
		onVirtualLink := a.Interface == four.Name || a.Interface == six.Name
		return onVirtualLink && a.Address != held
	}
	for _, a := range result.Present {
		if unexpected(a) {
			t.Errorf("address %s, want only %s", a.Address, held)
		}
	}
	// The link has only the address that was added before it came up.
	list, err := addresses.Read(t.Context())
	must(t, err)
	for _, a := range list {
		if unexpected(a) {
			t.Errorf("up: address %s, want only %s", a.Address, held)
		}
	}
	isHeld := func(p PresentAddress) bool { return p.Address == held }
	if !slices.ContainsFunc(list, isHeld) {
		t.Errorf("%s is gone: %v", held, list)
	}
	routes := testenv.List(t, func() ([]netlink.Route, error) {
		return netlink.RouteList(nil, netlink.FAMILY_V6)
	})
	for _, r := range routes {
		if r.Dst != nil && r.Dst.String() == "2001:db8::/64" {
			t.Errorf("route %s, want none to the address's network", r)
		}
	}
	tests := map[string]string{
		"net/ipv4/conf/" + four.Name + "/rp_filter":    "2",
		"net/ipv4/conf/" + four.Name + "/arp_ignore":   "1",
		"net/ipv6/conf/" + four.Name + "/disable_ipv6": "1",
		"net/ipv6/conf/" + six.Name + "/accept_ra":     "0",
	}
	for path, want := range tests {
		if got, err := ReadSysctl(path); err != nil || got != want {
			t.Errorf("%s = %q, %v; want %q", path, got, err, want)
		}
	}
	setAndCheck(state{up: true, muted: true})
	setAndCheck(state{up: true})
	setAndCheck(state{up: false})
	parent := mustLink(t, "va")
	foreign := &netlink.Macvlan{
		LinkAttrs: netlink.LinkAttrs{Name: "other", ParentIndex: parent.Attrs().Index},
		Mode:      netlink.MACVLAN_MODE_BRIDGE,
	}
	must(t, netlink.LinkAdd(foreign))
	done, err := NewDirector().PrepareLinks(t.Context(), nil)
	must(t, err)
	must(t, done.Err())
	if len(done.Changed) != 2 {
		t.Errorf("took away %q, want both", done.Changed)
	}
	mustLink(t, "other")
}

// With arp_filter = 1 for all interfaces, the kernel answers ARP only on the interface of the route back.
func TestVirtualLinkReportsARPFilter(t *testing.T) {
	testenv.Root(t)
	newVeth(t, "va", "vb")
	const all = "net/ipv4/conf/all/arp_filter"
	t.Cleanup(func() { must(t, WriteSysctl(all, "0")) })
	prepareWith := func(arpFilter string) error {
		must(t, WriteSysctl(all, arpFilter))
		link := NewVirtualLink("va", 51, forIPv4)
		result, err := NewDirector().PrepareLinks(t.Context(), []VirtualLink{link})
		must(t, err)
		return result.Err()
	}
	const want = "arp_filter prevents ARP replies"
	err := prepareWith("1")
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s = 1: %v, want %q", all, err, want)
	}
	if err := prepareWith("0"); err != nil {
		t.Errorf("%s = 0: %v, want no error", all, err)
	}
}

func TestVirtualLinkIsInTheVRFOfItsParent(t *testing.T) {
	testenv.Root(t)
	newVeth(t, "va", "vb")
	vrf := &netlink.Vrf{Name: "red", Table: 100}
	err := netlink.LinkAdd(vrf)
	testenv.Lacks(t, "vrf", err)
	must(t, err)
	t.Cleanup(func() { _ = netlink.LinkDel(vrf) })
	must(t, netlink.LinkSetMaster(mustLink(t, "va"), vrf))
	link := NewVirtualLink("va", 51, forIPv4)
	result, err := NewDirector().PrepareLinks(t.Context(), []VirtualLink{link})
	must(t, err)
	must(t, result.Err())
	got := mustLink(t, link.Name).Attrs().MasterIndex
	want := mustLink(t, "red").Attrs().Index
	if got != want {
		t.Errorf("%s belongs to interface %d, want the VRF of its parent", link.Name, got)
	}
}

func mustLink(t *testing.T, name string) netlink.Link {
	t.Helper()
	l, err := netlink.LinkByName(name)
	must(t, err)
	return l
}
