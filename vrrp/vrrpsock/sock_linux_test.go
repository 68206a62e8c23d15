package vrrpsock_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// RFC 9568, 5.1.1: "The IPv4 protocol number assigned by the IANA for VRRP is 112"; "The
// TTL MUST be set to 255"; and the group's address and MAC, the primary address as source.
func TestAdvertOnTheWire(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	tap := b.capture()
	p := a.mustOpen()
	want := message(t, alpha, 51)
	n, err := p.Send(alpha, [][]byte{want})
	if n != 1 || err != nil {
		t.Fatalf("Send = %d, %v", n, err)
	}
	frame := tap.next(t, func(f []byte) bool {
		etherType := binary.BigEndian.Uint16(f[etherTypeAt:])
		return etherType == unix.ETH_P_IP && f[ipAt+ipProtocolAt] == vrrp.Protocol
	})
	destinationMAC := net.HardwareAddr(frame[:6])
	if got := destinationMAC.String(); got != "01:00:5e:00:00:12" {
		t.Errorf("destination MAC = %s", got)
	}
	ip := frame[ipAt:]
	if ip[ipVersionAt] != 0x45 || ip[ipTOSAt] != 0xc0 || ip[ipTTLAt] != 255 {
		t.Errorf("IP header = %x, want no options, TOS 0xc0 and TTL 255", ip[:ipHeaderLen])
	}
	source := ip[ipSourceAt:ipDestinationAt]
	destination := ip[ipDestinationAt:ipHeaderLen]
	fromAlpha := bytes.Equal(source, alpha.AsSlice())
	toGroup := bytes.Equal(destination, []byte{224, 0, 0, 18})
	if !fromAlpha || !toGroup {
		t.Errorf("sent from %v to %v, want from %v to 224.0.0.18", source, destination, alpha)
	}
	if got := ip[ipHeaderLen:]; !bytes.HasPrefix(got, want) {
		t.Errorf("message = %x, want %x", got, want)
	}
}

func TestReceiveFillsDatagrams(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	from := a.mustOpen()
	to := b.mustOpen()
	want := [][]byte{message(t, alpha, 51), message(t, alpha, 52), message(t, alpha, 53)}
	if n, err := from.Send(alpha, want); n != 3 || err != nil {
		t.Fatalf("Send = %d, %v", n, err)
	}
	var got []vrrp.Datagram
	for len(got) < 3 {
		got = append(got, receive(t, to)...)
	}
	for i, d := range got {
		addressed := d.Source == alpha && d.Destination == vrrp.Group
		intact := d.TTL == 255 && bytes.Equal(d.Payload, want[i])
		if !addressed || !intact {
			t.Errorf("datagram %d = from %v to %v, TTL %d, %x", i, d.Source, d.Destination, d.TTL, d.Payload)
		}
	}
}

// The port passes on the received TTL for the check. It also receives packets that were not
// sent to the group.
func TestReceiveShowsTTLAndDestination(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	to := b.mustOpen()
	var conn net.PacketConn
	a.ns.Do(t, func() { conn, _ = net.ListenPacket("ip4:112", alpha.String()) })
	defer conn.Close()
	advert := message(t, alpha, 51)
	destination := &net.IPAddr{IP: beta.AsSlice()}
	if _, err := conn.WriteTo(advert, destination); err != nil {
		t.Fatal(err)
	}
	got := receive(t, to)
	if len(got) != 1 || got[0].TTL != 64 || got[0].Destination != beta {
		t.Errorf("received %+v, want one of TTL 64 to %v", got, beta)
	}
}

// If a packet is too long, the port receives enough of it to drop it for its length. It
// still receives the next packet.
func TestReceiveSurvivesGiants(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	from := a.mustOpen()
	to := b.mustOpen()
	giant := make([]byte, 4200)
	copy(giant, message(t, alpha, 51))
	n, err := from.Send(alpha, [][]byte{giant, message(t, alpha, 51)})
	if n != 2 || err != nil {
		t.Fatalf("Send = %d, %v", n, err)
	}
	got := receive(t, to)
	if len(got) != 2 || len(got[1].Payload) != 12 {
		t.Fatalf("received %d datagrams, want the giant and the good one", len(got))
	}
	var p vrrp.Packet
	if reason := p.Parse(&got[0]); reason != vrrp.DropLength {
		t.Errorf("the giant is dropped for its %v, want length", reason)
	}
}

// A port does not receive packets from another interface of the host, even if another
// socket joined the group there.
func TestNoCrossTalkBetweenInterfaces(t *testing.T) {
	s1 := newSegment(t)
	s2 := newSegment(t)
	a := s1.addHost("a", alpha)
	b := s1.addHost("b", beta)
	c := s2.addHost("c", netip.MustParseAddr("203.0.113.3"))
	// b gets a second interface, on the other segment.
	s2.ns.Do(t, func() {
		bridge, err := netlink.LinkByName("br0")
		s2.must(err)
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "b"
		attrs.MasterIndex = bridge.Attrs().Index
		veth := &netlink.Veth{
			LinkAttrs:     attrs,
			PeerName:      "eth1",
			PeerNamespace: netlink.NsFd(b.ns.Fd()),
		}
		s2.must(netlink.LinkAdd(veth))
		s2.must(netlink.LinkSetUp(veth))
	})
	b.ns.Do(t, func() {
		eth1, err := netlink.LinkByName("eth1")
		s2.must(err)
		s2.must(netlink.LinkSetUp(eth1))
		address := b.address(netip.MustParseAddr("203.0.113.2"))
		s2.must(netlink.AddrAdd(eth1, address))
	})
	var onEth1 vrrp.Port
	testenv.Await(t, "eth1 to run", func() bool {
		var err error
		onEth1, err = b.Open("eth1")
		return err == nil
	})
	defer onEth1.Close()
	onEth0 := b.mustOpen()
	fromA := a.mustOpen()
	fromC := c.mustOpen()
	sourceC := netip.MustParseAddr("203.0.113.3")
	sendAdvert(t, fromC, sourceC, 7)
	if got := receive(t, onEth1); len(got) != 1 || got[0].Payload[vridAt] != 7 {
		t.Fatalf("eth1 received %+v, want VRID 7", got)
	}
	sendAdvert(t, fromA, alpha, 51)
	if got := receive(t, onEth0); len(got) != 1 || got[0].Payload[vridAt] != 51 {
		t.Errorf("eth0 received %+v, want only VRID 51", got)
	}
}

func TestListenLimitsToVRIDs(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	from := a.mustOpen()
	to := b.mustOpen()
	var vrids vrrp.VRIDs
	vrids.Add(52)
	if err := to.Listen(vrids); err != nil {
		t.Fatal(err)
	}
	adverts := [][]byte{message(t, alpha, 51), message(t, alpha, 52), message(t, alpha, 53)}
	if _, err := from.Send(alpha, adverts); err != nil {
		t.Fatal(err)
	}
	if got := receive(t, to); len(got) != 1 || got[0].Payload[vridAt] != 52 {
		t.Errorf("received %+v, want only VRID 52", got)
	}
}

func TestOwnAdvertsAreNotReceived(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	pa := a.mustOpen()
	pb := b.mustOpen()
	sendAdvert(t, pa, alpha, 51)
	sendAdvert(t, pb, beta, 51)
	if got := receive(t, pa); len(got) != 1 || got[0].Source != beta {
		t.Errorf("received %+v, want only the one from %v", got, beta)
	}
}

func TestSourceIsTheFirstAddressThatIsNotVirtual(t *testing.T) {
	h := newSegment(t).addHost("a", vip, alpha)
	p := h.mustOpen()
	want := wantSources(t, p)
	want(vip)
	want(alpha, vip)
	h.remove(vip) // the source stays while it exists
	want(alpha)
	other := netip.MustParseAddr("203.0.113.1")
	h.add(other)
	want(alpha)
	h.remove(alpha)
	want(other)
	h.remove(other)
	const noSource = "interface eth0, IPv4: no non-virtual address"
	_, err := p.Source(vrrp.SourceRule{})
	if !errors.Is(err, vrrp.ErrNoSource) || !strings.Contains(err.Error(), noSource) {
		t.Errorf("Source without addresses: %v, want ErrNoSource", err)
	}
}

// The address in the list of peers may come after others.
func TestSourceIsTheAddressThatPeersList(t *testing.T) {
	first := netip.MustParseAddr("192.0.2.1")
	h := newSegment(t).addHost("a", first, alpha)
	p := h.mustOpen()
	wantSource := func(want netip.Addr, rule vrrp.SourceRule) {
		t.Helper()
		got, err := p.Source(rule)
		if err != nil || got != want {
			t.Errorf("Source for %v = %v, %v, want %v", rule.Peers, got, err, want)
		}
	}
	withAlpha := []netip.Addr{beta, alpha}
	sameNetwork := []netip.Addr{beta}
	otherNetwork := []netip.Addr{netip.MustParseAddr("203.0.113.2")}
	wantSource(alpha, vrrp.SourceRule{Peers: withAlpha, Before: first})
	wantSource(alpha, vrrp.SourceRule{Peers: sameNetwork, Before: first})
	wantSource(first, vrrp.SourceRule{Peers: otherNetwork})
	h.remove(alpha)
	wantSource(first, vrrp.SourceRule{Peers: withAlpha, Before: alpha})
}

// wantSources returns a function that asserts which source the port chooses, given the virtual addresses. Like a
// Speaker, the function passes each result on to the next call of Source.
func wantSources(t *testing.T, p vrrp.Port) func(want netip.Addr, virtual ...netip.Addr) {
	var before netip.Addr
	return func(want netip.Addr, virtual ...netip.Addr) {
		t.Helper()
		got, err := p.Source(vrrp.SourceRule{Virtual: virtual, Before: before})
		if err != nil || got != want {
			t.Errorf("Source = %v, %v, want %v", got, err, want)
		}
		before = got
	}
}

func TestSourceNoticesWhatHappensToTheInterface(t *testing.T) {
	s := newSegment(t)
	h := s.addHost("a", alpha)
	p := h.mustOpen()
	wantError := func(want string) {
		t.Helper()
		testenv.Await(t, want, func() bool {
			_, err := p.Source(vrrp.SourceRule{})
			return err != nil && err.Error() == want && !errors.Is(err, vrrp.ErrNoSource)
		})
	}
	h.setCable(false)
	wantError("interface eth0 has no carrier")
	h.setCable(true)
	h.withEth0(func(eth0 netlink.Link) {
		s.must(netlink.LinkSetDown(eth0))
	})
	wantError("interface eth0 is down")
	const isDown = "opening a VRRP socket on eth0: interface eth0 is down"
	_, err := h.Open("eth0")
	if err == nil || !strings.Contains(err.Error(), isDown) {
		t.Errorf("Open of an interface that is down: %v", err)
	}
	h.withEth0(func(eth0 netlink.Link) {
		s.must(netlink.LinkDel(eth0))
	})
	wantError("interface eth0 does not exist")
	h2 := &host{segment: s, ns: h.ns}
	h2.ns.Do(t, func() {
		veth := &netlink.Veth{Name: "eth0", PeerName: "eth9"}
		s.must(netlink.LinkAdd(veth))
		for _, name := range []string{"eth9", "eth0"} {
			link, err := netlink.LinkByName(name)
			s.must(err)
			s.must(netlink.LinkSetUp(link))
		}
	})
	wantError("interface eth0 was replaced")
}

// A change interrupts the kernel's list of addresses.
func TestSourceIsFoundWhileAddressesChange(t *testing.T) {
	h := newSegment(t).addHost("a", alpha, alpha6)
	tests := []struct {
		port vrrp.Port
		want netip.Addr
		more netip.Addr // the first of many addresses, because the kernel lists them in parts
	}{
		{h.mustOpen(), alpha, netip.MustParseAddr("203.0.113.1")},
		{h.mustOpen6(), alpha6, netip.MustParseAddr("2001:db8:1::1")},
	}
	for _, test := range tests {
		bits := test.more.BitLen()
		single := func(a netip.Addr) *netlink.Addr {
			prefix := &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, bits)}
			return &netlink.Addr{IPNet: prefix, Flags: unix.IFA_F_NODAD}
		}
		changes := make(chan struct{}, 5)
		changed := make(chan struct{})
		h.withEth0(func(eth0 netlink.Link) {
			next := test.more
			for range 200 {
				h.must(netlink.AddrAdd(eth0, single(next)))
				next = next.Next()
			}
		})
		go func() {
			defer close(changed)
			h.withEth0(func(eth0 netlink.Link) {
				for range changes {
					h.must(netlink.AddrDel(eth0, single(test.more)))
					h.must(netlink.AddrAdd(eth0, single(test.more)))
				}
			})
		}()
		for range 300 {
			for len(changes) < cap(changes) {
				changes <- struct{}{}
			}
			got, err := test.port.Source(vrrp.SourceRule{})
			if err != nil || got != test.want {
				t.Errorf("Source = %v, %v, want %v", got, err, test.want)
				break
			}
		}
		close(changes)
		<-changed
	}
}

func TestOpenOfAMissingInterface(t *testing.T) {
	h := newSegment(t).addHost("a", alpha)
	_, err := h.Open("eth7")
	if err == nil || err.Error() != "opening a VRRP socket on eth7: interface eth7 does not exist" {
		t.Errorf("Open = %v", err)
	}
}

func TestSendReportsWhatTheKernelRefuses(t *testing.T) {
	h := newSegment(t).addHost("a", alpha)
	p := h.mustOpen()
	n, err := p.Send(beta, [][]byte{message(t, beta, 51)})
	if n != 0 || err == nil || !strings.Contains(err.Error(), "sending on eth0 from 198.51.100.2") {
		t.Errorf("Send from a foreign address = %d, %v", n, err)
	}
	h.withEth0(func(eth0 netlink.Link) {
		h.must(netlink.LinkSetDown(eth0))
	})
	n, err = p.Send(alpha, [][]byte{message(t, alpha, 51)})
	noNetwork := errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.ENETDOWN)
	if n != 0 || !noNetwork {
		t.Errorf("Send on an interface that is down = %d, %v", n, err)
	}
}

func TestCloseEndsWait(t *testing.T) {
	p := newSegment(t).addHost("a", alpha).mustOpen()
	ended := make(chan error)
	go func() { ended <- p.Wait() }()
	p.Close()
	select {
	case err := <-ended:
		if !errors.Is(err, net.ErrClosed) {
			t.Errorf("Wait = %v, want net.ErrClosed", err)
		}
	case <-time.After(testenv.Patience):
		t.Error("Wait does not end")
	}
}

// Another process resigns for a Speaker that crashed.
func TestResignationIsDelivered(t *testing.T) {
	s := newSegment(t)
	from := s.addHost("a", alpha).mustOpen()
	p := s.addHost("b", beta).mustOpen()
	cfg := config(100, time.Second)
	if err := vrrp.Resign(from, &cfg, alpha); err != nil {
		t.Fatal(err)
	}
	var got vrrp.Packet
	for _, d := range receive(t, p) {
		reason := got.Parse(&d)
		if reason != vrrp.Accepted || got.VRID != 51 || got.Priority != 0 {
			t.Errorf("received %+v (%v), want priority 0 of VRID 51", got, reason)
		}
	}
}

// A batch may allocate an object or two, because the race detector empties pools, but an
// advert must not allocate.
func TestSockDoesNotAllocatePerAdvert(t *testing.T) {
	s := newSegment(t)
	from := s.addHost("a", alpha).mustOpen()
	to := s.addHost("b", beta).mustOpen()
	wantNoAllocations(t, from, to, alpha)
}

func wantNoAllocations(t *testing.T, from, to vrrp.Port, source netip.Addr) {
	t.Helper()
	var messages [][]byte
	for vrid := range uint8(32) {
		messages = append(messages, message(t, source, vrid+1))
	}
	into := vrrp.Datagrams(len(messages))
	n := testing.AllocsPerRun(200, func() {
		if _, err := from.Send(source, messages); err != nil {
			t.Fatal(err)
		}
		for got := 0; got < len(messages); {
			if err := to.Wait(); err != nil {
				t.Fatal(err)
			}
			n, err := to.Receive(into)
			if err != nil {
				t.Fatal(err)
			}
			got += n
		}
	})
	if n > 2 {
		t.Errorf("%v allocations for %d adverts, want none for each", n, len(messages))
	}
}

// tap is a packet socket on eth0.
type tap struct{ conn *packet.Conn }

func (h *host) capture() *tap {
	h.Helper()
	var c *packet.Conn
	h.ns.Do(h.TB, func() {
		eth0, err := net.InterfaceByName("eth0")
		h.must(err)
		c, err = packet.Listen(eth0, packet.Raw, unix.ETH_P_ALL, nil)
		h.must(err)
	})
	h.Cleanup(func() { c.Close() })
	return &tap{c}
}

// next returns the next frame that fits.
func (t *tap) next(tb testing.TB, fits func([]byte) bool) []byte {
	tb.Helper()
	deadline := time.Now().Add(testenv.Patience)
	if err := t.conn.SetReadDeadline(deadline); err != nil {
		tb.Fatal(err)
	}
	for {
		b := make([]byte, 2048)
		n, _, err := t.conn.ReadFrom(b)
		if err != nil {
			tb.Fatal(err)
		}
		frame := b[:n]
		hasIPHeader := n >= ipAt+ipHeaderLen
		if hasIPHeader && fits(frame) {
			return frame
		}
	}
}

func BenchmarkSendBatch(b *testing.B) {
	p := newSegment(b).addHost("a", alpha).mustOpen()
	for _, size := range []int{1, 16, 255} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			var messages [][]byte
			for i := range size {
				vrid := uint8(i + 1)
				messages = append(messages, message(b, alpha, vrid))
			}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := p.Send(alpha, messages); err != nil {
					b.Fatal(err)
				}
			}
			nanoseconds := float64(b.Elapsed().Nanoseconds())
			adverts := float64(b.N * size)
			b.ReportMetric(nanoseconds/adverts, "ns/advert")
		})
	}
}

func TestContract(t *testing.T) {
	families := []struct {
		name                 string
		virtual, real, real2 netip.Addr
	}{
		{"IPv4", vip, alpha, beta},
		{"IPv6", local6, alpha6, beta6},
	}
	for _, family := range families {
		t.Run(family.name, func(t *testing.T) {
			vrrptest.Contract(t, func(t *testing.T) (a, b vrrptest.Endpoint) {
				s := newSegment(t)
				hostA := s.addHost("a", family.virtual, family.real)
				hostB := s.addHost("b", family.virtual, family.real2)
				a = vrrptest.Endpoint{
					Network:   hostA,
					Interface: "eth0",
					Virtual:   family.virtual,
					Real:      family.real,
				}
				b = vrrptest.Endpoint{
					Network:   hostB,
					Interface: "eth0",
					Virtual:   family.virtual,
					Real:      family.real2,
				}
				return a, b
			})
		})
	}
}
