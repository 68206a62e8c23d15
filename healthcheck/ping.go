package healthcheck

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Ping sends an ICMP echo request and passes if the server's address replies. The target's port is ignored.
type Ping struct{}

func (Ping) checker() (Checker, error) {
	pinger4 := &pinger{waiting: map[echo]chan struct{}{}}
	pinger6 := &pinger{isIPv6: true, waiting: map[echo]chan struct{}{}}
	return func(ctx context.Context, _ time.Time, t Target) Result {
		address := t.Address.Addr().Unmap()
		if address.Is6() {
			return pinger6.check(ctx, address, t.Source)
		}
		return pinger4.check(ctx, address, t.Source)
	}, nil
}

// pinger shares one socket between all running checks of an address family. The first check opens it, and
// the last one closes it.
type pinger struct {
	isIPv6 bool

	mu      sync.Mutex             // guards the following fields
	conn    *icmp.PacketConn       // open while the map waiting has entries
	waiting map[echo]chan struct{} // the running checks; a value on the channel means that the reply has arrived
}

// token identifies the reply to a request: the server returns the token unchanged.
type token [16]byte

// echo is an awaited reply.
type echo struct {
	from  netip.Addr
	token token
}

func (p *pinger) check(ctx context.Context, address netip.Addr, source string) Result {
	awaited := echo{from: address.WithZone("")}
	reply := make(chan struct{}, 1)
	_, _ = rand.Read(awaited.token[:]) // never fails
	conn, err := p.join(awaited, reply)
	if errors.Is(err, os.ErrPermission) {
		return cannotCheck(err)
	}
	if err != nil {
		return connectResult(err)
	}
	defer p.leave(awaited)

	if err := sendEcho(conn, address, awaited.token, source); err != nil {
		return connectResult(err)
	}
	select {
	case <-reply:
		return Result{Outcome: Pass, Reason: ReasonAnswered}
	case <-ctx.Done():
		return silence(ReasonTimeout, "no reply")
	}
}

// join adds a running check, and returns the socket.
func (p *pinger) join(awaited echo, reply chan struct{}) (conn *icmp.PacketConn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		if p.conn, err = openPing(p.isIPv6); err != nil {
			return nil, fmt.Errorf("opening an ICMP socket: %w", err)
		}
		go p.receive(p.conn)
	}
	p.waiting[awaited] = reply
	return p.conn, nil
}

// leave undoes join.
func (p *pinger) leave(awaited echo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting, awaited)
	if len(p.waiting) == 0 {
		_ = p.conn.Close()
	}
}

// openPing opens a raw socket or, if that is not permitted, a socket that can only send echo requests
// (net.ipv4.ping_group_range).
func openPing(isIPv6 bool) (*icmp.PacketConn, error) {
	network := "ip4:icmp"
	fallback := "udp4"
	local := "0.0.0.0"
	if isIPv6 {
		network = "ip6:ipv6-icmp"
		fallback = "udp6"
		local = "::"
	}
	conn, err := icmp.ListenPacket(network, local)
	if errors.Is(err, os.ErrPermission) {
		return icmp.ListenPacket(fallback, local)
	}
	if err != nil {
		return nil, err
	}

	// Without a filter, a raw socket would receive all ICMP packets of the host. If the filter cannot be set, the
	// parser drops the unwanted packets.
	if isIPv6 {
		var filter ipv6.ICMPFilter
		filter.SetAll(true)
		filter.Accept(ipv6.ICMPTypeEchoReply)
		_ = conn.IPv6PacketConn().SetICMPFilter(&filter)
	} else {
		var filter ipv4.ICMPFilter
		filter.SetAll(true)
		filter.Accept(ipv4.ICMPTypeEchoReply)
		_ = conn.IPv4PacketConn().SetICMPFilter(&filter)
	}
	return conn, nil
}

// sendEcho sends an echo request that carries the token. The source is an address, an interface name, or empty.
func sendEcho(conn *icmp.PacketConn, to netip.Addr, payload token, source string) error {
	id := binary.BigEndian.Uint16(payload[0:])
	sequence := binary.BigEndian.Uint16(payload[2:])
	body := &icmp.Echo{ID: int(id), Seq: int(sequence), Data: payload[:]}
	message := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: body}
	if to.Is6() {
		message.Type = ipv6.ICMPTypeEchoRequest
	}
	packet, err := message.Marshal(nil)
	if err != nil {
		return err
	}

	var address net.Addr = &net.UDPAddr{IP: to.AsSlice(), Zone: to.Zone()}
	if _, raw := conn.LocalAddr().(*net.IPAddr); raw {
		address = &net.IPAddr{IP: to.AsSlice(), Zone: to.Zone()}
	}

	from, ifindex, err := resolveSource(source)
	if err != nil {
		return err
	}
	if to.Is6() {
		control := &ipv6.ControlMessage{Src: from, IfIndex: ifindex}
		_, err = conn.IPv6PacketConn().WriteTo(packet, control, address)
	} else {
		control := &ipv4.ControlMessage{Src: from, IfIndex: ifindex}
		_, err = conn.IPv4PacketConn().WriteTo(packet, control, address)
	}
	if err != nil && from != nil {
		// The kernel returns the same error for a missing route and for a source that this host does not have.
		probe, sourceErr := net.ListenUDP("udp", &net.UDPAddr{IP: from})
		if sourceErr != nil {
			return sourceErr
		}
		_ = probe.Close()
	}
	return err
}

// resolveSource returns either the address or the index of the interface that source names. If source is empty, it
// returns neither.
func resolveSource(source string) (from net.IP, ifindex int, err error) {
	if source == "" {
		return nil, 0, nil
	}
	if own, err := netip.ParseAddr(source); err == nil {
		return own.AsSlice(), 0, nil
	}
	link, err := net.InterfaceByName(source)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: its source %s: %w", errCannotCheck, source, err)
	}
	return nil, link.Index, nil
}

// receive passes replies to the waiting checks, until the socket is closed.
func (p *pinger) receive(conn *icmp.PacketConn) {
	protocol := ipv4.ICMPTypeEchoReply.Protocol()
	if p.isIPv6 {
		protocol = ipv6.ICMPTypeEchoReply.Protocol()
	}

	const failureLimit = 100 // in a row
	buffer := make([]byte, 1500)
	for failures := 0; failures < failureLimit; {
		n, from, err := conn.ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			failures++ // such as an ICMP error about another packet
			continue
		}
		failures = 0
		if payload, ok := parseEcho(protocol, buffer[:n]); ok {
			reply := echo{from: sender(from), token: payload}
			p.mu.Lock()
			syncx.Wake(p.waiting[reply]) // does nothing if no check waits for it
			p.mu.Unlock()
		}
	}
}

func sender(from net.Addr) netip.Addr {
	var ip net.IP
	switch a := from.(type) {
	case *net.IPAddr:
		ip = a.IP
	case *net.UDPAddr:
		ip = a.IP
	}
	address, _ := netip.AddrFromSlice(ip)
	return address.Unmap()
}

// parseEcho returns the token of an echo reply. The protocol is the number of ICMP or ICMPv6.
func parseEcho(protocol int, packet []byte) (payload token, ok bool) {
	message, err := icmp.ParseMessage(protocol, packet)
	if err != nil {
		return token{}, false
	}
	if message.Type != ipv4.ICMPTypeEchoReply && message.Type != ipv6.ICMPTypeEchoReply {
		return token{}, false
	}
	echo, ok := message.Body.(*icmp.Echo)
	if !ok || len(echo.Data) != len(payload) {
		return token{}, false
	}
	return token(echo.Data), true
}
