package arp

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// addSecond adds eth1 to this host, in the same segment as br0. It returns its MAC address.
func (l *lan) addSecond(t *testing.T) net.HardwareAddr {
	t.Helper()
	bridge, err := netlink.LinkByName("br0")
	must(t, err)
	pair := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: "port0", MasterIndex: bridge.Attrs().Index},
		PeerName:  "eth1",
	}
	must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	must(t, netlink.LinkSetUp(pair))
	must(t, testenv.SetUp("eth1", "192.0.2.6/24"))
	for _, name := range []string{"all", "eth1"} {
		must(t, os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/arp_ignore", []byte("0"), 0))
	}
	for _, name := range []string{"port0", "eth1", "br0"} {
		testenv.Await(t, name+" running", func() bool { return testenv.Running(name) })
	}
	ifi, err := net.InterfaceByName("eth1")
	must(t, err)
	return ifi.HardwareAddr
}

// Linux answers ARP on each interface for the addresses of all of them.
func TestAnswerOfOwnInterfaceIsNoOtherHost(t *testing.T) {
	l := newLAN(t)
	second := l.addSecond(t)
	must(t, testenv.SetUp("br0", "192.0.2.5/24", "192.0.2.9/24"))
	other := l.addHost(t, "192.0.2.7/24")
	vip := netip.MustParseAddr("192.0.2.9")
	neighbour := netip.MustParseAddr("192.0.2.7")
	answer := awaitOwners(t, vip, 1)[0]
	if !answer.Own || !bytes.Equal(answer.MAC, second) {
		t.Errorf("answer %+v, want that of eth1, %v", answer, second)
	}
	// The answer of the neighbour proves that there was enough time for one of eth1.
	var got map[netip.Addr]net.HardwareAddr
	askUntil := func(what string, want int) {
		t.Helper()
		testenv.Await(t, what, func() bool {
			var err error
			got, err = ReachAll(t.Context(), "br0", []netip.Addr{vip, neighbour}, 300*ms)
			must(t, err)
			return len(got) >= want
		})
	}
	askUntil("an answer of the neighbour", 1)
	if mac, found := got[vip]; found {
		t.Errorf("%v counts as another host with %v", mac, vip)
	}

	// Two masters have the same virtual MAC address.
	virtual := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}
	pair := &netlink.Veth{Name: "virtual", HardwareAddr: virtual, PeerName: "unused"}
	must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	other.ns.Do(t, func() {
		eth0, err := netlink.LinkByName("eth0")
		must(t, err)
		must(t, netlink.LinkSetHardwareAddr(eth0, virtual))
		must(t, testenv.SetUp("eth0", "192.0.2.9/24"))
	})
	askUntil("an answer of the second master", 2)
	if !bytes.Equal(got[vip], virtual) {
		t.Errorf("%v has %v, want %v", got[vip], vip, virtual)
	}
	for _, answer := range awaitOwners(t, vip, 2) {
		if want := bytes.Equal(answer.MAC, second); answer.Own != want {
			t.Errorf("answer %+v: want Own = %v", answer, want)
		}
	}
}

// An interface receives the announcements that another interface of this host sends.
func TestAnnouncementOfOwnInterfaceIsNoClaim(t *testing.T) {
	l := newLAN(t)
	l.addSecond(t)
	other := l.addHost(t)
	vip := netip.MustParseAddr("192.0.2.9")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	claims := make(chan Claim, 100)
	ended := make(chan error, 1)
	a := NewAnnouncer(Open, discardLog())
	a.Renew("br0", l.bridge.HardwareAddr)
	held := func(a netip.Addr) bool { return a == vip }
	sink := func(c Claim) { claims <- c }
	go func() { ended <- a.Claims(ctx, "eth1", held, sink) }()
	own, err := Open("br0")
	must(t, err)
	defer func() { _ = own.Close() }()
	var port Port
	other.ns.Do(t, func() {
		port, err = Open("eth0")
		must(t, err)
	})
	defer func() { _ = port.Close() }()
	for range 3 { // Claims may not listen yet when this host sends its first announcement
		must(t, own.Announce(RequestForm, vip))
		testenv.Await(t, "a claim", func() bool {
			must(t, port.Announce(RequestForm, vip))
			return len(claims) > 0
		})
		for len(claims) > 0 {
			c := <-claims
			if !bytes.Equal(c.MAC, other.mac) {
				t.Fatalf("%v counts as another host, want only %v", c.MAC, other.mac)
			}
		}
	}
	cancel()
	must(t, <-ended)
}
