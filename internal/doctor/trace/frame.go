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
	macLen      = 6
	etherTypeAt = 2 * macLen
	etherLen    = 14
	udpLen      = 8
	portsLen    = 4 // the two ports at the start of a TCP, UDP or SCTP header
	tcpFlagsAt  = 13
)

// parseFrame parses an Ethernet frame with an IP packet, and the packet inside a tunnel
// packet. It ignores padding. It returns false for any other frame.
func parseFrame(b []byte) (Frame, bool) {
	if len(b) < etherLen {
		return Frame{}, false
	}
	f := Frame{
		DestinationMAC: net.HardwareAddr(b[:macLen]).String(),
		SourceMAC:      net.HardwareAddr(b[macLen:etherTypeAt]).String(),
	}
	etherType := binary.BigEndian.Uint16(b[etherTypeAt:])
	isIP := etherType == rawip.EtherIPv4 || etherType == rawip.EtherIPv6
	p, ok := rawip.Parse(b[etherLen:])
	if !ok || !isIP {
		return Frame{}, false
	}
	f.Length = p.Length

	by, header := tunnel(p)
	mayBeTunnel := header >= 0
	if mayBeTunnel && header <= len(p.Payload) {
		if inner, ok := rawip.Parse(p.Payload[header:]); ok {
			f.Outer = &Outer{Type: by.String(), Source: p.Source, Destination: p.Destination}
			p = inner
		}
	}

	f.Protocol = p.Protocol
	var sourcePort, destinationPort uint16
	if carriesPorts(p.Protocol) && len(p.Payload) >= portsLen {
		sourcePort = binary.BigEndian.Uint16(p.Payload)
		destinationPort = binary.BigEndian.Uint16(p.Payload[2:])
	}
	f.Source = netip.AddrPortFrom(p.Source, sourcePort)
	f.Destination = netip.AddrPortFrom(p.Destination, destinationPort)
	if p.Protocol == rawip.TCP && len(p.Payload) > tcpFlagsAt {
		f.Flags = flags(p.Payload[tcpFlagsAt])
	}
	return f, true
}

func carriesPorts(protocol uint8) bool {
	return protocol == rawip.TCP || protocol == rawip.UDP || protocol == rawip.SCTP
}

// tcpFlags are the flags of a TCP header, in the order in which they are shown.
var tcpFlags = []struct {
	bit  byte
	name string
}{{0x02, "SYN"}, {0x10, "ACK"}, {0x01, "FIN"}, {0x04, "RST"}, {0x08, "PSH"}}

func flags(bits byte) string {
	var names []string
	for _, f := range tcpFlags {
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
		translated := a == netip.AddrPortFrom(w.Source, w.Client.Port())
		return anyPort || a == w.Client || translated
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
	// The lengths of the two headers without options.
	greLen = 4
	gueLen = 4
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
		optionWords := bits.OnesCount8(b[0] & greOptions)
		return ipvsctl.GRE, greLen + 4*optionWords
	case p.Protocol == rawip.UDP && beginsLikeGUE(b):
		optionWords := int(b[udpLen])
		return ipvsctl.GUE, udpLen + gueLen + 4*optionWords
	}
	return 0, -1
}

// beginsLikeGUE reports whether the payload of a UDP datagram could be a GUE header for an IP packet.
func beginsLikeGUE(datagram []byte) bool {
	if len(datagram) <= udpLen+1 {
		return false
	}
	inner := datagram[udpLen+1]
	carriesPacket := datagram[udpLen]&gueKind == 0
	carriesIP := inner == rawip.IPIP || inner == rawip.IPv6
	return carriesPacket && carriesIP
}
