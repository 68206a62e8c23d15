package arp

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// frameMessageAt is the offset of a neighbour discovery message in an Ethernet frame.
const frameMessageAt = ethernetHeaderLen + rawip.Header6

// hold adds IPv6 addresses to a host's eth0, without duplicate address detection.
func (h host) hold(t *testing.T, addrs ...netip.Addr) {
	t.Helper()
	h.ns.Do(t, func() {
		eth0, err := netlink.LinkByName("eth0")
		must(t, err)
		for _, a := range addrs {
			must(t, netlink.AddrAdd(eth0, &netlink.Addr{
				IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(64, 128)},
				Flags: unix.IFA_F_NODAD,
			}))
		}
	})
	h.ns.Settle(t)
}

// readDiscovery returns the messages about vip6, until none arrives for a while.
func readDiscovery(t *testing.T, conn *packet.Conn, quiet time.Duration) [][]byte {
	t.Helper()
	var all [][]byte
	for {
		must(t, conn.SetReadDeadline(time.Now().Add(quiet)))
		buf := make([]byte, 256)
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			return all
		}
		frame := buf[:n]
		if n < frameMessageAt+messageLen6 {
			continue
		}
		message := frame[frameMessageAt:]
		if bytes.Equal(message[targetAt:messageLen6], vip6.AsSlice()) {
			all = append(all, frame)
		}
	}
}

func sniff6(t *testing.T, ifname string) *packet.Conn {
	t.Helper()
	ifi, err := net.InterfaceByName(ifname)
	must(t, err)
	conn, err := packet.Listen(ifi, packet.Raw, etherTypeIPv6, nil)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// enableForwarding turns forwarding on for an interface of this thread's namespace.
func enableForwarding(t *testing.T, ifname string) {
	t.Helper()
	must(t, os.WriteFile("/proc/sys/net/ipv6/conf/"+ifname+"/forwarding", []byte("1"), 0o644))
}

// The sending interface has only the link-local address from the kernel, and not the
// announced one.
func TestAdvertisementsOnTheWire(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t)
	listener := sniff6(t, "br0")
	h.ns.Do(t, func() { enableForwarding(t, "eth0") })
	fourRounds := Schedule{Burst: 2, Spacing: 20 * ms, Again: 200 * ms}
	const frameCount = 4
	h.announce(t, Target{Interface: "eth0", Address: vip6}, fourRounds, frameCount)
	body, _, err := advertisement(h.mac, vip6, asRouter)
	must(t, err)
	allNodesMAC := []byte{0x33, 0x33, 0, 0, 0, 1}
	etherType := []byte{0x86, 0xdd}
	frame := slices.Concat(allNodesMAC, []byte(h.mac), etherType, body)
	want := [][]byte{frame, frame, frame, frame}
	got := readDiscovery(t, listener, 100*ms)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("frames (-want +got):\n%s", diff)
	}
}

// The router flag follows the interface's forwarding setting.
func TestRouterFlagFollowsForwarding(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t)
	listener := sniff6(t, "br0")
	var port Port
	h.ns.Do(t, func() {
		var err error
		port, err = Open("eth0")
		must(t, err)
		must(t, port.Announce(AdvertisementForm, vip6))
		if !port.Current() {
			t.Error("the port is out of date although nothing has changed")
		}
		enableForwarding(t, "eth0")
		if port.Current() {
			t.Error("the port does not notice that the interface forwards now")
		}
		must(t, port.Close())
		port, err = Open("eth0")
		must(t, err)
		must(t, port.Announce(AdvertisementForm, vip6))
		must(t, port.Close())
	})
	var got []byte
	for _, frame := range readDiscovery(t, listener, 100*ms) {
		got = append(got, frame[frameMessageAt+flagsAt])
	}
	want := []byte{flagOverride, flagOverride | flagRouter}
	if !bytes.Equal(got, want) {
		t.Errorf("flags %x, want %x", got, want)
	}
}

// The override flag makes a neighbour replace its entry, and it sees the router flag.
func TestNeighboursFollowAnAdvertisement(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t)
	h.hold(t, netip.MustParseAddr("2001:db8::1"))
	entry := func() (found netlink.Neigh) {
		h.ns.Do(t, func() {
			eth0, err := netlink.LinkByName("eth0")
			must(t, err)
			list := testenv.List(t, func() ([]netlink.Neigh, error) {
				return netlink.NeighList(eth0.Attrs().Index, netlink.FAMILY_V6)
			})
			for _, n := range list {
				if n.IP.Equal(vip6.AsSlice()) {
					found = n
				}
			}
		})
		return found
	}
	h.ns.Do(t, func() {
		eth0, err := netlink.LinkByName("eth0")
		must(t, err)
		must(t, netlink.NeighSet(&netlink.Neigh{
			LinkIndex:    eth0.Attrs().Index,
			IP:           vip6.AsSlice(),
			State:        netlink.NUD_STALE,
			HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 0x66},
		}))
	})
	enableForwarding(t, "br0")
	a := startAnnouncer(t)
	announced := Target{Interface: "br0", Address: vip6}
	a.Set(map[Target]Schedule{announced: {Burst: 3, Spacing: 100 * ms}})
	testenv.Await(t, "the neighbour's entry", func() bool {
		n := entry()
		isRouter := n.Flags&unix.NTF_ROUTER != 0
		return bytes.Equal(n.HardwareAddr, l.bridge.HardwareAddr) && isRouter
	})
}

func TestProbeFindsEveryOwnerOfAnIPv6Address(t *testing.T) {
	l := newLAN(t)
	one := l.addHost(t)
	two := l.addHost(t)
	bystander := l.addHost(t)
	one.hold(t, vip6, netip.MustParseAddr("2001:db8::1"))
	two.hold(t, vip6, local6)
	onClient := func(do func(eth0 netlink.Link)) {
		bystander.ns.Do(t, func() {
			eth0, err := netlink.LinkByName("eth0")
			must(t, err)
			do(eth0)
		})
	}
	used := net.HardwareAddr{2, 0, 0, 0, 0, 0x66} // the client's entry for vip6; no station has this MAC address
	onClient(func(eth0 netlink.Link) {
		must(t, netlink.NeighSet(&netlink.Neigh{
			LinkIndex:    eth0.Attrs().Index,
			IP:           vip6.AsSlice(),
			State:        netlink.NUD_STALE,
			HardwareAddr: used,
		}))
	})
	tests := []struct {
		addr netip.Addr
		want []net.HardwareAddr
	}{
		{netip.MustParseAddr("2001:db8::77"), nil},
		{local6, []net.HardwareAddr{two.mac}},
		{vip6, []net.HardwareAddr{one.mac, two.mac}},
	}
	for _, test := range tests {
		var got []net.HardwareAddr
		for _, a := range awaitOwners(t, test.addr, len(test.want)) {
			got = append(got, a.MAC)
			if a.After <= 0 || a.After > 300*ms {
				t.Errorf("answer of %v after %v", a.MAC, a.After)
			}
		}
		slices.SortFunc(got, compareMACs)
		slices.SortFunc(test.want, compareMACs)
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("owners of %v (-want +got):\n%s", test.addr, diff)
		}
	}
	onClient(func(eth0 netlink.Link) {
		list := testenv.List(t, func() ([]netlink.Neigh, error) {
			return netlink.NeighList(eth0.Attrs().Index, netlink.FAMILY_V6)
		})
		for _, n := range list {
			moved := !bytes.Equal(n.HardwareAddr, used)
			if n.IP.Equal(vip6.AsSlice()) && moved {
				t.Errorf("the probes moved a client of %v from %v to %v", vip6, used, n.HardwareAddr)
			}
		}
	})
	for _, h := range []host{one, two} {
		h.ns.Do(t, func() {
			eth0, err := netlink.LinkByName("eth0")
			must(t, err)
			addresses := testenv.List(t, func() ([]netlink.Addr, error) {
				return netlink.AddrList(eth0, netlink.FAMILY_V6)
			})
			for _, a := range addresses {
				if a.Flags&unix.IFA_F_DADFAILED != 0 {
					t.Errorf("a probe made %v a duplicate", a.IP)
				}
			}
		})
	}
}

// Malformed packets, and those about another address, are not answers.
func TestProbeIgnoresForgedAdvertisements(t *testing.T) {
	l := newLAN(t)
	hostile := l.addHost(t)
	other, to, err := advertisement(hostile.mac, netip.MustParseAddr("2001:db8::8"), asRouter)
	must(t, err)
	wrongSum, _, err := advertisement(hostile.mac, vip6, asRouter)
	must(t, err)
	wrongSum[messageAt+checksumAt]++
	far, _, err := advertisement(hostile.mac, vip6, asRouter)
	must(t, err)
	far[hopLimitAt] = 64
	var sender *packetPort
	hostile.ns.Do(t, func() {
		port, err := Open("eth0")
		must(t, err)
		t.Cleanup(func() { _ = port.Close() })
		sender = port.(*packetPort)
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, data := range [][]byte{other, wrongSum, far} {
			for range 20 {
				if err := send(sender.socket.conn, destination(sender.ifi, etherTypeIPv6, to), data); err != nil {
					t.Error(err)
				}
			}
		}
	}()
	answers, err := Probe(t.Context(), "br0", vip6, 300*ms)
	<-done
	if err != nil || len(answers) != 0 {
		t.Errorf("answers %v, %v, want none", answers, err)
	}
}

// IPv4 addresses are announced even if the interface has no IPv6.
func TestPortOpensWithoutIPv6(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t, "192.0.2.9/24")
	h.ns.Do(t, func() {
		must(t, os.WriteFile("/proc/sys/net/ipv6/conf/eth0/disable_ipv6", []byte("1"), 0))
		port, err := Open("eth0")
		must(t, err)
		must(t, port.Announce(RequestForm, netip.MustParseAddr("192.0.2.9")))
		must(t, port.Close())
	})
}

func TestAskByIPv6FromAnAddress(t *testing.T) {
	l := newLAN(t)
	owner := l.addHost(t)
	owner.hold(t, vip6)
	link, err := netlink.LinkByName("br0")
	must(t, err)
	own := netip.MustParseAddr("2001:db8::5")
	must(t, netlink.AddrAdd(link, &netlink.Addr{
		IPNet: &net.IPNet{IP: own.AsSlice(), Mask: net.CIDRMask(64, 128)},
		Flags: unix.IFA_F_NODAD,
	}))
	question := Question{Interface: "br0", Address: vip6, Wait: 200 * ms, Count: 1, From: own}
	var answers []Answer
	testenv.Await(t, "an answer for "+vip6.String(), func() bool {
		answers, err = Ask(t.Context(), question)
		return err != nil || len(answers) > 0
	})
	must(t, err)
	if len(answers) != 1 || !bytes.Equal(answers[0].MAC, owner.mac) {
		t.Errorf("answers %v, want that of the owner", answers)
	}
}
