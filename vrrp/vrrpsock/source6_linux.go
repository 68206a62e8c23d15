package vrrpsock

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/vrrp"
)

// usableFlags reports whether an IPv6 address with these flags can be the source of packets. It cannot if it is a
// duplicate, or while the kernel checks it for duplicates, unless it is optimistic (RFC 4429).
func usableFlags(flags uint32) bool {
	tentative := flags&unix.IFA_F_TENTATIVE != 0
	optimistic := flags&unix.IFA_F_OPTIMISTIC != 0
	duplicate := flags&unix.IFA_F_DADFAILED != 0
	if duplicate {
		return false
	}
	return !tentative || optimistic
}

// address6 is what the kernel reports about one of an interface's IPv6 addresses.
type address6 struct {
	address netip.Addr
	usable  bool   // adverts can come from it
	created uint32 // in 1/100 s since the host was started
}

// readAddress6 asks the kernel about a single IPv6 address on the interface with the given index, and fails if the
// interface doesn't have it. With a thousand VIPs, listing all addresses every second would produce a lot of garbage.
func readAddress6(index int, a netip.Addr) (address6, error) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return address6{}, fmt.Errorf("opening a netlink socket: %w", err)
	}
	defer conn.Close()

	message := nl.NewIfAddrmsg(unix.AF_INET6)
	message.Prefixlen = 128
	message.Index = uint32(index)
	attribute := nl.NewRtAttr(unix.IFA_ADDRESS, a.AsSlice())
	data := slices.Concat(message.Serialize(), attribute.Serialize())
	header := netlink.Header{Type: unix.RTM_GETADDR, Flags: netlink.Request}
	replies, err := conn.Execute(netlink.Message{Header: header, Data: data})
	if err != nil {
		return address6{}, fmt.Errorf("asking for %s: %w", a, err)
	}
	return parseAddressReply(replies, index)
}

// parseAddressReply decodes the kernel's reply to an RTM_GETADDR request for one address. The address is only marked
// usable if it's on the interface with the given index.
func parseAddressReply(replies []netlink.Message, index int) (a address6, err error) {
	if len(replies) == 0 || !isAddressMessage(replies[0]) {
		return a, errors.New("reading a netlink reply: it has no address")
	}
	data := replies[0].Data
	message := nl.DeserializeIfAddrmsg(data)
	onInterface := int(message.Index) == index
	a.usable = onInterface && usableFlags(uint32(message.Flags))
	attributes, err := nl.ParseRouteAttrAsMap(data[unix.SizeofIfAddrmsg:])
	if err != nil {
		return a, err
	}
	info := attributes[unix.IFA_CACHEINFO].Value
	if len(info) >= unix.SizeofIfaCacheinfo {
		a.created = nl.DeserializeIfaCacheInfo(info).Cstamp
	}
	return a, nil
}

func isAddressMessage(m netlink.Message) bool {
	return m.Header.Type == unix.RTM_NEWADDR && len(m.Data) >= unix.SizeofIfAddrmsg
}

// rejoin joins the IPv6 multicast group again if the kernel may have dropped the membership. The kernel disables IPv6
// on an interface while its MTU is below 1280, and forgets the groups that sockets have joined there. When the kernel
// enables IPv6 again, it recreates the source address. So a changed creation time shows that the port must join the
// group again.
func (p *port) rejoin(source netip.Addr) {
	current, err := readAddress6(p.index, source)
	if err != nil {
		return
	}
	current.address = source
	changed := p.lastSource6.address.IsValid() && p.lastSource6 != current
	if changed {
		group := &unix.IPv6Mreq{Multiaddr: vrrp.Group6.As16(), Interface: uint32(p.index)}
		_ = p.raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptIPv6Mreq(int(fd), unix.IPPROTO_IPV6, unix.IPV6_LEAVE_GROUP, group)
			err = unix.SetsockoptIPv6Mreq(int(fd), unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP, group)
		})
		if err != nil {
			return // the next call tries again
		}
	}
	p.lastSource6 = current
}
