package arp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startAnnouncer runs an announcer with real ports until the test ends.
func startAnnouncer(t *testing.T) *Announcer {
	t.Helper()
	ignore := goleak.IgnoreCurrent()
	a := NewAnnouncer(Open, discardLog())
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		must(t, <-ended)
		goleak.VerifyNone(t, ignore)
	})
	return a
}

// The operations of ARP (RFC 826).
const (
	opRequest = 1
	opReply   = 2
)

// zeroMAC is the target hardware address of a request.
var zeroMAC = net.HardwareAddr{0, 0, 0, 0, 0, 0}

// arpFrame is the expected form of an announcement on the wire.
func arpFrame(op byte, mac net.HardwareAddr, target net.HardwareAddr, addr [4]byte) []byte {
	var b []byte
	b = append(b, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff)
	b = append(b, mac...)
	b = append(b, 0x08, 0x06) // EtherType: ARP
	b = append(b, 0, 1, 8, 0) // types of the addresses: Ethernet and IPv4
	b = append(b, 6, 4)       // their lengths
	b = append(b, 0, op)
	b = append(b, mac...)
	b = append(b, addr[:]...)
	b = append(b, target...)
	return append(b, addr[:]...)
}

// RFC 9568, 6.4.2: "For each IPv4 address associated with the Virtual Router, broadcast a
// gratuitous ARP message". The sending interface has no IPv4 address at all.
func TestFramesOnTheWire(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t)
	listener := sniff(t, "br0")
	fourRounds := Schedule{Burst: 2, Spacing: 20 * ms, Again: 200 * ms}
	const frameCount = 8
	h.announce(t, on("eth0", "192.0.2.9"), fourRounds, frameCount)
	addr := [4]byte{192, 0, 2, 9}
	var want [][]byte
	for range 4 {
		request := arpFrame(opRequest, h.mac, zeroMAC, addr)
		reply := arpFrame(opReply, h.mac, h.mac, addr)
		want = append(want, request, reply)
	}
	if diff := cmp.Diff(want, readFrames(t, listener, 100*ms)); diff != "" {
		t.Errorf("frames (-want +got):\n%s", diff)
	}
}

func TestNeighboursFollowAnAnnouncement(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t, "192.0.2.1/24")
	h.ns.Do(t, func() {
		eth0, err := netlink.LinkByName("eth0")
		must(t, err)
		must(t, netlink.NeighSet(&netlink.Neigh{
			LinkIndex:    eth0.Attrs().Index,
			IP:           net.IPv4(192, 0, 2, 9),
			State:        netlink.NUD_STALE,
			HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 0x66},
		}))
	})
	a := startAnnouncer(t)
	// The kernel ignores changes within its locktime of 1 s.
	a.Set(map[Target]Schedule{on("br0", "192.0.2.9"): {Burst: 3, Spacing: 1100 * ms}})
	testenv.Await(t, "the neighbour's entry", func() bool {
		table := neighbours(t, h)
		return bytes.Equal(table["192.0.2.9"], l.bridge.HardwareAddr)
	})
}

// neighbours returns the neighbour table of a host's eth0.
func neighbours(t *testing.T, h host) map[string]net.HardwareAddr {
	t.Helper()
	table := map[string]net.HardwareAddr{}
	h.ns.Do(t, func() {
		eth0, err := netlink.LinkByName("eth0")
		must(t, err)
		list := testenv.List(t, func() ([]netlink.Neigh, error) {
			return netlink.NeighList(eth0.Attrs().Index, netlink.FAMILY_V4)
		})
		for _, n := range list {
			table[n.IP.String()] = n.HardwareAddr
		}
	})
	return table
}

func TestAnnouncerSurvivesItsInterface(t *testing.T) {
	l := newLAN(t)
	l.addHost(t)
	a := startAnnouncer(t)
	lost := on("eth7", "192.0.2.9")
	other := on("br0", "192.0.2.8")
	a.Set(map[Target]Schedule{
		lost:  {Burst: 1, Refresh: 50 * ms},
		other: {Burst: 1, Refresh: 50 * ms},
	})
	statusOf := func(target Target) TargetStatus {
		list, err := a.Status(t.Context())
		must(t, err)
		targets := map[Target]TargetStatus{}
		for _, s := range list {
			targets[s.Target] = s
		}
		return targets[target]
	}
	testenv.Await(t, "the problem of a missing interface", func() bool {
		return strings.Contains(statusOf(lost).Problem, "no such network interface")
	})
	for life := range 2 {
		address := net.HardwareAddr{2, 0, 0, 0, 7, byte(life)}
		pair := &netlink.Veth{Name: "eth7", HardwareAddr: address, PeerName: "eth7p"}
		must(t, netlink.LinkAdd(pair))
		peer, err := netlink.LinkByName("eth7p")
		must(t, err)
		must(t, netlink.LinkSetUp(peer))
		listener := sniff(t, "eth7p")
		must(t, netlink.LinkSetUp(pair))
		want := arpFrame(opRequest, address, zeroMAC, [4]byte{192, 0, 2, 9})
		testenv.Await(t, fmt.Sprintf("announcements from %v", address), func() bool {
			all := readFrames(t, listener, 20*ms)
			return len(all) > 0 && bytes.Equal(all[0], want)
		})
		must(t, netlink.LinkDel(pair))
		testenv.Await(t, "the problem of a vanished interface", func() bool {
			return statusOf(lost).Problem != ""
		})
	}
	before := statusOf(other)
	testenv.Await(t, "announcements on the other interface", func() bool {
		return statusOf(other).Frames > before.Frames
	})
	if before.Problem != "" {
		t.Errorf("problem of the other interface: %s", before.Problem)
	}
}

func TestAnnouncerNoticesANewHardwareAddress(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t)
	a := startAnnouncer(t)
	a.Set(map[Target]Schedule{on("br0", "192.0.2.9"): {Burst: 1, Refresh: 50 * ms}})
	testenv.Await(t, "the first round", func() bool {
		status, err := a.Status(t.Context())
		return err == nil && len(status) == 1 && status[0].Frames > 0
	})
	var listener interface {
		ReadFrom([]byte) (int, net.Addr, error)
	}
	h.ns.Do(t, func() { listener = sniff(t, "eth0") })
	address := net.HardwareAddr{2, 0, 0, 0, 9, 9}
	bridge, err := netlink.LinkByName("br0")
	must(t, err)
	must(t, netlink.LinkSetHardwareAddr(bridge, address))
	want := arpFrame(opReply, address, address, [4]byte{192, 0, 2, 9})
	testenv.Await(t, "announcements with the new address", func() bool {
		buf := make([]byte, 256)
		n, _, err := listener.ReadFrom(buf)
		must(t, err)
		return bytes.HasPrefix(buf[:n], want)
	})
}

func TestInterfacesWithoutARPAreRefused(t *testing.T) {
	testenv.Root(t)
	if _, err := Open("lo"); !errors.Is(err, ErrNoARP) {
		t.Errorf("opening lo: %v, want ErrNoARP", err)
	}
	_, err := Open("eth9")
	if err == nil || !strings.Contains(err.Error(), "opening an ARP socket on eth9: ") {
		t.Errorf("opening eth9: %v, want the interface named", err)
	}
}

func TestPortOfARenamedInterfaceIsNotCurrent(t *testing.T) {
	testenv.Root(t)
	address := net.HardwareAddr{2, 0, 0, 0, 7, 7}
	newPair := func() netlink.Link {
		pair := &netlink.Veth{Name: "eth7", HardwareAddr: address, PeerName: "eth7p"}
		must(t, netlink.LinkAdd(pair))
		t.Cleanup(func() { _ = netlink.LinkDel(pair) })
		return pair
	}
	first := newPair()
	port, err := Open("eth7")
	must(t, err)
	defer func() { _ = port.Close() }()
	if !port.Current() {
		t.Error("a port just opened is not current")
	}
	peer, err := netlink.LinkByName("eth7p")
	must(t, err)
	must(t, netlink.LinkSetName(first, "old7"))
	must(t, netlink.LinkSetName(peer, "old7p"))
	newPair() // of the same name and hardware address
	if port.Current() {
		t.Error("the port is current though its interface has another name now")
	}
}

// A packet socket reports later that its interface was down. That must not suppress the
// first announcement of the next takeover.
func TestTheFirstAnnouncementAfterTheInterfaceWasDownIsSent(t *testing.T) {
	l := newLAN(t)
	h := l.addHost(t)
	for _, addr := range []string{"192.0.2.9", "2001:db8::9"} {
		h.ns.Do(t, func() {
			port, err := Open("eth0")
			must(t, err)
			defer func() { _ = port.Close() }()
			eth0, err := netlink.LinkByName("eth0")
			must(t, err)
			must(t, netlink.LinkSetDown(eth0))
			must(t, netlink.LinkSetUp(eth0))
			target := netip.MustParseAddr(addr)
			const movingMAC = false
			forms := formsOf(target, movingMAC)
			if err := port.Announce(forms[0], target); err != nil {
				t.Errorf("announcing %s: %v", addr, err)
			}
			must(t, netlink.LinkSetDown(eth0))
			if err := port.Announce(forms[0], target); !errors.Is(err, unix.ENETDOWN) {
				t.Errorf("announcing %s while the interface is down: %v, want ENETDOWN", addr, err)
			}
			must(t, netlink.LinkSetUp(eth0))
		})
	}
}

// An interface that sends nothing must not delay the announcements on the others for long.
func TestFullQueueEndsTheAttempt(t *testing.T) {
	h := newLAN(t).addHost(t)
	h.ns.Do(t, func() {
		blocked := blockQueue(t, "eth0")
		port, err := Open("eth0")
		must(t, err)
		defer func() { _ = port.Close() }()
		target := netip.MustParseAddr("192.0.2.9")
		for range 10_000 {
			if err = port.Announce(RequestForm, target); err != nil {
				break
			}
		}
		if !errors.Is(err, errQueueFull) {
			t.Errorf("with a queue that does not move: %v, want %v", err, errQueueFull)
		}
		must(t, netlink.QdiscDel(blocked))
		if err := port.Announce(RequestForm, target); err != nil {
			t.Errorf("with an empty queue: %v", err)
		}
	})
}

// blockQueue makes the frames that are sent on an interface pile up.
func blockQueue(t *testing.T, ifname string) netlink.Qdisc {
	link, err := netlink.LinkByName(ifname)
	must(t, err)
	blocked := &netlink.Tbf{ // two frames per second, after a burst of a few
		QdiscAttrs: netlink.QdiscAttrs{
			LinkIndex: link.Attrs().Index,
			Parent:    netlink.HANDLE_ROOT,
			Handle:    netlink.MakeHandle(1, 0),
		},
		Rate:   100,
		Buffer: 1 << 25,
		Limit:  1 << 30,
	}
	err = netlink.QdiscAdd(blocked)
	if errors.Is(err, unix.ENOENT) {
		testenv.Lacks(t, "tbf", unix.EOPNOTSUPP)
	}
	must(t, err)
	return blocked
}
