package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// host is the kernel of the calling process's network namespace.
type host struct {
	// sockets keeps a socket open for changes, because opening one takes as long as a request. It may be nil.
	sockets map[int]*nl.SocketHandle
}

func hostKernel() addressKernel {
	var h host
	socket, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err == nil {
		h.sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: socket}}
	}
	return h
}

// read lists links, then addresses. If an address belongs to an unknown link, it reads both
// again.
func (host) read(ctx context.Context) (addressTable, error) {
	return nldump.Whole(ctx, func() (addressTable, error) {
		links, err := Links(ctx)
		if err != nil {
			return addressTable{}, err
		}
		held, err := heldAddresses(ctx, links)
		if err != nil {
			return addressTable{}, err
		}
		table := addressTable{links: make(map[string]Link, len(links)), held: held}
		for _, l := range links {
			table.links[l.Name] = l
		}
		return table, nil
	})
}

func heldAddresses(ctx context.Context, links []Link) ([]heldAddress, error) {
	held, err := nldump.AddressMessages(ctx, nldump.AllInterfaces, decodeAddress)
	if err != nil {
		return nil, fmt.Errorf("listing addresses: %w", explain(err))
	}
	names := namesOf(links)
	for i := range held {
		name, known := names[held[i].index]
		if !known {
			return nil, fmt.Errorf("listing interfaces and addresses: %w", nldump.ErrInterrupted)
		}
		held[i].Interface = name
	}
	return nldump.Unique(held, heldAddress.key), nil
}

// request sends a message of the type kind, and returns the answers of the type answerKind.
func (h host) request(kind, flags, answerKind int, message []byte) ([][]byte, error) {
	r := nl.NewNetlinkRequest(kind, flags)
	r.Sockets = h.sockets
	r.AddRawData(message)
	return r.Execute(unix.NETLINK_ROUTE, uint16(answerKind))
}

// list returns all messages of the type answerKind and of one family, without their netlink header. The request has the
// type kind, and consists only of a header.
func (h host) list(ctx context.Context, kind, answerKind int, family uint8, headerSize int) ([][]byte, error) {
	header := make([]byte, headerSize)
	header[0] = family
	return listWhole(ctx, func() ([][]byte, error) {
		return h.request(kind, unix.NLM_F_DUMP, answerKind, header)
	})
}

// create adds an address or a route that does not exist yet.
func (h host) create(kind int, message []byte) error {
	return h.change(kind, unix.NLM_F_CREATE|unix.NLM_F_EXCL, message)
}

// change sends a request that the kernel answers with only an error code. It uses the socket directly, because a
// takeover may need thousands of requests, and the library's buffers would double the time of each. The read never
// waits, because the kernel has answered when the write returns.
func (h host) change(kind, flags int, message []byte) error {
	shared := h.sockets[unix.NETLINK_ROUTE]
	if shared == nil {
		_, err := h.request(kind, flags|unix.NLM_F_ACK, 0, message)
		return err
	}
	shared.Socket.Lock()
	defer shared.Socket.Unlock()

	request := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	request.Seq = atomic.AddUint32(&shared.Seq, 1)
	request.AddRawData(message)
	if _, err := unix.Write(shared.Socket.GetFd(), request.Serialize()); err != nil {
		return err
	}

	// The answer is a header and an error code. The kernel drops the rest, which repeats the request.
	const sequenceAt = 8 // in struct nlmsghdr
	var answer [unix.SizeofNlMsghdr + 4]byte
	for nldump.Uint32(answer[sequenceAt:]) != request.Seq { // skip the answers to earlier requests
		if _, err := unix.Read(shared.Socket.GetFd(), answer[:]); err != nil {
			return err
		}
	}
	code := int32(nldump.Uint32(answer[unix.SizeofNlMsghdr:]))
	if code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

func (h host) add(link Link, prefix netip.Prefix, attrs Attributes, tag addressTag) error {
	err := h.create(unix.RTM_NEWADDR, newAddress(link, prefix, attrs, tag))
	switch {
	case prefix.Addr().Is6() && errors.Is(err, unix.EACCES):
		return fmt.Errorf("IPv6 is disabled on the interface (net/ipv6/conf/%s/disable_ipv6): %w", link.Name, err)
	case prefix.Addr().Is6() && errors.Is(err, unix.EEXIST):
		return fmt.Errorf("the interface has it with a different prefix length: %w", err)
	}
	return err
}

func (h host) remove(held heldAddress) error {
	return h.change(unix.RTM_DELADDR, 0, addressBody(held.index, held.Prefix))
}

func (host) removeNetworkRoute(held heldAddress) error {
	err := netlink.RouteDel(&netlink.Route{
		LinkIndex: held.index,
		Dst:       kernelPrefix(held.Prefix.Masked()),
		Protocol:  unix.RTPROT_KERNEL,
		Priority:  int(binary.NativeEndian.Uint32(ourMetric)),
	})
	return ignoreGone(err, unix.ESRCH)
}

func (host) promote(ifname string) (func() error, error) {
	own := "net/ipv4/conf/" + ifname + "/promote_secondaries"
	for _, path := range []string{"net/ipv4/conf/all/promote_secondaries", own} {
		value, err := ReadSysctl(path)
		if err != nil {
			return nil, err
		}
		if value != "0" { // already enabled, so there is nothing to undo
			return func() error { return nil }, nil
		}
	}
	if err := WriteSysctl(own, "1"); err != nil {
		return nil, err
	}
	return func() error { return WriteSysctl(own, "0") }, nil
}
