package arp

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Lengths and offsets in an Ethernet frame.
const (
	ethernetHeaderLen = 14
	frameSenderAt     = 28 // the sender's IPv4 address in an ARP frame
	arpFrameLen       = 42 // without padding
)

// lan is a bridge br0 in the test's namespace, to which hosts are connected.
type lan struct {
	bridge *net.Interface
	hosts  int
}

// host is a namespace with one interface, eth0.
type host struct {
	ns  *testenv.Netns
	mac net.HardwareAddr
}

func newLAN(t *testing.T) *lan {
	t.Helper()
	testenv.Root(t)
	link := &netlink.Bridge{Name: "br0"}
	must(t, netlink.LinkAdd(link))
	t.Cleanup(func() { _ = netlink.LinkDel(link) })
	must(t, netlink.LinkSetUp(link))
	return &lan{}
}

// addHost connects a host with these addresses.
func (l *lan) addHost(t *testing.T, addrs ...string) host {
	t.Helper()
	l.hosts++
	port := fmt.Sprintf("port%d", l.hosts)
	bridge, err := netlink.LinkByName("br0")
	must(t, err)
	h := host{ns: testenv.NewNetns(t)}
	pair := &netlink.Veth{
		LinkAttrs:     netlink.LinkAttrs{Name: port, MasterIndex: bridge.Attrs().Index},
		PeerName:      "eth0",
		PeerNamespace: netlink.NsFd(h.ns.Fd()),
	}
	must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	must(t, netlink.LinkSetUp(pair))
	h.ns.Do(t, func() {
		must(t, testenv.SetUp("eth0", addrs...))
		eth0, err := netlink.LinkByName("eth0")
		must(t, err)
		h.mac = eth0.Attrs().HardwareAddr
	})
	// The bridge takes its MAC from its ports, and forwards once they have carrier.
	for _, name := range []string{port, "br0"} {
		testenv.Await(t, name+" running", func() bool { return testenv.Running(name) })
	}
	l.bridge, err = net.InterfaceByName("br0")
	must(t, err)
	return h
}

// sniff returns a socket that sees all ARP frames that the interface receives.
func sniff(t *testing.T, ifname string) *packet.Conn {
	t.Helper()
	ifi, err := net.InterfaceByName(ifname)
	must(t, err)
	conn, err := packet.Listen(ifi, packet.Raw, etherTypeARP, nil)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// readFrames returns the received frames without their padding, until none arrives for a while.
func readFrames(t *testing.T, conn *packet.Conn, quiet time.Duration) [][]byte {
	t.Helper()
	var all [][]byte
	for {
		must(t, conn.SetReadDeadline(time.Now().Add(quiet)))
		buf := make([]byte, 256)
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			return all
		}
		unpaddedLen := min(n, arpFrameLen)
		all = append(all, buf[:unpaddedLen])
	}
}

var must = testenv.Must

func compareMACs(a, b net.HardwareAddr) int { return bytes.Compare(a, b) }

// awaitOwners probes for an address until this many stations have answered, because a busy
// machine may miss some answers.
func awaitOwners(t *testing.T, address netip.Addr, want int) (answers []Answer) {
	t.Helper()
	testenv.Await(t, fmt.Sprintf("%d answers for %v", want, address), func() bool {
		var err error
		answers, err = Probe(t.Context(), "br0", address, 300*ms)
		must(t, err)
		return len(answers) == want
	})
	return answers
}

// announce runs an announcer in a host until it has sent this many frames.
func (h host) announce(t *testing.T, target Target, s Schedule, frames uint64) {
	t.Helper()
	a := NewAnnouncer(Open, discardLog())
	a.Set(map[Target]Schedule{target: s})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go h.ns.Do(t, func() { ended <- a.Run(ctx) })
	testenv.Await(t, fmt.Sprintf("%d frames", frames), func() bool {
		status, err := a.Status(ctx)
		must(t, err)
		return len(status) == 1 && status[0].Frames >= frames
	})
	cancel()
	must(t, <-ended)
}

func discardLog() *slog.Logger { return slog.New(slog.DiscardHandler) }
