package facts

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// Segment holds what LookAround observed on the network and in this host's firewall. LookAtFirewall only sets the
// firewall's fields: Disturbed, Busy, Generation, PacketTraces and Untraced.
type Segment struct {
	// Owners holds the ARP or neighbor discovery answers for each probed address. There's no entry if the probe failed.
	Owners map[Question][]arp.Answer
	// Adverts lists the distinct VRRP adverts that were heard. This host's own are only included with Look.OwnAdverts.
	Adverts []Advert
	// Answers says whether this host could connect to each service in Look.Connect. It's nil if there was none to try.
	Answers map[netip.AddrPort]bool
	// Listened is how long LookAround listened for adverts.
	Listened time.Duration
	// Late is the most that any of many short sleeps overran, which shows how busy the machine is.
	Late time.Duration
	// Clock is the state of the system clock; nil if it could not be read.
	Clock *Clock
	// Disturbed is true if the nftables rules changed while the test packets were being sent, so some traces may be
	// outdated.
	Disturbed bool
	// Busy is true if no test packet was sent, because another process was testing the firewall.
	Busy bool
	// Generation is the nftables ruleset generation that the test applies to. As long as nft.Generation returns this
	// value, the rules haven't changed since the test.
	Generation uint32
	// PacketTraces holds the paths that packets took through the firewall, both test packets and real traffic between
	// the nodes.
	PacketTraces []firewall.PacketTrace
	// Redirects is what Host.Redirects would have been during the test.
	Redirects []firewall.Redirect
	// StrictFilters are the strict reverse path filters that the firewall had during the test.
	StrictFilters []firewall.StrictFilter
	Untraced      string // why some or all PacketTraces are missing; empty if the test ran fully
	Unknown       []Unknown
}

// Question is an address to probe for with ARP or neighbor discovery, and the interface to send the probe on.
type Question struct {
	Interface string
	Address   netip.Addr
}

// Look tells LookAround what to observe, and for how long.
type Look struct {
	// Ask lists the addresses to probe with ARP or neighbor discovery, to see which hosts answer for them.
	Ask []Question
	// Own lists control probes: for each interface and family in Ask, an address that only this host has. Any other
	// host that answers for it is an ARP proxy, as in some cloud networks.
	Own    []Question
	Listen []string // the interfaces on which to listen for VRRP adverts
	// OwnAdverts also collects the adverts that this host sends, for example from a running keepalived.
	OwnAdverts bool
	// Packets lists the test packets to send through this host's firewall. If it's empty, the firewall isn't traced at
	// all.
	Packets []nftrace.Packet
	// Connect lists the TCP services to try connecting to. The results go into Segment.Answers.
	Connect []netip.AddrPort
	// For is how long to observe, from 100 ms to a minute.
	For time.Duration
}

// Advert is a received VRRP advert, valid or not.
type Advert struct {
	Interface string
	Source    netip.Addr
	Version   uint8
	VRID      uint8
	Priority  uint8
	Interval  time.Duration
	Addresses []netip.Addr
}

// AdvertSink is called with each parsed advert and the raw datagram it came in. The datagram is only valid during the
// call.
type AdvertSink func(Advert, vrrp.Datagram)

// The layout of a VRRP message (RFC 3768 and RFC 9568, section 5.1).
const (
	advertHeaderSize = 8
	typeMask         = 0x0f // of the first byte, whose upper half is the version
	typeAdvert       = 1
	vridAt           = 1
	priorityAt       = 2
	countAt          = 3
	centisecondsAt   = 4 // the interval of version 3
	centisecondsMask = 0x0fff
	secondsAt        = 5 // the interval of version 2
)

// parseAdvert parses the VRRP advert in an IP packet, ignoring any padding. It also accepts adverts that a VRRP router
// would drop, and only returns false if the packet isn't a version 2 or 3 advert at all.
func parseAdvert(packet []byte) (Advert, bool) {
	p, ok := rawip.Parse(packet)
	if !ok || p.Protocol != vrrp.Protocol {
		return Advert{}, false
	}
	payload := p.Payload
	if len(payload) < advertHeaderSize || payload[0]&typeMask != typeAdvert {
		return Advert{}, false
	}

	a := Advert{
		Source:   p.Source,
		Version:  payload[0] >> 4,
		VRID:     payload[vridAt],
		Priority: payload[priorityAt],
	}
	switch a.Version {
	case 2:
		a.Interval = time.Duration(payload[secondsAt]) * time.Second
	case 3:
		centiseconds := binary.BigEndian.Uint16(payload[centisecondsAt:]) & centisecondsMask
		a.Interval = time.Duration(centiseconds) * 10 * time.Millisecond
	default:
		return Advert{}, false
	}

	addresses := payload[advertHeaderSize:]
	size := p.Source.BitLen() / 8
	claimed := int(payload[countAt])
	present := len(addresses) / size
	count := min(claimed, present)
	for b := range slices.Chunk(addresses[:count*size], size) {
		addr, _ := netip.AddrFromSlice(b)
		a.Addresses = append(a.Addresses, addr)
	}
	return a, true
}
