package trace

import (
	"encoding/binary"
	"math/bits"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Frame is a captured frame.
type Frame struct {
	At        time.Time `json:"at"`
	Interface string    `json:"interface"`
	// Out is true if this host sent the frame.
	Out            bool           `json:"out"`
	From           string         `json:"from,omitempty"` // the name of the machine with SourceMAC
	To             string         `json:"to,omitempty"`
	SourceMAC      string         `json:"source_mac"`
	DestinationMAC string         `json:"destination_mac"`
	Outer          *Outer         `json:"outer,omitempty"`
	Protocol       uint8          `json:"protocol"`
	Source         netip.AddrPort `json:"source"`
	Destination    netip.AddrPort `json:"destination"`
	Flags          string         `json:"flags,omitempty"` // of TCP: "SYN", "SYN ACK"...
	Length         int            `json:"length"`          // of the IP packet, in bytes
}

const (
	etherLen = 14
	udpLen   = 8
)

// parseFrame parses an Ethernet frame with an IP packet, and the packet inside a tunnel
// packet. It ignores padding. It returns false for any other frame.
func parseFrame(b []byte) (Frame, bool) {
	if len(b) < etherLen {
		return Frame{}, false
	}
	f := Frame{DestinationMAC: net.HardwareAddr(b[:6]).String(), SourceMAC: net.HardwareAddr(b[6:12]).String()}
	kind := binary.BigEndian.Uint16(b[12:])
	p, ok := rawip.Parse(b[etherLen:])
	if !ok || (kind != rawip.EtherIPv4 && kind != rawip.EtherIPv6) {
		return Frame{}, false
	}
	f.Length = p.Length
	if by, header := tunnel(p); header >= 0 && header <= len(p.Payload) {
		if inner, ok := rawip.Parse(p.Payload[header:]); ok {
			f.Outer = &Outer{by.String(), p.Source, p.Destination}
			p = inner
		}
	}
	f.Protocol = p.Protocol
	var ports [2]uint16
	if carriesPorts(p.Protocol) && len(p.Payload) >= 4 {
		ports = [2]uint16{binary.BigEndian.Uint16(p.Payload), binary.BigEndian.Uint16(p.Payload[2:])}
	}
	f.Source = netip.AddrPortFrom(p.Source, ports[0])
	f.Destination = netip.AddrPortFrom(p.Destination, ports[1])
	if p.Protocol == rawip.TCP && len(p.Payload) >= 14 {
		f.Flags = flags(p.Payload[13])
	}
	return f, true
}

func carriesPorts(protocol uint8) bool {
	return protocol == rawip.TCP || protocol == rawip.UDP || protocol == rawip.SCTP
}

func flags(bits byte) string {
	var names []string
	for _, f := range []struct {
		bit  byte
		name string
	}{{2, "SYN"}, {16, "ACK"}, {1, "FIN"}, {4, "RST"}, {8, "PSH"}} {
		if bits&f.bit != 0 {
			names = append(names, f.name)
		}
	}
	return strings.Join(names, " ")
}

// Watch selects the frames to capture.
type Watch struct {
	Interfaces []string
	Client     netip.AddrPort // port 0 matches any port
	// Source is the address that replaces the client's with source NAT, or the zero value. Frames with that address belong
	// to the client if they have its port, so without a port none do.
	Source netip.Addr
	// Ends lists the far ends of the client's connections: the target and the real servers. The real servers are
	// included because their addresses appear in NAT packets.
	Ends     []netip.AddrPort
	Protocol uint8
}

// belongs reports whether a frame belongs to the client's traffic.
func (w Watch) belongs(f Frame) bool {
	if f.Protocol != w.Protocol {
		return false
	}
	client := func(a netip.AddrPort) bool {
		anyPort := a.Addr() == w.Client.Addr() && w.Client.Port() == 0
		return anyPort || a == w.Client || a == netip.AddrPortFrom(w.Source, w.Client.Port())
	}
	request := client(f.Source) && slices.Contains(w.Ends, f.Destination)
	reply := client(f.Destination) && slices.Contains(w.Ends, f.Source)
	return request || reply
}

const (
	// greOptions are the bits in GRE's first byte for the optional fields of 4 bytes each:
	// checksum, key and sequence number.
	greOptions = 0xb0
	// gueKind are the bits in GUE's first byte that are 0 if it carries a packet: the version
	// and the control flag. The other bits are the length of the options, in 32-bit words.
	gueKind = 0xe0
)

// tunnel returns the type of tunnel that p might belong to, and the length of the tunnel header. The length is -1 if p
// is not a tunnel packet. The port is ignored, because GUE can use any port. Other UDP payloads that begin like GUE
// hardly ever continue with a valid packet.
func tunnel(p rawip.Packet) (by ipvsctl.TunnelType, header int) {
	b := p.Payload
	switch {
	case p.Protocol == rawip.IPIP || p.Protocol == rawip.IPv6:
		return ipvsctl.IPIP, 0
	case p.Protocol == rawip.GRE && len(b) > 0:
		return ipvsctl.GRE, 4 + 4*bits.OnesCount8(b[0]&greOptions)
	case p.Protocol == rawip.UDP && beginsLikeGUE(b):
		return ipvsctl.GUE, udpLen + 4 + 4*int(b[udpLen])
	}
	return 0, -1
}

// beginsLikeGUE reports whether the payload of a UDP datagram could be a GUE header for an IP packet.
func beginsLikeGUE(datagram []byte) bool {
	if len(datagram) <= udpLen+1 {
		return false
	}
	inner := datagram[udpLen+1]
	return datagram[udpLen]&gueKind == 0 && (inner == rawip.IPIP || inner == rawip.IPv6)
}
