package realserver

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// runnerOnHost returns a Runner for this namespace, and the State for the services.
func runnerOnHost(t *testing.T, services ...Service) (*Runner, State) {
	t.Helper()
	host, err := ReadHost()
	if err != nil {
		t.Fatal(err)
	}
	state, err := Desired(cluster(services...), host)
	if err != nil {
		t.Fatal(err)
	}
	runner := &Runner{StateDir: t.TempDir(), Kernel: HostKernel(), Log: slog.New(slog.DiscardHandler)}
	return runner, state
}

// setUnusualSysctls sets sysctls to values that are neither the defaults of the kernel nor ours, and returns
// all sysctls of conf.
func setUnusualSysctls(t *testing.T, values map[string]string) map[string]string {
	t.Helper()
	for path, value := range values {
		if err := netif.WriteSysctl("net/ipv4/conf/"+path, value); err != nil {
			t.Fatal(err)
		}
	}
	return confSysctls(t)
}

// confSysctls reads all IPv4 settings of all interfaces.
func confSysctls(t *testing.T) map[string]string {
	t.Helper()
	const root = "net/ipv4/conf"
	all := map[string]string{}
	interfaces, err := os.ReadDir("/proc/sys/" + root)
	if err != nil {
		t.Fatal(err)
	}
	for _, ifi := range interfaces {
		keys, err := os.ReadDir("/proc/sys/" + root + "/" + ifi.Name())
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range keys {
			path := root + "/" + ifi.Name() + "/" + key.Name()
			if value, err := netif.ReadSysctl(path); err == nil { // one of them is for writing only
				all[path] = value
			}
		}
	}
	return all
}

// addresses waits for the end of duplicate address detection and returns all addresses.
func addresses(t *testing.T) []netif.PresentAddress {
	t.Helper()
	isTentative := func(a netif.PresentAddress) bool { return a.Tentative }
	timeout := time.After(testenv.Patience)
	for {
		list, err := HostKernel().ReadAddresses(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(list, isTentative) {
			return list
		}
		select {
		case <-timeout:
			t.Fatalf("the kernel still checks addresses: %+v", list)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func expectAllOK(t *testing.T, r *Runner, state State) {
	t.Helper()
	findings, err := r.Verify(t.Context(), state)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range findings {
		if !f.OK {
			t.Errorf("finding %+v", f)
		}
	}
}

func TestKernelDRHidesVIPAndIsUndone(t *testing.T) {
	testenv.HostOnly(t)
	far := segment(t)
	r, state := runnerOnHost(t,
		service("web", "dr", "192.0.2.100:80", "192.0.2.11"),
		service("tls", "dr", "192.0.2.100:443", "192.0.2.11"))
	sysctls := setUnusualSysctls(t, map[string]string{
		"all/arp_ignore":    "0",
		"all/arp_announce":  "1",
		"eth0/arp_ignore":   "0",
		"eth0/arp_announce": "0",
	})
	holdAsDirector(t, "192.0.2.200/24")
	before := addresses(t)
	asker := startARPAsker(t, far, vip, serverAddr)
	asker.expectSilence("before")

	for range 5 {
		if err := r.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		asker.expectSilence("after apply")
		if err := r.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		expectAllOK(t, r, state)

		want := append(addressesOf(before), "192.0.2.100/32 on lo")
		got := addressesOf(addresses(t))
		if d := cmp.Diff(want, got, sorted); d != "" {
			t.Errorf("addresses (-want +got):\n%s", d)
		}
		// The ARP request before the reply has the address of the real server, not the VIP.
		sendFrom(t, vip, netip.MustParseAddr("192.0.2.77"))
		asked := arpFrame{sender: serverAddr, target: netip.MustParseAddr("192.0.2.77")}
		asker.await("the real server's request for its client", func() bool {
			return asker.hasHeard(asked)
		})
		asker.expectSilence("after a reply from the VIP")

		if err := r.Remove(t.Context()); err != nil {
			t.Fatal(err)
		}
		asker.expectSilence("after remove")
		if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
			t.Errorf("sysctls after remove (-before +after):\n%s", d)
		}
		if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
			t.Errorf("addresses after remove (-before +after):\n%s", d)
		}
	}
	if left, err := os.ReadDir(r.StateDir); err != nil || len(left) != 0 {
		t.Errorf("in the state directory: %v, %v; want nothing", left, err)
	}

	// Prove that the asker would notice the VIP: add it in the wrong way.
	unhidden := []netif.Address{state.Addresses[0].Address}
	if _, err := HostKernel().ReconcileAddresses(t.Context(), unhidden); err != nil {
		t.Fatal(err)
	}
	asker.await("an answer for a VIP that is not hidden", func() bool {
		return asker.heardFrom(vip) > 0
	})
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// In a pair without other machines, each director is also a real server.
func TestDirectorRoleDoesNotAffectRealServer(t *testing.T) {
	testenv.HostOnly(t)
	far := segment(t)
	r, state := runnerOnHost(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	state.Directs = true
	state.Silences = nil
	sysctls := confSysctls(t)
	before := addresses(t)
	asker := startARPAsker(t, far, vip, serverAddr)
	asker.expectSilence("before")
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		heard := asker.heardFrom(vip)
		holdAsDirector(t, "192.0.2.100/24")
		asker.await("an answer of the master", func() bool {
			return asker.heardFrom(vip) > heard
		})
		if err := r.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		expectAllOK(t, r, state)

		director := netif.NewAddresses()
		director.Interfaces = func(name string) bool { return name == "eth0" }
		result, err := director.Reconcile(t.Context(), nil)
		if err != nil || len(result.Removed) != 1 {
			t.Fatalf("losing the role: %+v, %v", result, err)
		}
		asker.awaitRounds(20) // what was asked before has been answered
		silent := asker.heardFrom(vip)
		asker.awaitRounds(20)
		if n := asker.heardFrom(vip); n != silent {
			t.Errorf("a backup has answered for the VIP %d times", n-silent)
		}
		expectAllOK(t, r, state)
		want := append(addressesOf(before), "192.0.2.100/32 on lo")
		got := addressesOf(addresses(t))
		if d := cmp.Diff(want, got, sorted); d != "" {
			t.Errorf("addresses of a backup (-want +got):\n%s", d)
		}
		sendFrom(t, vip, askerAddr) // the VIP still works as a source
	}
	// Removing the real server keeps the addresses of the master.
	holdAsDirector(t, "192.0.2.100/24")
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := append(addressesOf(before), "192.0.2.100/24 on eth0")
	got := addressesOf(addresses(t))
	if d := cmp.Diff(want, got, sorted); d != "" {
		t.Errorf("addresses of the master after remove (-want +got):\n%s", d)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls after remove (-before +after):\n%s", d)
	}
}

// holdAsDirector adds an address to eth0 like a director on this host.
func holdAsDirector(t *testing.T, prefix string) {
	t.Helper()
	director := netif.NewAddresses()
	director.Interfaces = func(name string) bool { return name == "eth0" }
	held := []netif.Address{{Interface: "eth0", Prefix: netip.MustParsePrefix(prefix)}}
	result, err := director.Reconcile(t.Context(), held)
	if err != nil || len(result.Added) != 1 {
		t.Fatalf("adding %s: %+v, %v", prefix, result, err)
	}
}

var sorted = cmpopts.SortSlices(strings.Compare)

func addressesOf(list []netif.PresentAddress) []string {
	var text []string
	for _, p := range list {
		text = append(text, p.Address.String())
	}
	return text
}

func TestKernelNAT(t *testing.T) {
	testenv.HostOnly(t)
	segment(t)
	r, state := runnerOnHost(t, service("web", "nat", "192.0.2.100:80", "192.0.2.11"))
	sysctls := setUnusualSysctls(t, map[string]string{"all/accept_redirects": "1", "eth0/accept_redirects": "1"})
	before := addresses(t)
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"all", "eth0"} {
		got, err := netif.ReadSysctl("net/ipv4/conf/" + name + "/accept_redirects")
		if err != nil || got != "0" {
			t.Errorf("%s/accept_redirects = %q, %v; want 0", name, got, err)
		}
	}
	reply := func() Finding {
		t.Helper()
		findings, err := r.Verify(t.Context(), state)
		if err != nil {
			t.Fatal(err)
		}
		return findings[len(findings)-1]
	}
	if got := reply(); got.OK || got.Got != "none" {
		t.Errorf("without a default route: %+v, want a fault, none", got)
	}
	tests := []struct {
		gateway string
		ok      bool
	}{
		{"192.0.2.1", false},
		{"192.0.2.100", true},
	}
	for _, tt := range tests {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			t.Fatal(err)
		}
		gateway := netip.MustParseAddr(tt.gateway)
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway.AsSlice()}
		if err := netlink.RouteReplace(route); err != nil {
			t.Fatal(err)
		}
		wantWay := "via " + tt.gateway + " on eth0"
		if got := reply(); got.OK != tt.ok || got.Got != wantWay {
			t.Errorf("with the default route via %s: %+v, want OK = %v", tt.gateway, got, tt.ok)
		}
	}
	expectPolicyRoutingCounts(t, reply)
	if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
		t.Errorf("addresses (-before +after):\n%s", d)
	}
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls after remove (-before +after):\n%s", d)
	}
}

// expectPolicyRoutingCounts adds a rule that makes replies bypass the director despite a correct
// default route.
func expectPolicyRoutingCounts(t *testing.T, reply func() Finding) {
	t.Helper()
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	rule := netlink.NewRule()
	rule.Src = &net.IPNet{IP: serverAddr.AsSlice(), Mask: net.CIDRMask(32, 32)}
	rule.Table = 100
	past := &netlink.Route{
		LinkIndex: link.Attrs().Index,
		Gw:        netip.MustParseAddr("192.0.2.1").AsSlice(),
		Table:     100,
	}
	testenv.Must(t, netlink.RouteAdd(past))
	testenv.Must(t, netlink.RuleAdd(rule))
	if got := reply(); got.OK || got.Got != "via 192.0.2.1 on eth0" {
		t.Errorf("with a rule that leads past the director: %+v, want it found", got)
	}
	if err := netlink.RuleDel(rule); err != nil {
		t.Fatal(err)
	}
	if got := reply(); !got.OK {
		t.Errorf("without the rule: %+v, want OK", got)
	}
}

func TestKernelKeepsVIPOfAnotherProgram(t *testing.T) {
	segment(t)
	r, state := runnerOnHost(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := netlink.ParseAddr("192.0.2.100/32")
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.AddrAdd(lo, theirs); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.AddrDel(lo, theirs) })
	before := addresses(t)
	sysctls := confSysctls(t)
	var foreign *ForeignAddressError
	if err := r.Apply(t.Context(), state); !errors.As(err, &foreign) {
		t.Errorf("Apply: %v, want a ForeignAddressError", err)
	}
	if err := r.Remove(t.Context()); err != nil {
		t.Errorf("Remove: %v", err)
	}
	if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
		t.Errorf("addresses (-before +after):\n%s", d)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls (-before +after):\n%s", d)
	}
}

func TestKernelWithoutIPIPChangesNothing(t *testing.T) {
	testenv.Root(t)
	if hasIPIP(t) {
		t.Skip("applies only to a kernel without ipip")
	}
	segment(t)
	r, state := runnerOnHost(t, service("web", "tun", "192.0.2.100:80", "192.0.2.11"))
	before := addresses(t)
	sysctls := confSysctls(t)
	if err := r.Apply(t.Context(), state); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Apply: %v, want one that matches ErrUnsupported", err)
	}
	if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
		t.Errorf("addresses (-before +after):\n%s", d)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls (-before +after):\n%s", d)
	}
}
