package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func apply(t *testing.T, desired ...Address) AddressResult {
	t.Helper()
	result, err := NewAddresses().Reconcile(context.Background(), desired) // also used in Cleanup
	must(t, err)
	return result
}

// mustApply is like apply, but ends the test if an address fails.
func mustApply(t *testing.T, desired ...Address) {
	t.Helper()
	result := apply(t, desired...)
	must(t, result.Err())
}

// kernelPrefixes returns the sorted keys of kernelAddresses, such as "192.0.2.1/24".
func kernelPrefixes(t *testing.T, link netlink.Link) []string {
	t.Helper()
	byPrefix := kernelAddresses(t, link)
	return slices.Sorted(maps.Keys(byPrefix))
}

func TestKernelAddressesHaveTag(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	addForeign(t, link, "192.0.2.1/24")
	addForeign(t, link, "192.0.2.7/24")
	vip := address("eth0", "192.0.2.9/24")
	adopted := address("eth0", "192.0.2.7/24")
	before := kernelPrefixes(t, link)

	result := apply(t, vip, adopted)
	must(t, result.Err())
	untagged := PresentAddress{Address: adopted, Scope: "global"}
	if !slices.Equal(result.Added, []Address{vip}) || !slices.Contains(result.Present, untagged) {
		t.Errorf("added %v, present %v, want %v, and %v without our tag", result.Added, result.Present, vip, adopted)
	}
	added := kernelAddresses(t, link)["192.0.2.9/24"]
	broadcast := net.IPv4(192, 0, 2, 255)
	if added.Protocol != Protocol {
		t.Errorf("protocol %#x, want %#x", added.Protocol, Protocol)
	}
	if added.Scope != unix.RT_SCOPE_UNIVERSE {
		t.Errorf("scope %d, want %d", added.Scope, unix.RT_SCOPE_UNIVERSE)
	}
	if !added.Broadcast.Equal(broadcast) {
		t.Errorf("broadcast %v, want %v", added.Broadcast, broadcast)
	}
	result = apply(t)
	must(t, result.Err())
	if !slices.Equal(result.Removed, []Address{vip}) {
		t.Errorf("removed %v, want %v", result.Removed, vip)
	}
	if diff := cmp.Diff(before, kernelPrefixes(t, link)); diff != "" {
		t.Errorf("addresses (-before +after):\n%s", diff)
	}
}

func TestKernelAddressesOfCrashAreRemoved(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	mustApply(t, address("eth0", "192.0.2.8/32"))
	result := apply(t, address("eth0", "192.0.2.9/32"))
	must(t, result.Err())
	got := kernelPrefixes(t, link)
	if !slices.Equal(got, []string{"192.0.2.9/32"}) {
		t.Errorf("addresses %v, want only 192.0.2.9/32", got)
	}
}

// Linux 4.18 to 5.17 store the metric of an address, but not its protocol.
func TestKernelAddressWithOurMetricIsOurs(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	h := hostKernel().(host)
	addWithMetric := func(prefix string, metric []byte) {
		body := addressBody(link.Attrs().Index, netip.MustParsePrefix(prefix))
		body = appendAttribute(body, unix.IFA_RT_PRIORITY, metric)
		_, err := h.request(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_ACK, 0, body)
		must(t, err)
	}
	otherMetric := binary.NativeEndian.AppendUint32(nil, 100)
	addWithMetric("192.0.2.9/24", ourMetric)
	addWithMetric("198.51.100.9/24", otherMetric)
	mustApply(t)
	got := kernelPrefixes(t, link)
	if !slices.Equal(got, []string{"198.51.100.9/24"}) {
		t.Errorf("addresses %v, want only that with the other metric", got)
	}
}

// Before Linux 5.18, an IPv6 VIP gets a route with our metric, which the kernel doesn't always remove with it.
func TestKernelIPv6RouteLastsAsLongAsAVIPNeedsIt(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	addForeign(t, link, "2001:db8::1/64")
	routes := func() (all []string) {
		list, err := netlink.RouteList(link, netlink.FAMILY_V6)
		must(t, err)
		for _, r := range list {
			if r.Dst != nil && r.Dst.IP.IsGlobalUnicast() {
				all = append(all, fmt.Sprint(r.Dst, " metric ", r.Priority))
			}
		}
		return all
	}
	before := routes()
	mustApply(t, address("eth0", "2001:db8::8/64"), address("eth0", "2001:db8:1::8/64"))
	asMaster := routes()

	mustApply(t, address("eth0", "2001:db8::9/64"), address("eth0", "2001:db8:1::9/64"))
	if diff := cmp.Diff(asMaster, routes()); diff != "" {
		t.Errorf("routes with other VIPs in the same networks (-before +after):\n%s", diff)
	}
	mustApply(t)
	if diff := cmp.Diff(before, routes()); diff != "" {
		t.Errorf("routes without a VIP (-before +after):\n%s", diff)
	}
}

// The kernel reports every change of an address. After the second reconcile it must report only
// the address that the test then adds.
func TestKernelSecondReconcileChangesNothing(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	addForeign(t, link, "192.0.2.7/24")
	desired := []Address{address("eth0", "192.0.2.9/24"), address("eth0", "192.0.2.7/24"), address("lo", "192.0.2.10/32")}
	mustApply(t, desired...)
	t.Cleanup(func() { apply(t) })

	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_IPV4_IFADDR)
	must(t, err)
	defer socket.Close()
	mustApply(t, desired...)
	addForeign(t, link, "203.0.113.99/32")
	msgs, _, err := socket.Receive()
	must(t, err)
	h, ok := decodeAddress(msgs[0].Data)
	if !ok || h.Prefix.String() != "203.0.113.99/32" || h.Ours {
		t.Errorf("first change after the second apply: %v, want the marker 203.0.113.99/32", h.PresentAddress)
	}
}

func TestKernelKeepsForeignSecondaryAddress(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	vip := address("eth0", "192.0.2.9/24")
	mustApply(t, vip)
	addForeign(t, link, "192.0.2.1/24")
	sysctl := "net/ipv4/conf/eth0/promote_secondaries"
	must(t, WriteSysctl(sysctl, "0"))
	must(t, WriteSysctl("net/ipv4/conf/all/promote_secondaries", "0"))
	foreign := kernelAddresses(t, link)["192.0.2.1/24"]
	if foreign.Flags&unix.IFA_F_SECONDARY == 0 {
		t.Fatal("the foreign address is not secondary, so the test shows nothing")
	}
	mustApply(t)
	got := kernelPrefixes(t, link)
	if !slices.Equal(got, []string{"192.0.2.1/24"}) {
		t.Errorf("addresses %v, want only 192.0.2.1/24", got)
	}
	if value, err := ReadSysctl(sysctl); err != nil || value != "0" {
		t.Errorf("%s = %q, %v, want the earlier 0", sysctl, value, err)
	}
}

func TestKernelAddressOnLoopbackIsHostScoped(t *testing.T) {
	testenv.Root(t)
	mustApply(t, address("lo", "192.0.2.9/32"))
	t.Cleanup(func() { apply(t) })
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	got := kernelAddresses(t, lo)["192.0.2.9/32"]
	if got.Scope != unix.RT_SCOPE_HOST {
		t.Errorf("scope %d, want %d", got.Scope, unix.RT_SCOPE_HOST)
	}
	if got.Broadcast != nil {
		t.Errorf("broadcast %v, want none", got.Broadcast)
	}
	if got.Protocol != Protocol {
		t.Errorf("protocol %#x, want %#x", got.Protocol, Protocol)
	}
}

func TestKernelIPv6AddressIsUsableAtOnce(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	must(t, WriteSysctl("net/ipv6/conf/eth0/disable_ipv6", "0"))
	vip := address("eth0", "2001:db8::9/64")
	mustApply(t, vip)
	got := kernelAddresses(t, link)["2001:db8::9/64"]
	tentative := got.Flags&unix.IFA_F_TENTATIVE != 0
	skipsDAD := got.Flags&unix.IFA_F_NODAD != 0
	if tentative || !skipsDAD || got.Protocol != Protocol {
		t.Errorf("flags %#x, protocol %#x, want nodad, not tentative, %#x", got.Flags, got.Protocol, Protocol)
	}
	// The kernel lists an address before it accepts packets for it. On a very busy machine, add
	// waits only for usableTimeout.
	vips := []Address{vip}
	for i := range 100 {
		last := address("eth0", fmt.Sprintf("2001:db8::1:%x/64", i))
		vips = append(vips, last)
		begun := time.Now()
		mustApply(t, vips...)
		usable := isLocal(last.Prefix.Addr())
		timedOut := time.Since(begun) >= usableTimeout
		if !usable && !timedOut {
			t.Fatalf("the interface has %s, but the host does not accept packets for it", last)
		}
	}
	mustApply(t, vip)
	other := address("eth0", "2001:db8::9/128")
	err := apply(t, vip, other).Err()
	if err == nil || !strings.Contains(err.Error(), "the interface has it with a different prefix length") {
		t.Errorf("error %v, want the prefix length named", err)
	}
	must(t, WriteSysctl("net/ipv6/conf/eth0/disable_ipv6", "1"))
	err = apply(t, vip).Err()
	const disabled = "IPv6 is disabled on the interface (net/ipv6/conf/eth0/disable_ipv6)"
	if err == nil || !strings.Contains(err.Error(), disabled) {
		t.Errorf("error %v, want the sysctl named", err)
	}
}

// sourceFor returns the source address that this host would use for a destination.
func sourceFor(t *testing.T, to string) string {
	t.Helper()
	conn, err := net.Dial("udp", "["+to+"]:9")
	must(t, err)
	defer func() { _ = conn.Close() }()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// An IPv6 virtual address must be the source of a connection only if the host has no other address.
func TestKernelDoesNotUseIPv6VIPAsSource(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	mustApply(t, address("eth0", "2001:db8::9/64"))
	got := kernelAddresses(t, link)["2001:db8::9/64"]
	deprecated := got.Flags&unix.IFA_F_DEPRECATED != 0
	permanent := got.Flags&unix.IFA_F_PERMANENT != 0
	if !deprecated || !permanent {
		t.Errorf("flags %#x, want deprecated and permanent", got.Flags)
	}
	if source := sourceFor(t, "2001:db8::77"); source != "2001:db8::9" {
		t.Errorf("source %s, want the only address that there is", source)
	}
	own := &netlink.Addr{IPNet: ipNet("2001:db8::1/64"), Flags: unix.IFA_F_NODAD}
	must(t, netlink.AddrAdd(link, own))
	if source := sourceFor(t, "2001:db8::77"); source != "2001:db8::1" {
		t.Errorf("source %s, want the host's own 2001:db8::1", source)
	}
}

func TestKernelMissingInterfaceAffectsOnlyItsAddress(t *testing.T) {
	newVeth(t, "eth0", "eth0p")
	vip := address("eth0", "192.0.2.9/32")
	result := apply(t, address("eth7", "192.0.2.8/32"), vip)
	oneMissing := len(result.Failed) == 1 && errors.Is(result.Failed[0], ErrNoInterface)
	if !oneMissing || !slices.Equal(result.Added, []Address{vip}) {
		t.Errorf("failed %v, added %v, want ErrNoInterface for eth7, %v", result.Failed, result.Added, vip)
	}
}

func TestKernelReportsMissingPrivilege(t *testing.T) {
	newVeth(t, "eth0", "eth0p")
	var result AddressResult
	var err error
	withoutNetAdmin(t, func() {
		result, err = NewAddresses().Reconcile(t.Context(), []Address{address("eth0", "192.0.2.9/32")})
	})
	must(t, err)
	err = result.Err()
	denied := errors.Is(err, errPrivilege) && errors.Is(err, fs.ErrPermission)
	if !denied || !strings.Contains(err.Error(), "CAP_NET_ADMIN") {
		t.Errorf("error %v, want a lack of permission that names CAP_NET_ADMIN", err)
	}
}

// withoutNetAdmin runs fn without CAP_NET_ADMIN.
func withoutNetAdmin(t *testing.T, fn func()) {
	t.Helper()
	var err error
	osthread.Do(func() {
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var data [2]unix.CapUserData
		err = unix.Capget(&header, &data[0])
		if err != nil {
			return
		}
		data[0].Effective &^= 1 << unix.CAP_NET_ADMIN
		err = unix.Capset(&header, &data[0])
		if err == nil {
			fn()
		}
	})
	must(t, err)
}
