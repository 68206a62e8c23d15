package facts

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// Segment holds the observations of LookAround. LookAtFirewall sets only Disturbed, PacketTraces and Untraced.
type Segment struct {
	// Owners are the stations that answered each question.
	Owners map[Question][]arp.Answer
	// Adverts are the VRRP adverts of other routers, without repetitions.
	Adverts []Advert
	// Answers has the result of snat.Answers for each service in Look.Connect. It is nil if there is none.
	Answers map[netip.AddrPort]bool
	// Listened is how long LookAround listened for adverts.
	Listened time.Duration
	// Late is the longest delay in waking from many short sleeps. It shows how busy the machine is.
	Late time.Duration
	// Clock is the state of the system clock; nil if it could not be read.
	Clock *Clock
	// Disturbed is true if the rules changed between the test packets, so that some have met outdated rules.
	Disturbed bool
	// Busy is true if no test packet was sent, because another process was testing the firewall.
	Busy bool
	// Generation is what nft.Generation returns for as long as the rules are those that the test packets have met.
	Generation uint32
	// PacketTraces are the paths that packets took through the firewall. If some are missing, Untraced is the reason.
	PacketTraces []firewall.PacketTrace
	Untraced     string
	Unknown      []Unknown
}

// Question is an address to look for on an interface.
type Question struct {
	Interface string
	Address   netip.Addr
}

// Look selects the observations of LookAround.
type Look struct {
	// Ask lists the addresses whose owners to find, by ARP or neighbour discovery.
	Ask []Question
	// Own has an address that only this host has, for each interface and family in Ask. A station that answers for it
	// answers in the name of other hosts, as the network of some clouds does.
	Own    []Question
	Listen []string // interfaces, for VRRP adverts
	// OwnAdverts also collects the adverts that this host sends, such as those of a keepalived.
	OwnAdverts bool
	// Packets are test packets for the firewall of this host. If there are none, the firewall is not observed.
	Packets []nftrace.Packet
	// Connect lists TCP services to connect to.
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

// AdvertSink receives an advert and its packet, which is valid only during the call.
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

// parseAdvert parses the VRRP message in an IP packet, and ignores padding. It also accepts
// adverts that a router would drop.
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
