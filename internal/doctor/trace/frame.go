package trace

import (
	"encoding/binary"
	"math/bits"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Frame summarizes a captured Ethernet frame. For a tunnel packet, Protocol, Source, Destination and Flags describe the
// inner packet.
type Frame struct {
	At        time.Time `json:"at"`
	Interface string    `json:"interface"`
	// Out is true if this host sent the frame.
	Out            bool           `json:"out"`
	From           string         `json:"from,omitempty"` // the name of the host with SourceMAC, if known
	To             string         `json:"to,omitempty"`
	SourceMAC      string         `json:"source_mac"`
	DestinationMAC string         `json:"destination_mac"`
	Outer          *Outer         `json:"outer,omitempty"`
	Protocol       uint8          `json:"protocol"`
	Source         netip.AddrPort `json:"source"`
	Destination    netip.AddrPort `json:"destination"`
	Flags          string         `json:"flags,omitempty"` // TCP flags, such as "SYN" or "SYN ACK"
	Length         int            `json:"length"`          // of the outermost IP packet, in bytes
}

const (
	macLen      = 6
	etherTypeAt = 2 * macLen
	etherLen    = 14
	udpLen      = 8
	portsLen    = 4 // the two ports at the start of a TCP, UDP or SCTP header
	tcpFlagsAt  = 13
)

// parseFrame parses an Ethernet frame that contains an IP packet, unwrapping one level of tunnel and ignoring padding.
// It returns false for any other frame.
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

// tcpFlags lists the TCP flags that we show, in display order.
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

// Watch tells Capture which interfaces to listen on and whose traffic to report.
type Watch struct {
	Interfaces []string
	Client     netip.AddrPort // port 0 matches any port
	// Source is the address that replaces the client's under source NAT, or the zero value. Frames with this address
	// only count as the client's if they have the client's port, so none of them match unless Client has a port.
	Source netip.Addr
	// Ends lists the addresses that the client's packets may be sent to: the VIP and port, and also the real servers,
	// because NAT rewrites the destination to theirs.
	Ends     []netip.AddrPort
	Protocol uint8
}

// belongs reports whether f is one of the watched client's requests or a reply to it.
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
	// greOptions masks the bits in GRE's first byte that announce its optional 4-byte fields: checksum, key and
	// sequence number.
	greOptions = 0xb0
	// gueKind masks the version and the control flag in GUE's first byte, which are 0 if it carries a packet. The other
	// bits are the length of the options, in 32-bit words.
	gueKind = 0xe0
	// The lengths of the GRE and GUE headers without options.
	greLen = 4
	gueLen = 4
)

// tunnel returns the type of tunnel that p might belong to, and the offset of the inner packet in p.Payload. The offset
// is -1 if p isn't a tunnel packet. It ignores the UDP port, because GUE can use any port. False matches are rare,
// since other UDP payloads that start like GUE hardly ever continue with a valid IP packet.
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
