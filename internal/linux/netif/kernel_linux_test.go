package netif

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// newVeth adds a pair of interfaces, both up, until the test ends.
func newVeth(t *testing.T, name, peer string) (netlink.Link, netlink.Link) {
	t.Helper()
	testenv.Root(t)
	pair := &netlink.Veth{Name: name, PeerName: peer}
	must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	links := [2]netlink.Link{}
	for i, n := range []string{name, peer} {
		l, err := netlink.LinkByName(n)
		must(t, err)
		must(t, netlink.LinkSetUp(l))
		links[i] = l
	}
	testenv.Await(t, "carrier on "+name, func() bool {
		l, err := netlink.LinkByIndex(links[0].Attrs().Index)
		return err == nil && linkOf(l).Running()
	})
	return links[0], links[1]
}

var must = testenv.Must

// realServer has no state, so the tests share it.
var realServer RealServer

func ipNet(prefix string) *net.IPNet {
	p := netip.MustParsePrefix(prefix)
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// addForeign adds an address like another program.
func addForeign(t *testing.T, link netlink.Link, prefix string) {
	t.Helper()
	must(t, netlink.AddrAdd(link, &netlink.Addr{IPNet: ipNet(prefix)}))
}

// kernelAddress is an address as the netlink library reads it, and haldir's tag, which it does not read.
type kernelAddress struct {
	netlink.Addr
	Protocol int
}

// kernelAddresses lists the addresses of an interface.
func kernelAddresses(t *testing.T, link netlink.Link) map[string]kernelAddress {
	t.Helper()
	list := testenv.List(t, func() ([]netlink.Addr, error) {
		return netlink.AddrList(link, netlink.FAMILY_ALL)
	})
	addrs := map[string]kernelAddress{}
	for _, a := range list {
		if !a.IP.IsLinkLocalUnicast() {
			addrs[a.IPNet.String()] = kernelAddress{Addr: a}
		}
	}
	request := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfAddrmsg(unix.AF_UNSPEC))
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWADDR)
	must(t, err)
	for _, m := range messages {
		attrs, err := nl.ParseRouteAttrAsMap(m[unix.SizeofIfAddrmsg:])
		must(t, err)
		header := nl.DeserializeIfAddrmsg(m)
		ip := net.IP(attrs[unix.IFA_ADDRESS].Value)
		addressBits := 8 * len(ip)
		mask := net.CIDRMask(int(header.Prefixlen), addressBits)
		prefix := net.IPNet{IP: ip, Mask: mask}
		key := prefix.String()
		a, ok := addrs[key]
		onLink := int(header.Index) == link.Attrs().Index
		if !ok || !onLink {
			continue
		}
		tag := attrs[ifaProto].Value
		metric := attrs[unix.IFA_RT_PRIORITY].Value
		if len(tag) == 1 {
			a.Protocol = int(tag[0])
		} else if slices.Equal(metric, ourMetric) { // before Linux 5.18
			a.Protocol = Protocol
		}
		addrs[key] = a
	}
	return addrs
}

// deleteLink removes an interface and waits until its sysctls are gone too.
func deleteLink(t *testing.T, link netlink.Link) {
	t.Helper()
	must(t, netlink.LinkDel(link))
	path := "net/ipv4/conf/" + link.Attrs().Name + "/arp_ignore"
	testenv.Await(t, "sysctls of "+link.Attrs().Name+" gone", func() bool {
		_, err := ReadSysctl(path)
		return err != nil
	})
}
