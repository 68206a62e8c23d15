package vrrpsock_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

// RFC 9568, 5.1.2: "The IPv6 Next Header protocol assigned by the IANA for VRRP is 112";
// "The Hop Limit MUST be set to 255"; and the group's address and MAC, the link-local
// address as source.
func TestIPv6AdvertOnTheWire(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", vip6, alpha6)
	b := s.addHost("b", beta6)
	tap := b.capture()
	p := a.mustOpen6()
	want := message(t, alpha6, 51)
	n, err := p.Send(alpha6, [][]byte{want})
	if n != 1 || err != nil {
		t.Fatalf("Send = %d, %v", n, err)
	}
	const ( // offsets in an IPv6 header
		nextHeaderAt  = 6
		hopLimitAt    = 7
		sourceAt      = 8
		destinationAt = 24
		headerLen     = 40
	)
	frame := tap.next(t, func(f []byte) bool {
		etherType := binary.BigEndian.Uint16(f[etherTypeAt:])
		return etherType == unix.ETH_P_IPV6 && f[ipAt+nextHeaderAt] == vrrp.Protocol
	})
	destinationMAC := net.HardwareAddr(frame[:6])
	if got := destinationMAC.String(); got != "33:33:00:00:00:12" {
		t.Errorf("destination MAC = %s", got)
	}
	ip := frame[ipAt:]
	versionAndClass := binary.BigEndian.Uint16(ip) >> 4 // the first 12 bits
	if versionAndClass != 0x6c0 || ip[hopLimitAt] != 255 {
		t.Errorf("IPv6 header = %x, want version 6, class 0xc0 and hop limit 255", ip[:headerLen])
	}
	source := ip[sourceAt:destinationAt]
	destination := ip[destinationAt:headerLen]
	fromAlpha := bytes.Equal(source, alpha6.AsSlice())
	toGroup := bytes.Equal(destination, vrrp.Group6.AsSlice())
	if !fromAlpha || !toGroup {
		t.Errorf("sent from %x to %x, want from %v to %v", source, destination, alpha6, vrrp.Group6)
	}
	if got := ip[headerLen:]; !bytes.HasPrefix(got, want) {
		t.Errorf("message = %x, want %x", got, want)
	}
}

func TestIPv6ReceiveShowsHopLimitAndDestination(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha6)
	b := s.addHost("b", beta6)
	to := b.mustOpen6()
	var conn net.PacketConn
	zone := a.ns.Zone(t, "eth0")
	a.ns.Do(t, func() { conn, _ = net.ListenPacket("ip6:112", alpha6.WithZone(zone).String()) })
	defer conn.Close()
	advert := message(t, alpha6, 51)
	destination := &net.IPAddr{IP: beta6.AsSlice(), Zone: zone}
	if _, err := conn.WriteTo(advert, destination); err != nil {
		t.Fatal(err)
	}
	got := receive(t, to)
	if len(got) != 1 {
		t.Fatalf("received %+v, want one", got)
	}
	d := got[0]
	if d.TTL != 64 || d.Destination != beta6 || d.Source != alpha6 {
		t.Errorf("received %+v, want one of hop limit 64 from %v to %v", got, alpha6, beta6)
	}
}

func TestIPv6WorksWithoutTheOptionMulticastAll(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha6)
	b := s.addHost("b", beta6)
	from := a.mustOpen6()
	openWithoutOption := func(ifname string) (vrrp.Port, error) {
		refuseOption(t, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_ALL)
		return vrrpsock.Network{}.Open6(ifname)
	}
	to := b.mustOpenWith(func(ifname string) (vrrp.Port, error) {
		return b.open(ifname, openWithoutOption)
	})
	sendAdvert(t, from, alpha6, 51)
	got := receive(t, to)
	if len(got) != 1 || got[0].Destination != vrrp.Group6 {
		t.Errorf("received %+v, want one advert to %v", got, vrrp.Group6)
	}
}

// refuseOption makes the kernel refuse a socket option on the current thread, as if it did not know it.
func refuseOption(tb testing.TB, level, option uint32) {
	tb.Helper()
	const ( // offsets in struct seccomp_data
		number         = 0
		secondArgument = 24
		thirdArgument  = 32
	)
	program, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: number, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.SYS_SETSOCKOPT, SkipTrue: 5},
		bpf.LoadAbsolute{Off: secondArgument, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: level, SkipTrue: 3},
		bpf.LoadAbsolute{Off: thirdArgument, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: option, SkipTrue: 1},
		bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOPROTOOPT)},
		bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW},
	})
	if err != nil {
		tb.Error(err)
		return
	}
	filter := make([]unix.SockFilter, len(program))
	for i, p := range program {
		filter[i] = unix.SockFilter{Code: p.Op, Jt: p.Jt, Jf: p.Jf, K: p.K}
	}
	all := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	err = unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&all)), 0, 0)
	if err != nil {
		tb.Errorf("installing a seccomp filter: %v", err)
	}
}

func TestIPv6SourceIsALinkLocalAddressThatIsNotVirtual(t *testing.T) {
	h := newSegment(t).addHost("a", vip6, alpha6, local6)
	p := h.mustOpen6()
	want := wantSources(t, p)
	want(alpha6, local6)
	h.remove(local6)
	h.add(beta6)
	want(alpha6) // the source stays while it exists
	h.remove(alpha6)
	want(beta6)
	h.remove(beta6)
	const noSource = "interface eth0, IPv6: no non-virtual address"
	_, err := p.Source(vrrp.SourceRule{})
	if !errors.Is(err, vrrp.ErrNoSource) || !strings.Contains(err.Error(), noSource) {
		t.Errorf("Source without a link-local address: %v, want ErrNoSource", err)
	}
}

// Adverts to peers on other links come from global addresses, but not from temporary or
// deprecated ones.
func TestIPv6SourceForGlobalPeersIsAGlobalAddress(t *testing.T) {
	h := newSegment(t).addHost("a", alpha6, global6)
	h.withEth0(func(eth0 netlink.Link) {
		moving := h.address(vip6)
		moving.ValidLft = math.MaxInt32
		moving.PreferedLft = 0
		h.must(netlink.AddrAdd(eth0, moving))
	})
	p := h.mustOpen6()
	wantSourceForPeers := func(want netip.Addr, peers ...netip.Addr) {
		t.Helper()
		got, err := p.Source(vrrp.SourceRule{Peers: peers})
		if err != nil || got != want {
			t.Errorf("Source for %v = %v, %v, want %v", peers, got, err, want)
		}
	}
	wantSourceForPeers(global6, other6, global6)
	wantSourceForPeers(global6, other6)
	wantSourceForPeers(alpha6, beta6)
	wantSourceForPeers(alpha6)
	h.remove(global6)
	got, err := p.Source(vrrp.SourceRule{Peers: []netip.Addr{other6, global6}})
	if !errors.Is(err, vrrp.ErrNoSource) {
		t.Errorf("Source without a global address = %v, %v, want ErrNoSource", got, err)
	}
}

// An address that is still being checked for duplicates cannot be sent from.
func TestIPv6SourceIsNotTentative(t *testing.T) {
	h := newSegment(t).addHost("a")
	p := h.mustOpen6()
	addTentativeFor := func(milliseconds string) {
		h.withEth0(func(eth0 netlink.Link) {
			h.must(os.WriteFile("/proc/sys/net/ipv6/neigh/eth0/retrans_time_ms", []byte(milliseconds), 0))
			checked := h.address(alpha6)
			checked.Flags = 0
			h.must(netlink.AddrAdd(eth0, checked))
		})
	}
	addTentativeFor("600000")
	if got, err := p.Source(vrrp.SourceRule{}); !errors.Is(err, vrrp.ErrNoSource) {
		t.Errorf("Source during the check = %v, %v, want ErrNoSource", got, err)
	}
	h.remove(alpha6)
	addTentativeFor("100")
	testenv.Await(t, "the end of duplicate address detection", func() bool {
		got, err := p.Source(vrrp.SourceRule{})
		return err == nil && got == alpha6
	})
}

func TestIPv6ResignationIsDelivered(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha6)
	b := s.addHost("b", beta6)
	from := a.mustOpen6()
	to := b.mustOpen6()
	cfg := config(100, fast)
	cfg.Addresses = []netip.Addr{vip6, local6}
	if err := vrrp.Resign(from, &cfg, alpha6); err != nil {
		t.Fatal(err)
	}
	var got vrrp.Packet
	for _, d := range receive(t, to) {
		if reason := got.Parse(&d); reason != vrrp.Accepted {
			t.Fatalf("the advert is dropped: %v", reason)
		}
		if got.VRID != 51 || got.Priority != 0 || got.Addresses[0] != local6 {
			t.Errorf("received %+v, want priority 0 of VRID 51, %v first", got, local6)
		}
	}
}

func TestIPv6SockDoesNotAllocatePerAdvert(t *testing.T) {
	s := newSegment(t)
	from := s.addHost("a", alpha6).mustOpen6()
	to := s.addHost("b", beta6).mustOpen6()
	wantNoAllocations(t, from, to, alpha6)
}

func TestIPv6ElectionOnRealSockets(t *testing.T) {
	s := newSegment(t)
	six := func(priority uint8) vrrp.RouterConfig {
		cfg := config(priority, fast)
		cfg.Addresses = []netip.Addr{local6, vip6}
		return cfg
	}
	hostA := s.addHost("a", alpha6)
	hostB := s.addHost("b", beta6)
	a, b := elect(hostA, hostB, six(200), six(100))
	got := b.status()
	followsA := got.State == vrrp.Backup && got.Master == alpha6
	if !followsA || got.Source != beta6 {
		t.Errorf("status of b = %+v", got)
	}
	wantNoTrouble(t, got)
	a.shutdown()
	b.await(vrrp.Master, vrrp.ReasonMasterResigned)
	a.await(vrrp.Init, vrrp.ReasonSuccessor)
	if got := b.status().Source; got != beta6 {
		t.Errorf("source with the virtual addresses held = %v, want %v", got, beta6)
	}
}

// The kernel disables IPv6 on an interface while its MTU is below 1280, and forgets the
// joined groups.
func TestIPv6AdvertsAreReceivedAfterTheMTUWasSmall(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha6)
	b := s.addHost("b", beta6)
	from := a.mustOpen6()
	to := b.mustOpen6()
	wantSource := func() {
		t.Helper()
		if got, err := to.Source(vrrp.SourceRule{}); err != nil || got != beta6 {
			t.Errorf("Source = %v, %v, want %v", got, err, beta6)
		}
	}
	advert := [][]byte{message(t, alpha6, 51)}
	// Joining the group takes the kernel some time, so send several adverts.
	awaitAdvert := func() {
		t.Helper()
		ended := make(chan struct{})
		sending := make(chan struct{})
		go func() {
			defer close(sending)
			for {
				if n, err := from.Send(alpha6, advert); n != 1 || err != nil {
					t.Errorf("Send = %d, %v", n, err)
				}
				select {
				case <-ended:
					return
				case <-time.After(50 * time.Millisecond):
				}
			}
		}()
		defer func() {
			close(ended)
			<-sending
		}()
		receive(t, to)
	}
	wantSource()
	awaitAdvert()
	// The kernel counts the age of an address in hundredths of a second.
	begin := time.Now()
	testenv.Await(t, "some time to pass", func() bool {
		return time.Since(begin) > 50*time.Millisecond
	})
	b.withEth0(func(eth0 netlink.Link) {
		s.must(netlink.LinkSetMTU(eth0, 1000))
		s.must(netlink.LinkSetMTU(eth0, 1500))
	})
	b.add(beta6)
	wantSource()
	awaitAdvert()
}
