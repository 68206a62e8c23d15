package realserver

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	serverAddr = netip.MustParseAddr("192.0.2.11")
	askerAddr  = netip.MustParseAddr("192.0.2.2")
	vip        = netip.MustParseAddr("192.0.2.100")
)

// segment connects this namespace, by eth0 with serverAddr, to a namespace with
// an asker. It returns the asker's namespace.
func segment(t *testing.T) *testenv.Netns {
	t.Helper()
	far := testenv.NewNetns(t)
	// The kernel would add link-local addresses at an unpredictable time.
	err := netif.WriteSysctl("net/ipv6/conf/default/disable_ipv6", "1")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	pair := &netlink.Veth{
		LinkAttrs:     netlink.LinkAttrs{Name: "eth0"},
		PeerName:      "eth0",
		PeerNamespace: netlink.NsFd(far.Fd()),
	}
	if err := netlink.LinkAdd(pair); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	setUp := func(addr netip.Addr) {
		prefix := addr.String() + "/24"
		testenv.Must(t, testenv.SetUp("eth0", prefix))
	}
	setUp(serverAddr)
	far.Do(t, func() { setUp(askerAddr) })
	return far
}

// arpFrame has the operation and addresses of a received ARP packet.
type arpFrame struct {
	reply          bool
	sender, target netip.Addr
}

// asker continuously sends ARP requests for some addresses and records the ARP packets that it
// receives.
type asker struct {
	t     *testing.T
	vip   netip.Addr
	own   netip.Addr // of the real server, which answers for it
	conn  *packet.Conn
	mac   net.HardwareAddr
	frame func(from net.HardwareAddr, about netip.Addr) (to net.HardwareAddr, frame []byte)
	parse func(frame []byte) (arpFrame, bool)
	wait  sync.WaitGroup
	mu    sync.Mutex
	heard map[arpFrame]int // guarded by mu
	asked int              // guarded by mu
	news  chan struct{}    // signals a received packet or a sent request
}

// startARPAsker sends requests for the VIP and the real server's own address in turn until the test ends.
func startARPAsker(t *testing.T, far *testenv.Netns, vip, own netip.Addr) *asker {
	t.Helper()
	a := &asker{vip: vip, own: own, frame: arpRequest, parse: parseARP}
	a.start(t, far, rawip.EtherARP)
	return a
}

// start opens a socket in the namespace far, and asks and listens until the test ends.
func (a *asker) start(t *testing.T, far *testenv.Netns, protocol int) {
	t.Helper()
	a.t = t
	a.heard = map[arpFrame]int{}
	a.news = make(chan struct{}, 1)
	far.Do(t, func() {
		ifi, err := net.InterfaceByName("eth0")
		if err == nil {
			a.mac = ifi.HardwareAddr
			a.conn, err = packet.Listen(ifi, packet.Raw, protocol, nil)
		}
		if err != nil {
			t.Errorf("opening the asker's socket: %v", err)
		}
	})
	if t.Failed() {
		t.FailNow()
	}
	ctx, cancel := context.WithCancel(t.Context())
	a.wait.Go(a.listen)
	a.wait.Go(func() { a.ask(ctx) })
	t.Cleanup(func() {
		cancel()
		_ = a.conn.Close()
		a.wait.Wait()
	})
}

func (a *asker) ask(ctx context.Context) {
	every := 100 * time.Microsecond
	if testenv.InGuest() {
		every *= 20 // the guest's processors are emulated, and others need them too
	}
	pace := time.NewTicker(every)
	defer pace.Stop()
	for {
		for _, addr := range []netip.Addr{a.vip, a.own} {
			to, frame := a.frame(a.mac, addr)
			_, err := a.conn.WriteTo(frame, &packet.Addr{HardwareAddr: to})
			if ctx.Err() != nil {
				return
			}
			// The interface, or its peer, may be down.
			down := errors.Is(err, syscall.ENETDOWN) || errors.Is(err, syscall.ENOBUFS)
			if err != nil && !down {
				a.t.Errorf("asking for %s: %v", addr, err)
				return
			}
		}
		a.note(func() { a.asked++ })
		<-pace.C
	}
}

func arpRequest(from net.HardwareAddr, about netip.Addr) (net.HardwareAddr, []byte) {
	broadcast := net.HardwareAddr{255, 255, 255, 255, 255, 255}
	fixed := []byte{
		0x08, 0x06, // the type of the frame: ARP
		0, 1, 8, 0, // for Ethernet and IPv4
		6, 4, // the lengths of their addresses
		0, 1, // a request
	}
	unknownMAC := make([]byte, 6)
	sender := slices.Concat(from, askerAddr.AsSlice())
	target := slices.Concat(unknownMAC, about.AsSlice())
	return broadcast, slices.Concat(broadcast, from, fixed, sender, target)
}

func parseARP(frame []byte) (arpFrame, bool) {
	const (
		operationAt    = 20
		senderAt       = 28
		targetAt       = 38
		frameLength    = 42
		operationReply = 2
	)
	if len(frame) < frameLength {
		return arpFrame{}, false
	}
	operation := binary.BigEndian.Uint16(frame[operationAt:])
	sender := netip.AddrFrom4([4]byte(frame[senderAt:]))
	target := netip.AddrFrom4([4]byte(frame[targetAt:]))
	return arpFrame{reply: operation == operationReply, sender: sender, target: target}, true
}

func (a *asker) listen() {
	buffer := make([]byte, 256)
	for {
		n, _, err := a.conn.ReadFrom(buffer)
		if errors.Is(err, syscall.ENETDOWN) {
			continue
		}
		if err != nil {
			return // closed
		}
		if f, ok := a.parse(buffer[:n]); ok {
			a.note(func() { a.heard[f]++ })
		}
	}
}

func (a *asker) note(change func()) {
	a.mu.Lock()
	change()
	a.mu.Unlock()
	select {
	case a.news <- struct{}{}:
	default:
	}
}

// heardFrom returns the number of received packets with this sender.
func (a *asker) heardFrom(sender netip.Addr) (heard int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for f, n := range a.heard {
		if f.sender == sender {
			heard += n
		}
	}
	return heard
}

func (a *asker) hasHeard(f arpFrame) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.heard[f] > 0
}

func (a *asker) roundsSent() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.asked
}

// awaitRounds waits until the asker has sent n more rounds and then received a reply from the real
// server's own address. By then any reply for the VIP would have arrived.
func (a *asker) awaitRounds(n int) {
	a.t.Helper()
	wantRounds := a.roundsSent() + n
	a.await("asking", func() bool { return a.roundsSent() >= wantRounds })
	answered := a.heardFrom(a.own)
	a.await("an answer for the real server's own address", func() bool {
		return a.heardFrom(a.own) > answered+1
	})
}

func (a *asker) await(what string, ok func() bool) {
	a.t.Helper()
	timeout := time.NewTimer(testenv.Patience)
	defer timeout.Stop()
	for !ok() {
		select {
		case <-a.news:
		case <-timeout.C:
			a.t.Fatalf("not within %v: %s", testenv.Patience, what)
		}
	}
}

// expectSilence fails if the asker received an ARP packet from the VIP.
func (a *asker) expectSilence(when string) {
	a.t.Helper()
	a.awaitRounds(20)
	if n := a.heardFrom(a.vip); n != 0 {
		a.t.Fatalf("%s: %d packets about %s after %d requests, want none", when, n, a.vip, a.roundsSent())
	}
}

func udpAddr(address netip.Addr, port uint16) *net.UDPAddr {
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, port))
}

// sendFrom sends a datagram from the address src to dst.
func sendFrom(t *testing.T, src, dst netip.Addr) {
	t.Helper()
	local := udpAddr(src, 0)
	remote := udpAddr(dst, 9)
	conn, err := net.DialUDP("udp", local, remote)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write([]byte("x")); err != nil && err != syscall.ECONNREFUSED {
		t.Fatal(err)
	}
}
