package vrrpsock_test

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

var (
	vip   = netip.MustParseAddr("192.0.2.100")
	alpha = netip.MustParseAddr("198.51.100.1")
	beta  = netip.MustParseAddr("198.51.100.2")

	vip6   = netip.MustParseAddr("2001:db8::100")
	local6 = netip.MustParseAddr("fe80::100") // virtual and link-local
	alpha6 = netip.MustParseAddr("fe80::1")
	beta6  = netip.MustParseAddr("fe80::2")

	global6 = netip.MustParseAddr("2001:db8::1")
	other6  = netip.MustParseAddr("2001:db8::2")
)

// segment is a bridge in a namespace of its own; hosts are namespaces with eth0.
type segment struct {
	testing.TB
	ns *testenv.Netns
}

func newSegment(tb testing.TB) *segment {
	s := &segment{tb, testenv.NewNetns(tb)}
	s.ns.Do(tb, func() {
		bridge := &netlink.Bridge{Name: "br0"}
		s.must(netlink.LinkAdd(bridge))
		s.must(netlink.LinkSetUp(bridge))
	})
	return s
}

func (s *segment) must(err error) {
	s.Helper()
	if err != nil {
		s.Error(err) // Fatal would end the wrong goroutine
	}
}

// addHost adds a namespace whose eth0 is connected to the bridge.
func (s *segment) addHost(port string, addresses ...netip.Addr) *host {
	h := &host{segment: s, ns: testenv.NewNetns(s.TB), port: port}
	s.ns.Do(s.TB, func() {
		bridge, err := netlink.LinkByName("br0")
		s.must(err)
		attrs := netlink.NewLinkAttrs()
		attrs.Name = port
		attrs.MasterIndex = bridge.Attrs().Index
		veth := &netlink.Veth{
			LinkAttrs:     attrs,
			PeerName:      "eth0",
			PeerNamespace: netlink.NsFd(h.ns.Fd()),
		}
		s.must(netlink.LinkAdd(veth))
		s.must(netlink.LinkSetUp(veth))
	})
	h.withEth0(func(eth0 netlink.Link) {
		// Tests add the link-local addresses themselves.
		s.must(os.WriteFile("/proc/sys/net/ipv6/conf/eth0/addr_gen_mode", []byte("1"), 0))
		s.must(netlink.LinkSetUp(eth0))
	})
	for _, a := range addresses {
		h.add(a)
	}
	h.waitRunning()
	return h
}

// partition separates hosts from each other while their carriers stay up, or ends that.
func (s *segment) partition(cut bool, hosts ...*host) {
	s.Helper()
	s.ns.Do(s.TB, func() {
		for _, h := range hosts {
			port, err := netlink.LinkByName(h.port)
			s.must(err)
			s.must(netlink.LinkSetIsolated(port, cut))
		}
	})
}

// host implements vrrp.Network inside its namespace.
type host struct {
	*segment
	ns   *testenv.Netns
	port string
}

// withEth0 calls fn in the host's namespace.
func (h *host) withEth0(fn func(eth0 netlink.Link)) {
	h.Helper()
	h.ns.Do(h.TB, func() {
		eth0, err := netlink.LinkByName("eth0")
		h.must(err)
		if err == nil {
			fn(eth0)
		}
	})
}

func (h *host) address(a netip.Addr) *netlink.Addr {
	if a.Is6() {
		prefix := &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(64, 128)}
		return &netlink.Addr{IPNet: prefix, Flags: unix.IFA_F_NODAD}
	}
	prefix := &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(24, 32)}
	return &netlink.Addr{IPNet: prefix}
}

func (h *host) add(a netip.Addr) {
	h.withEth0(func(eth0 netlink.Link) {
		h.must(netlink.AddrAdd(eth0, h.address(a)))
	})
}

func (h *host) remove(a netip.Addr) {
	h.withEth0(func(eth0 netlink.Link) {
		h.must(netlink.AddrDel(eth0, h.address(a)))
	})
}

func (h *host) has(a netip.Addr) (found bool) {
	h.withEth0(func(eth0 netlink.Link) {
		all := testenv.List(h, func() ([]netlink.Addr, error) {
			return netlink.AddrList(eth0, netlink.FAMILY_ALL)
		})
		for _, one := range all {
			if one.IP.Equal(a.AsSlice()) {
				found = true
			}
		}
	})
	return found
}

// setCable connects or disconnects the host at the bridge.
func (h *host) setCable(in bool) {
	h.Helper()
	h.segment.ns.Do(h.TB, func() {
		port, err := netlink.LinkByName(h.port)
		h.must(err)
		if in {
			h.must(netlink.LinkSetUp(port))
		} else {
			h.must(netlink.LinkSetDown(port))
		}
	})
	if in {
		h.waitRunning()
	}
}

// waitRunning waits until the kernel forwards frames: eth0, its port and the bridge are up.
func (h *host) waitRunning() {
	h.Helper()
	testenv.Await(h.TB, "the link to run", func() bool {
		running := true
		checkLink := func(link netlink.Link) {
			if running && link.Attrs().OperState != netlink.OperUp {
				running = false
			}
		}
		h.withEth0(checkLink)
		h.segment.ns.Do(h.TB, func() {
			for _, name := range []string{h.port, "br0"} {
				link, err := netlink.LinkByName(name)
				h.must(err)
				checkLink(link)
			}
		})
		return running
	})
}

// Open opens a socket of the host's namespace.
func (h *host) Open(ifname string) (vrrp.Port, error) { return h.open(ifname, vrrpsock.Network{}.Open) }

func (h *host) Open6(ifname string) (vrrp.Port, error) {
	return h.open(ifname, vrrpsock.Network{}.Open6)
}

func (h *host) Timer() vrrp.Timer { return vrrpsock.Network{}.Timer() }

func (h *host) open(ifname string, open func(string) (vrrp.Port, error)) (vrrp.Port, error) {
	var p vrrp.Port
	err := errors.New("no namespace")
	h.ns.Do(h.TB, func() { p, err = open(ifname) })
	if err != nil {
		return nil, err
	}
	return &hostPort{p, h}, nil
}

// hostPort reads addresses and opens further sockets in the host's namespace, and uses the socket for
// everything else.
type hostPort struct {
	vrrp.Port
	host *host
}

func (p *hostPort) Source(rule vrrp.SourceRule) (a netip.Addr, err error) {
	p.host.ns.Do(p.host.TB, func() { a, err = p.Port.Source(rule) })
	return a, err
}

func (p *hostPort) SendTo(source netip.Addr, messages []vrrp.Outgoing) (n int, err error) {
	p.host.ns.Do(p.host.TB, func() { n, err = p.Port.SendTo(source, messages) })
	return n, err
}

func (p *hostPort) PauseEarly() error { return p.Port.(vrrp.PausablePort).PauseEarly() }

func (p *hostPort) ListenEarly(vrids vrrp.VRIDs) (err error) {
	early := p.Port.(vrrp.EarlyPort)
	p.host.ns.Do(p.host.TB, func() { err = early.ListenEarly(vrids) })
	return err
}

func (h *host) mustOpen() vrrp.Port { return h.mustOpenWith(h.Open) }

func (h *host) mustOpen6() vrrp.Port { return h.mustOpenWith(h.Open6) }

func (h *host) mustOpenWith(open func(string) (vrrp.Port, error)) vrrp.Port {
	h.Helper()
	p, err := open("eth0")
	if err != nil {
		h.Fatal(err)
	}
	h.Cleanup(func() { p.Close() })
	return p
}

// receive returns what a port receives next, within a few seconds.
func receive(tb testing.TB, p vrrp.Port) []vrrp.Datagram {
	tb.Helper()
	into := vrrp.Datagrams(64)
	got := make(chan int, 1)
	go func() {
		n := 0
		err := p.Wait()
		if err == nil {
			n, err = p.Receive(into)
		}
		if err != nil && !errors.Is(err, net.ErrClosed) {
			tb.Error(err)
		}
		got <- n
	}()
	select {
	case n := <-got:
		return into[:n]
	case <-time.After(testenv.Patience):
		tb.Fatal("nothing received")
		return nil
	}
}

func config(priority uint8, interval time.Duration) vrrp.RouterConfig {
	return vrrp.RouterConfig{
		Name:      "edge",
		Interface: "eth0",
		VRID:      51,
		Priority:  priority,
		Interval:  interval,
		Preempt:   true,
		Addresses: []netip.Addr{vip},
	}
}

// vridAt is the offset of the VRID in a message.
const vridAt = 1

// sendAdvert sends one advert to the multicast group.
func sendAdvert(tb testing.TB, p vrrp.Port, source netip.Addr, vrid uint8) {
	tb.Helper()
	advert := message(tb, source, vrid)
	if _, err := p.Send(source, [][]byte{advert}); err != nil {
		tb.Fatal(err)
	}
}

// message is an advert of a VRID from a source.
func message(tb testing.TB, source netip.Addr, vrid uint8) []byte {
	tb.Helper()
	family := vrrp.FamilyOf(source)
	virtual := vip
	if family == vrrp.IPv6 {
		virtual = local6
	}
	p := vrrp.Packet{
		VRID:      vrid,
		Priority:  100,
		Interval:  time.Second,
		Addresses: []netip.Addr{virtual},
	}
	m, err := p.Append(nil, source, family.Group())
	if err != nil {
		tb.Fatal(err)
	}
	return m
}
