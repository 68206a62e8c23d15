package vrrpsock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/vrrp"
)

func usableFlags(flags uint32) bool {
	tentative := flags&unix.IFA_F_TENTATIVE != 0 && flags&unix.IFA_F_OPTIMISTIC == 0
	return !tentative && flags&unix.IFA_F_DADFAILED == 0
}

// address6 is the kernel's record of an address.
type address6 struct {
	address netip.Addr
	usable  bool   // adverts can come from it
	created uint32 // in 1/100 s since the host was started
}

// usable6 reads one address of an interface. The netlink library can only list all of them, which
// would produce much garbage every second with a thousand virtual addresses.
func usable6(index int, a netip.Addr) (address6, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return address6{}, fmt.Errorf("opening a netlink socket: %w", err)
	}
	defer unix.Close(fd)
	message := nl.NewIfAddrmsg(unix.AF_INET6)
	message.Prefixlen, message.Index = 128, uint32(index)
	request := nl.NewNetlinkRequest(unix.RTM_GETADDR, 0)
	request.AddData(message)
	request.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, a.AsSlice()))
	if err := unix.Sendto(fd, request.Serialize(), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return address6{}, fmt.Errorf("asking for %s: %w", a, err)
	}
	// The kernel has answered when Sendto returns.
	var reply [512]byte
	n, _, err := unix.Recvfrom(fd, reply[:], unix.MSG_DONTWAIT)
	if err != nil {
		return address6{}, fmt.Errorf("receiving the state of %s: %w", a, err)
	}
	return parseAddressReply(reply[:n], index)
}

// parseAddressReply reads the reply. If the interface does not have the address, the kernel
// replies with an error.
func parseAddressReply(b []byte, index int) (a address6, err error) {
	messages, err := syscall.ParseNetlinkMessage(b)
	if err != nil || len(messages) == 0 || len(messages[0].Data) < unix.SizeofIfAddrmsg {
		return a, errors.New("reading a netlink reply: it is too short")
	}
	m, native := &messages[0], binary.NativeEndian
	switch m.Header.Type {
	case unix.NLMSG_ERROR:
		return a, unix.Errno(-int32(native.Uint32(m.Data)))
	case unix.RTM_NEWADDR:
	default:
		return a, fmt.Errorf("reading a netlink reply: unexpected type %d", m.Header.Type)
	}
	a.usable = usableFlags(uint32(m.Data[2])) && int(native.Uint32(m.Data[4:])) == index
	attributes, err := syscall.ParseNetlinkRouteAttr(m)
	for _, attribute := range attributes {
		// struct ifa_cacheinfo: preferred and valid lifetime, when created, when updated
		if attribute.Attr.Type == unix.IFA_CACHEINFO && len(attribute.Value) >= 12 {
			a.created = native.Uint32(attribute.Value[8:])
		}
	}
	return a, err
}

// rejoin keeps the port in the multicast group. The kernel disables IPv6 on an interface while its
// MTU is below 1280, and forgets the groups that sockets have joined there. When it enables IPv6
// again it creates the source address anew, so a changed creation time shows that this happened.
func (p *port) rejoin(source netip.Addr) {
	now, err := usable6(p.index, source)
	if err != nil {
		return
	}
	now.address = source
	if before := p.known6; before.address.IsValid() && before != now {
		group := &unix.IPv6Mreq{Multiaddr: vrrp.Group6.As16(), Interface: uint32(p.index)}
		_ = p.raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptIPv6Mreq(int(fd), unix.IPPROTO_IPV6, unix.IPV6_LEAVE_GROUP, group)
			err = unix.SetsockoptIPv6Mreq(int(fd), unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP, group)
		})
	}
	if err == nil {
		p.known6 = now
	}
}
