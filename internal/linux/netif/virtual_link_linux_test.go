package netif

import (
	"fmt"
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
	four := NewVirtualLink("va", 51, false)
	six := NewVirtualLink("va", 51, true)
	held := Address{six.Name, netip.MustParsePrefix("2001:db8::100/64")}
	bring := func(up, muted bool) {
		t.Helper()
		begun := time.Now()
		four.Up, six.Up = up, up
		four.Muted, six.Muted = muted, muted
		desired := []VirtualLink{four, six}
		steps := []func() (VirtualLinkResult, error){
			func() (VirtualLinkResult, error) { return NewDirector().PrepareLinks(t.Context(), desired) },
			func() (VirtualLinkResult, error) { return NewDirector().RaiseLinks(t.Context(), desired) },
		}
		for _, step := range steps {
			result, err := step()
			must(t, err)
			must(t, result.Err())
		}
		if up && !muted && !isLocal(held.Prefix.Addr()) && time.Since(begun) < usableTimeout {
			t.Errorf("%s is up, and packets to %s are not for this host yet", six.Name, held.Prefix.Addr())
		}
		for _, want := range desired {
			links, err := Links(t.Context())
			must(t, err)
			l, _ := find(links, want.Name)
			if !l.Virtual || l.Up != up || !slices.Equal(l.MAC, want.MAC[:]) {
				t.Errorf("%s is %+v, want it up: %v", want, l, up)
			}
			if got, err := (kernelLinks{}).muted(l.Index); err != nil || got != (up && muted) {
				t.Errorf("%s is muted: %v, %v; want %v", want.Name, got, err, up && muted)
			}
		}
	}
	bring(false, false)
	addresses := NewAddresses()
	addresses.Attributes = map[Address]Attributes{held: {NoRoute: true}}
	result, err := addresses.Reconcile(t.Context(), []Address{held})
	must(t, err)
	must(t, result.Err())
	bring(true, false)
	for _, a := range result.Present {
		if a.Interface == four.Name || (a.Interface == six.Name && a.Address != held) {
			t.Errorf("address %s, want only %s", a.Address, held)
		}
	}
	// The link has only the address that was added before it came up.
	list, err := addresses.Read(t.Context())
	must(t, err)
	for _, a := range list {
		if a.Interface == four.Name || (a.Interface == six.Name && a.Address != held) {
			t.Errorf("up: address %s, want only %s", a.Address, held)
		}
	}
	if !slices.ContainsFunc(list, func(p PresentAddress) bool { return p.Address == held }) {
		t.Errorf("%s is gone: %v", held, list)
	}
	routes := testenv.List(t, func() ([]netlink.Route, error) { return netlink.RouteList(nil, netlink.FAMILY_V6) })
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
	bring(true, true)
	bring(true, false)
	bring(false, false)
	foreign := &netlink.Macvlan{
		LinkAttrs: netlink.LinkAttrs{Name: "other", ParentIndex: mustLink(t, "va").Attrs().Index},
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
	for _, test := range []struct{ value, want string }{{"1", "arp_filter prevents ARP replies"}, {"0", ""}} {
		must(t, WriteSysctl(all, test.value))
		result, err := NewDirector().PrepareLinks(t.Context(), []VirtualLink{NewVirtualLink("va", 51, false)})
		must(t, err)
		got := fmt.Sprint(result.Err())
		if !strings.Contains(got, test.want) || (test.want == "") != (result.Err() == nil) {
			t.Errorf("%s = %s: %s, want %q", all, test.value, got, test.want)
		}
	}
}

func TestVirtualLinkIsInTheVRFOfItsParent(t *testing.T) {
	testenv.Root(t)
	newVeth(t, "va", "vb")
	vrf := &netlink.Vrf{LinkAttrs: netlink.LinkAttrs{Name: "red"}, Table: 100}
	err := netlink.LinkAdd(vrf)
	testenv.Lacks(t, "vrf", err)
	must(t, err)
	t.Cleanup(func() { _ = netlink.LinkDel(vrf) })
	must(t, netlink.LinkSetMaster(mustLink(t, "va"), vrf))
	link := NewVirtualLink("va", 51, false)
	result, err := NewDirector().PrepareLinks(t.Context(), []VirtualLink{link})
	must(t, err)
	must(t, result.Err())
	got := mustLink(t, link.Name).Attrs().MasterIndex
	if got != mustLink(t, "red").Attrs().Index {
		t.Errorf("%s belongs to interface %d, want the VRF of its parent", link.Name, got)
	}
}

func mustLink(t *testing.T, name string) netlink.Link {
	t.Helper()
	l, err := netlink.LinkByName(name)
	must(t, err)
	return l
}
