package vipprobe

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

const (
	attempts = 3
	// lowestPort is above the default range of ephemeral ports.
	lowestPort = 61000
	// snapLength is how many bytes of a reply are read.
	snapLength = 128
)

// probeServer sends SYNs to a real server, addressed to the server's own address and to a VIP, and waits for the
// replies. It reads the replies with a packet socket, because the kernel of a director that holds the VIP drops packets
// with that source.
func probeServer(ctx context.Context, way Way, virtual, real netip.AddrPort, now time.Time) (replies, error) {
	if virtual.Addr().Is6() != real.Addr().Is6() {
		return replies{}, errNotApplicable
	}
	p := &probe{virtual: virtual, real: real, seq: rand.Uint32()}
	defer func() { go p.close() }() // closing a packet socket is slow
	if err := p.open(way); err != nil {
		return replies{}, err
	}
	stop := context.AfterFunc(ctx, func() { _ = p.capture.Close() })
	defer stop()
	for i := range attempts {
		if err := p.send(); err != nil {
			return p.replies, err
		}
		sinceStart := Wait * time.Duration(i+1) / attempts // each attempt gets an equal share of Wait
		until := now.Add(sinceStart)
		done, err := p.listen(until)
		if err != nil {
			return p.replies, errors.Join(err, ctx.Err())
		}
		if done {
			return p.replies, ctx.Err()
		}
	}
	p.replies.incomplete = p.forwarded < attempts
	return p.replies, nil
}

// probe is one probe of a real server.
type probe struct {
	virtual, real netip.AddrPort
	from          netip.AddrPort   // local address and port
	seq           uint32           // sequence number of the SYNs
	capture       *packet.Conn     // receives the replies
	direct        net.Conn         // sends segments to the server's own address
	tunnel        net.Conn         // sends encapsulated packets to the server; nil for DR
	header        []byte           // the GRE or GUE header before each packet in the tunnel; nil for IPIP and DR
	mac           net.HardwareAddr // of the server, or of the router in front of it; nil until the server replies
	forwarded     int              // the number of SYNs that were sent to the VIP
	replies       replies
}

// open finds the route to the server and opens the sockets. The caller must call close, also after an error.
func (p *probe) open(way Way) error {
	real := p.real.Addr()
	routes, err := netlink.RouteGet(real.AsSlice())
	if err != nil || len(routes) == 0 {
		return fmt.Errorf("%w: no route to %s", errNotApplicable, real)
	}
	route := routes[0]
	source, ok := netip.AddrFromSlice(route.Src)
	if !ok {
		return errNotApplicable
	}
	ifi, err := net.InterfaceByIndex(route.LinkIndex)
	if err != nil {
		return errNotApplicable
	}
	fromVirtual := source.Unmap() == p.virtual.Addr()
	loopback := ifi.Flags&net.FlagLoopback != 0
	onEthernetSegment := route.Gw == nil && len(ifi.HardwareAddr) == 6
	reachable := way.Tunnel != "" || onEthernetSegment
	if fromVirtual || loopback || !reachable {
		return errNotApplicable
	}

	p.replies.routed = route.Gw != nil
	const portCount = 1<<16 - lowestPort
	port := lowestPort + uint16(rand.N(portCount))
	p.from = netip.AddrPortFrom(source.Unmap(), port)
	return p.openSockets(way, ifi)
}

// openSockets opens the sockets for a server behind an interface.
func (p *probe) openSockets(way Way, ifi *net.Interface) (err error) {
	real := p.real.Addr()
	etherType := rawip.EtherIPv4
	network := "ip4:"
	inner := byte(rawip.IPIP)
	if real.Is6() {
		etherType = rawip.EtherIPv6
		network = "ip6:"
		inner = rawip.IPv6
	}

	p.capture, err = rawip.Listen(ifi, packet.Datagram, etherType, repliesTo(p.from))
	if err != nil {
		return fmt.Errorf("listening on %s: %w", ifi.Name, err)
	}
	to := real.String()
	if p.direct, err = net.Dial(network+"tcp", to); err != nil {
		return fmt.Errorf("opening a socket to %s: %w", to, err)
	}
	switch way.Tunnel {
	case "ipip":
		p.tunnel, err = net.Dial(fmt.Sprint(network, inner), to)
	case "gre":
		p.header = binary.BigEndian.AppendUint32(nil, uint32(etherType))
		p.tunnel, err = net.Dial(fmt.Sprint(network, rawip.GRE), to)
	case "gue":
		p.header = []byte{0, inner, 0, 0}
		p.tunnel, err = net.Dial("udp", netip.AddrPortFrom(real, way.Port).String())
	}
	if err != nil {
		return fmt.Errorf("opening a tunnel to %s: %w", to, err)
	}
	return nil
}

func (p *probe) close() {
	if p.capture != nil {
		_ = p.capture.Close()
	}
	for _, c := range []net.Conn{p.direct, p.tunnel} {
		if c != nil {
			_ = c.Close()
		}
	}
}

// repliesTo returns a filter for TCP segments to a port of this host.
func repliesTo(here netip.AddrPort) []bpf.Instruction {
	const (
		protocol4At = 9 // in the header of IPv4
		protocol6At = 6 // in the header of IPv6
	)
	loadProtocol := bpf.LoadAbsolute{Off: protocol4At, Size: 1}
	loadPort := []bpf.Instruction{
		bpf.LoadMemShift{Off: 0}, // the length of the IPv4 header
		bpf.LoadIndirect{Off: destinationPortAt, Size: 2},
	}
	if here.Addr().Is6() {
		loadProtocol.Off = protocol6At
		loadPort = []bpf.Instruction{bpf.LoadAbsolute{Off: rawip.Header6 + destinationPortAt, Size: 2}}
	}
	acceptOurPort := []bpf.Instruction{
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(here.Port()), SkipFalse: 1}, // to drop
		bpf.RetConstant{Val: snapLength},
	}
	toDrop := len(loadPort) + len(acceptOurPort)
	requireTCP := []bpf.Instruction{
		loadProtocol,
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.TCP, SkipFalse: uint8(toDrop)},
	}
	drop := []bpf.Instruction{bpf.RetConstant{Val: 0}}
	return slices.Concat(requireTCP, loadPort, acceptOurPort, drop)
}

// send sends a SYN to an address that has not replied yet. The server's own address comes first:
// its reply proves that the server is up, and shows the MAC address for the other packets.
func (p *probe) send() error {
	var err error
	if p.replies.own == noReply {
		syn := segment{from: p.from, to: p.real, seq: p.seq, flags: flagSYN}
		_, err = p.direct.Write(syn.packet().Payload)
	} else if p.replies.virtual == noReply {
		p.forwarded++
		err = p.forward(segment{from: p.from, to: p.virtual, seq: p.seq, flags: flagSYN})
	}
	unreachable := errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ECONNREFUSED)
	badProtocol := errors.Is(err, unix.EPROTO) || errors.Is(err, unix.ENOPROTOOPT)
	if unreachable || badProtocol {
		return nil // an ICMP error for an earlier segment
	}
	if err != nil {
		return fmt.Errorf("sending to %s: %w", p.real, err)
	}
	return nil
}

// forward sends a segment like a director: directly to the MAC address, or through the tunnel.
func (p *probe) forward(s segment) (err error) {
	b := s.packet().Encode()
	if p.tunnel == nil {
		_, err = p.capture.WriteTo(b, &packet.Addr{HardwareAddr: p.mac})
	} else {
		_, err = p.tunnel.Write(slices.Concat(p.header, b))
	}
	return err
}

// listen receives replies until the given time. It returns true once all expected replies have arrived.
func (p *probe) listen(until time.Time) (done bool, err error) {
	if err := p.capture.SetReadDeadline(until); err != nil {
		return false, err
	}
	buffer := make([]byte, snapLength)
	for {
		n, from, err := p.capture.ReadFrom(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		s, ok := parse(buffer[:n])
		if !ok {
			continue
		}
		answersSYN := s.to == p.from && s.ack == p.seq+1
		if !answersSYN {
			continue
		}
		got := accepted
		if s.flags&flagRST != 0 {
			got = refused
		}
		mac := from.(*packet.Addr).HardwareAddr
		switch {
		case s.from == p.real && p.replies.own == noReply:
			p.replies.own = got
			p.mac = bytes.Clone(mac)
			if err := p.send(); err != nil {
				return false, err
			}
		case s.from == p.virtual:
			if got == accepted { // close the connection
				_ = p.forward(segment{from: p.from, to: p.virtual, seq: s.ack, flags: flagRST})
			}
			if !bytes.Equal(mac, p.mac) {
				p.replies.fromOther = true
				continue
			}
			p.replies.virtual = got
			return true, nil
		}
	}
}
