package connsync

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

const (
	// Nothing acknowledges a message, and the socket of a backup daemon holds about 90. So a sender takes at least
	// burstTime for each burst.
	burst     = 16
	burstTime = time.Millisecond

	ethernetMTU = 1500 // each daemon accepts messages of this size
	udpOverIPv6 = 48   // the size of the longest headers
)

// Send sends the entries while the kernel lists them, so it keeps none in memory. It returns how many it has sent.
// The kernel continues its list by position, so each entry that expires in the meantime can hide another one.
func (c Copy) Send(ctx context.Context) (sent int, err error) {
	s, err := c.open()
	if err != nil {
		return 0, fmt.Errorf("opening a socket on %s: %w", c.Daemon.Interface, err)
	}
	defer func() { _ = s.conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = s.conn.Close() }) // interrupts a write to a link that is stuck
	defer stop()

	listed := 0
	var sendErr error
	listErr := ipvsnl.Connections(ctx, func(entry ipvsctl.Connection) bool {
		listed++
		service, wanted := c.Select(entry)
		if wanted {
			s.next.add(entry, service)
		}
		// The rest of the list can take seconds, in which a client may use a closed connection's port again.
		if s.next.full() || service.Closed {
			sendErr = s.flush()
		}
		return sendErr == nil && listed <= MaxEntries
	})
	if err := errors.Join(listErr, sendErr); err != nil {
		return s.sent, err
	}
	if err := s.flush(); err != nil {
		return s.sent, err
	}
	if listed > MaxEntries {
		return s.sent, ErrTooLarge
	}
	return s.sent, nil
}

// sender sends messages to the group of the daemons.
type sender struct {
	conn   *net.UDPConn
	daemon ipvsctl.SyncDaemon
	next   message

	sent       int // entries
	messages   int
	burstBegan time.Time
}

func (c Copy) open() (*sender, error) {
	daemon := c.Daemon.Canonical()
	link, err := net.InterfaceByName(daemon.Interface)
	if err != nil {
		return nil, err
	}
	network := "udp4"
	if daemon.Group.Is6() {
		network = "udp6"
	}
	conn, err := net.ListenUDP(network, nil)
	if err != nil {
		return nil, err
	}
	hops := int(daemon.TTL)
	if c.ToSelf {
		hops = 0
	}
	if daemon.Group.Is6() {
		p := ipv6.NewPacketConn(conn)
		err = errors.Join(p.SetMulticastInterface(link), p.SetMulticastHopLimit(hops), p.SetMulticastLoopback(c.ToSelf))
	} else {
		p := ipv4.NewPacketConn(conn)
		err = errors.Join(p.SetMulticastInterface(link), p.SetMulticastTTL(hops), p.SetMulticastLoopback(c.ToSelf))
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	size := min(link.MTU, ethernetMTU) - udpOverIPv6
	return &sender{conn: conn, daemon: daemon, next: newMessage(size), burstBegan: time.Now()}, nil
}

// flush sends the next message, unless it is empty.
func (s *sender) flush() error {
	entries := s.next.entries
	if entries == 0 {
		return nil
	}
	group := netip.AddrPortFrom(s.daemon.Group, s.daemon.Port)
	if _, err := s.conn.WriteToUDPAddrPort(s.next.take(s.daemon.ID), group); err != nil {
		return fmt.Errorf("sending on %s: %w", s.daemon.Interface, err)
	}
	s.sent += entries
	s.messages++
	if s.messages%burst == 0 {
		time.Sleep(burstTime - time.Since(s.burstBegan))
		s.burstBegan = time.Now()
	}
	return nil
}
