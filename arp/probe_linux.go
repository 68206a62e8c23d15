package arp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"

	"github.com/haldir-lb/haldir/internal/rawip"
)

// query sends probes for all of the addresses. It passes each claim of one of them to heard,
// until the wait is over or heard returns that this is enough.
func query(ctx context.Context, question Question, addrs []netip.Addr, heard func(Claim, time.Duration) (enough bool)) error {
	wait, count := question.Wait, cmp.Or(question.Count, probes)
	if wait <= 0 || count < 0 {
		return errors.New("the time to wait and the number of probes must be positive")
	}
	q, err := newProber(question, addrs)
	if err != nil {
		return err
	}
	defer func() { _ = q.conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = q.conn.Close() })
	defer stop()
	if err := runProbes(q, wait, count, addrs, heard); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

func (q *prober) send() error {
	for _, p := range q.probes {
		if err := send(q.conn, p.to, p.data); err != nil {
			return err
		}
	}
	return nil
}

func (q *prober) receive(until time.Time) (Claim, error) { return receive(q.conn, until, q.parse) }

// prober is a probeSocket with the packets to send, one for each address.
type prober struct {
	conn   *packet.Conn
	probes []probe
	parse  parser
}

type probe struct {
	to   net.HardwareAddr
	data []byte
}

// parser reads a packet that was sent from the Ethernet address from.
type parser func(data []byte, from net.HardwareAddr) (Claim, bool)

func parseARP(data []byte, _ net.HardwareAddr) (Claim, bool) { return parseClaim(data) }

func newProber(question Question, addrs []netip.Addr) (*prober, error) {
	if len(addrs) == 0 {
		return nil, errors.New("no addresses to ask for")
	}
	is4 := addrs[0].Is4()
	for _, addr := range addrs {
		if addr.Is4() != is4 || !is4 && (addr.Is4In6() || addr.Zone() != "" || !addr.IsValid()) {
			return nil, fmt.Errorf("%s is not a plain IPv4 or IPv6 address: %w", addr, errors.ErrUnsupported)
		}
		if question.From.IsValid() && (question.From.Is4() != is4 || question.From.Zone() != "") {
			return nil, fmt.Errorf("cannot ask for %s from %s: %w", addr, question.From, errors.ErrUnsupported)
		}
	}
	q := &prober{parse: parseARP}
	etherType, filter := etherTypeARP, anyARP()
	if !is4 {
		etherType, filter, q.parse = etherTypeIPv6, fromType(typeAdvertisement), parseAdvertisement
	}
	conn, ifi, err := listen(question.Interface, etherType, filter)
	if err != nil {
		return nil, err
	}
	q.conn = conn
	from := question.From
	if !is4 && !from.IsValid() {
		from = linkLocal(ifi)
	}
	for _, addr := range addrs {
		p := probe{to: broadcast()}
		if is4 {
			p.data, err = request(ifi.HardwareAddr, from, addr)
		} else {
			p.data, p.to, err = solicitation(ifi.HardwareAddr, from, addr)
		}
		if err != nil {
			_ = conn.Close()
			return nil, err
		}
		q.probes = append(q.probes, p)
	}
	return q, nil
}

// linkLocal returns the interface's link-local IPv6 address, or the zero Addr without one.
func linkLocal(ifi *net.Interface) netip.Addr {
	addrs, _ := ifi.Addrs()
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().Is6() && prefix.Addr().IsLinkLocalUnicast() {
			return prefix.Addr()
		}
	}
	return netip.Addr{}
}

// maxPacket is more than the longest ARP packet for Ethernet and IPv4, padded.
const maxPacket = 128

// maxPacket6 is more than the longest reasonable neighbour advertisement.
const maxPacket6 = 1500

// receive returns the claim in the next packet, which is zero if the packet is malformed or
// claims nothing. It returns even then, so that callers can check the time.
func receive(conn *packet.Conn, deadline time.Time, parse parser) (Claim, error) {
	if err := conn.SetReadDeadline(deadline); err != nil {
		return Claim{}, err
	}
	var buf [maxPacket6]byte
	n, from, err := conn.ReadFrom(buf[:])
	if err != nil {
		return Claim{}, err
	}
	var mac net.HardwareAddr
	if a, ok := from.(*packet.Addr); ok {
		mac = a.HardwareAddr
	}
	claim, _ := parse(buf[:n], mac)
	return claim, nil
}

// Claims detects address conflicts without sending anything. Until ctx ends, it calls sink for
// every packet in which another station claims an address for which held returns true. Two
// goroutines call these functions, once for every packet. Claims returns nil when ctx ends.
//
// Claims also keeps the interface open for announcements. If another station requests a held
// address just after this host announced it, the address is announced once more, because a
// former master may have answered. Claims needs CAP_NET_RAW.
func (a *Announcer) Claims(ctx context.Context, ifname string, held func(netip.Addr) bool, sink func(Claim)) error {
	a.Expect(ifname) // this host may have to announce addresses here soon
	conn, ifi, err := listen(ifname, etherTypeARP, anyARP())
	if err != nil {
		return fmt.Errorf("listening for ARP on %s: %w", ifname, err)
	}
	a.mu.Lock()
	a.macs[ifname] = ifi.HardwareAddr
	a.mu.Unlock()
	conn6, _, err := listen(ifname, etherTypeIPv6, fromType(typeSolicitation))
	if err != nil {
		_ = conn.Close()
		return fmt.Errorf("listening for neighbour advertisements on %s: %w", ifname, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _, _ = conn.Close(), conn6.Close() })
	defer stop()
	handle := func(c Claim) {
		claims, asks := c.Address.IsValid() && held(c.Address), c.Asked.IsValid() && held(c.Asked)
		if !claims && !asks || a.own(ifname, c.MAC) {
			return
		}
		if claims {
			sink(c)
		}
		if asks {
			a.requestSeen(Target{ifname, c.Asked})
		}
	}
	ended := make(chan error, 2)
	go func() { ended <- listenForClaims(ctx, conn, parseARP, handle) }()
	go func() { ended <- listenForClaims(ctx, conn6, parseDiscovery, handle) }()
	err = <-ended
	cancel()
	if err = errors.Join(err, <-ended); err != nil {
		return fmt.Errorf("listening for claims on %s: %w", ifname, err)
	}
	return nil
}

// listenForClaims passes claims to sink until ctx ends.
func listenForClaims(ctx context.Context, conn *packet.Conn, parse parser, sink func(Claim)) error {
	for {
		claim, err := receive(conn, time.Time{}, parse)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		sink(claim)
	}
}

// anyARP accepts every ARP packet.
func anyARP() []bpf.Instruction { return []bpf.Instruction{bpf.RetConstant{Val: maxPacket}} }

// fromType accepts ICMPv6 messages of the types from kind to 136, a neighbour advertisement.
func fromType(kind uint32) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 6, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.ICMPv6, SkipFalse: 4},
		bpf.LoadAbsolute{Off: rawip.Header6, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: kind, SkipFalse: 2},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: typeAdvertisement, SkipTrue: 1},
		bpf.RetConstant{Val: maxPacket6},
		bpf.RetConstant{Val: 0},
	}
}
