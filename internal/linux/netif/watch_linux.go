package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// watchBuffer is the size of the receive buffer in bytes, for thousands of events.
const watchBuffer = 4 << 20

// Watch reports the existing links and addresses, and then their changes, until ctx ends. Then it
// returns nil. After an error, a new call reports everything again.
//
// It calls sink in this goroutine, in the order of the events. If sink is so slow that the kernel
// drops events, Watch reads everything again and reports the differences.
func Watch(ctx context.Context, sink func(Event)) error { return watch(ctx, watchBuffer, sink) }

func watch(ctx context.Context, buffer int, sink func(Event)) error {
	t := newTracker()
	for {
		received, err := watchOnce(ctx, buffer, t, sink)
		if ctx.Err() != nil {
			return nil
		}
		if !received {
			return fmt.Errorf("watching links and addresses: %w", err)
		}
	}
}

// watchOnce uses one socket until it fails, so it always returns an error. It also returns whether the socket received
// or lost any events, so that Watch does not spin if sockets never work.
func watchOnce(ctx context.Context, buffer int, t *tracker, sink func(Event)) (received bool, err error) {
	// One socket for all groups keeps the order of the events.
	socket, err := subscribe(unix.RTMGRP_LINK|unix.RTMGRP_IPV4_IFADDR|unix.RTMGRP_IPV6_IFADDR, buffer)
	if err != nil {
		return false, fmt.Errorf("subscribing: %w", err)
	}
	defer socket.close()
	stop := context.AfterFunc(ctx, socket.close) // interrupts receive
	defer stop()
	report := func(events []Event) {
		for _, e := range events {
			sink(e)
		}
	}
	// Read after subscribing, so that no change is missed.
	table, err := host{}.read(ctx)
	if err != nil {
		return false, err
	}
	differences := t.sync(table.sortedLinks(), table.held)
	report(differences)
	for {
		msgs, err := socket.receive()
		if err != nil {
			// After a loss of events (ENOBUFS) the queue still holds old events, which must not be applied to a newer
			// reading. So close this socket.
			lost := errors.Is(err, unix.ENOBUFS)
			return received || lost, fmt.Errorf("receiving: %w", err)
		}
		received = true
		for _, m := range msgs {
			report(t.message(m))
		}
	}
}

// message processes a notification. It ignores a notification that it cannot decode.
func (t *tracker) message(m syscall.NetlinkMessage) []Event {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		// The first byte is the family. A bridge sends these messages with its own family when a port joins or leaves.
		if len(m.Data) < unix.SizeofIfInfomsg || m.Data[0] != unix.AF_UNSPEC {
			return nil
		}
		link, err := decodeLink(m.Data)
		if err != nil {
			return nil
		}
		if m.Header.Type == unix.RTM_DELLINK {
			return t.linkGone(link.Index)
		}
		return t.link(link)
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		h, ok := decodeAddress(m.Data)
		if !ok {
			return nil
		}
		if m.Header.Type == unix.RTM_DELADDR {
			return t.addressGone(h.key())
		}
		return t.address(h)
	}
	return nil
}

// WatchRouting calls the function deleted whenever haldir's routes or routing rules might have been deleted. It returns
// nil when ctx ends. It does not receive changes to other routes, because a host with a full Internet routing table
// sees thousands of changes a second.
func WatchRouting(ctx context.Context, deleted func()) error {
	socket, err := subscribeRouting()
	if err != nil {
		return fmt.Errorf("watching routes: %w", err)
	}
	defer socket.Close()
	stop := context.AfterFunc(ctx, socket.Close) // interrupts Receive
	defer stop()
	for {
		_, _, err := socket.Receive()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return fmt.Errorf("watching routes: %w", err)
		}
		deleted()
	}
}

// subscribeRouting returns a socket for the notifications that pass deletedRouting.
func subscribeRouting() (*nl.NetlinkSocket, error) {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE,
		unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE)
	if err != nil {
		return nil, fmt.Errorf("subscribing: %w", err)
	}
	if err := rawip.Filter(socket.GetFd(), deletedRouting()); err != nil {
		socket.Close()
		return nil, fmt.Errorf("setting the filter: %w", err)
	}
	return socket, nil
}

// deletedRouting returns a filter that accepts notifications about deleted routes with RouteProtocol, and about all
// deleted rules. Rules are not filtered by protocol, because their header does not contain it and there are few of
// them.
func deletedRouting() []bpf.Instruction {
	const (
		typeAt     = 4 // in struct nlmsghdr
		protocolAt = unix.SizeofNlMsghdr + routeProtocolAt
	)
	// A filter loads numbers in network byte order, but netlink uses host byte order.
	asLoaded := func(n uint16) uint32 {
		native := binary.NativeEndian.AppendUint16(nil, n)
		return uint32(binary.BigEndian.Uint16(native))
	}
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: typeAt, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: asLoaded(unix.RTM_DELRULE), SkipTrue: 3},     // to accept
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: asLoaded(unix.RTM_DELROUTE), SkipTrue: 3}, // to drop
		bpf.LoadAbsolute{Off: protocolAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: RouteProtocol, SkipTrue: 1}, // to drop
		bpf.RetConstant{Val: 1 << 16},                                       // accept
		bpf.RetConstant{Val: 0},                                             // drop
	}
}
