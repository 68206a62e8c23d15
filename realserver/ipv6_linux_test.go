package realserver

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	server6 = netip.MustParseAddr("2001:db8::11")
	asker6  = netip.MustParseAddr("2001:db8::2")
	vip6    = netip.MustParseAddr("2001:db8::100")
)

// segment6 is segment with IPv6 on it.
func segment6(t *testing.T) *testenv.Netns {
	t.Helper()
	far := segment(t)
	hold := func(addr netip.Addr) {
		if err := netif.WriteSysctl("net/ipv6/conf/eth0/disable_ipv6", "0"); err != nil {
			t.Fatal(err)
		}
		link, err := netlink.LinkByName("eth0")
		if err == nil {
			err = netlink.AddrAdd(link, &netlink.Addr{
				IPNet: &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(64, 128)},
				Flags: unix.IFA_F_NODAD,
			})
		}
		if err != nil {
			t.Error(err)
		}
	}
	if err := netif.WriteSysctl("net/ipv6/conf/lo/disable_ipv6", "0"); err != nil {
		t.Fatal(err)
	}
	hold(server6)
	far.Do(t, func() { hold(asker6) })
	return far
}

// countAnswers returns how many stations answer a solicitation from far.
func countAnswers(t *testing.T, far *testenv.Netns, addr netip.Addr) (n int) {
	t.Helper()
	far.Do(t, func() {
		all, err := arp.Probe(t.Context(), "eth0", addr, 200*time.Millisecond)
		if err != nil {
			t.Error(err)
		}
		n = len(all)
	})
	return n
}

// DR over IPv6 needs no sysctls to hide the VIP.
func TestKernelDROverIPv6HidesVIPAndServes(t *testing.T) {
	testenv.HostOnly(t)
	testenv.Root(t)
	far := segment6(t)
	r, state := runnerOnHost(t, service("web", "dr", "[2001:db8::100]:80", server6.String()))
	if len(state.Sysctls) != 0 {
		t.Errorf("sysctls %v, want none", state.Sysctls)
	}
	before := addresses(t)
	for range 2 {
		if err := r.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		expectAllOK(t, r, state)
		testenv.Await(t, "an answer for the host's own address", func() bool {
			return countAnswers(t, far, server6) == 1
		})
		if n := countAnswers(t, far, vip6); n != 0 {
			t.Errorf("%d answers for the VIP, want none", n)
		}
		expectServed6(t, far)
		if n := countAnswers(t, far, vip6); n != 0 {
			t.Errorf("%d answers for the VIP after a reply from it, want none", n)
		}
		if err := r.Remove(t.Context()); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
			t.Errorf("addresses after remove (-before +after):\n%s", d)
		}
	}
}

// expectServed6 sends a datagram for the VIP to the MAC of the real server, like a director, and
// expects a reply from the VIP.
func expectServed6(t *testing.T, far *testenv.Netns) {
	t.Helper()
	service, err := net.ListenUDP("udp6", udpAddr(vip6, 80))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = service.Close() }()
	eth0, err := net.InterfaceByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	var client *net.UDPConn
	far.Do(t, func() {
		var link netlink.Link
		if link, err = netlink.LinkByName("eth0"); err != nil {
			return
		}
		entry := &netlink.Neigh{
			LinkIndex:    link.Attrs().Index,
			IP:           vip6.AsSlice(),
			State:        netlink.NUD_PERMANENT,
			HardwareAddr: eth0.HardwareAddr,
		}
		err = netlink.NeighSet(entry)
		if err == nil {
			client, err = net.DialUDP("udp6", nil, udpAddr(vip6, 80))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	deadline := time.Now().Add(testenv.Patience)
	buffer := make([]byte, 16)
	if err := service.SetDeadline(deadline); err != nil {
		t.Fatal(err)
	}
	if err := client.SetDeadline(deadline); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Write([]byte("request")); err != nil {
		t.Fatal(err)
	}
	_, from, err := service.ReadFromUDPAddrPort(buffer)
	if err != nil || from.Addr() != asker6 {
		t.Fatalf("request from %v, %v; want one from %v", from, err, asker6)
	}
	if _, err := service.WriteToUDPAddrPort([]byte("reply"), from); err != nil {
		t.Fatal(err)
	}
	// The client is connected, so it accepts replies only from the VIP.
	if n, err := client.Read(buffer); err != nil || string(buffer[:n]) != "reply" {
		t.Errorf("reply %q, %v", buffer[:n], err)
	}
}
