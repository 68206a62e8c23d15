// Package nftrace asks the kernel which rules of nftables decide on a packet. It traces test packets, which
// never leave this host, and the packets that the nodes send one another.
package nftrace

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// Packet is a test packet.
type Packet struct {
	// In is the interface on which the packet seems to arrive, and Out is the interface on which it leaves. If both are
	// set, the packet is forwarded.
	In, Out string
	// Next is the next hop of a sent packet, if that differs from its destination, as with DR.
	Next                netip.Addr
	Source, Destination netip.AddrPort
	Protocol            uint8 // the IP protocol; zero means an ARP request, and ICMPv6 means a neighbor solicitation
	Part                Part
	Tracking            Tracking
}

// Forwarded reports whether the packet passes through this host, as the reply of a real server does.
func (p Packet) Forwarded() bool { return p.In != "" && p.Out != "" }

// Part is the place of a packet in its connection.
type Part uint8

// The parts of a connection.
const (
	First     Part = iota // SYN
	Answer                // SYN and ACK
	Later                 // ACK
	End                   // FIN and ACK
	TooBig                // the ICMP error "packet too big" about a reply, in place of a packet of the protocol
	Truncated             // a UDP datagram that's shorter than its header says, which conntrack considers invalid
)

// Tracking is what connection tracking knows of the connection of a packet.
type Tracking uint8

// The kinds of tracking. An entry lasts until the session ends, and applies to all packets with the same addresses and
// ports. A forwarded packet is the reply of its entry.
const (
	NoEntry     Tracking = iota // it does not know the connection, so an Answer and an End are invalid
	Untracked                   // it ignores the packet; a forwarded packet cannot have this kind
	HalfOpen                    // it has seen only the first packet, so later ones are invalid
	Established                 // it has seen both directions
)

// HasEntry reports whether connection tracking has an entry for the connection.
func (t Tracking) HasEntry() bool { return t == HalfOpen || t == Established }

// Trace is the path of a packet through the rules.
type Trace struct {
	// Test is the number of the test packet, beginning with zero; -1 for a packet between nodes.
	Test int
	// In and Out are the indexes of the interfaces at the first hook.
	In, Out            int
	Network, Transport []byte // the first bytes of the headers
	Steps              []Step
	// TranslatedTo is the address that destination NAT has given the packet; zero if it has kept its destination.
	TranslatedTo netip.Addr
	// TranslatedPort is the same for the port of a TCP or UDP packet.
	TranslatedPort uint16
}

// Step is a rule that matched, or the policy at the end of a chain.
type Step struct {
	Family       uint8 // NFPROTO_INET and so on
	Table, Chain string
	Handle       uint64 // of the rule; zero for the policy
	Jump         string // the chain where the packet continues, if the rule says so
	Drops        bool
	Mark         uint32 // of the packet after this step
}

// Families maps the numbers of the nftables families to their names.
var Families = map[uint8]string{1: "inet", 2: "ip", 3: "arp", 5: "netdev", 10: "ip6"}

func (s Step) String() string {
	what := "policy"
	if s.Handle != 0 {
		what = fmt.Sprintf("rule with handle %d", s.Handle)
	}
	return fmt.Sprintf("%s of chain %s of table %s %s", what, s.Chain, Families[s.Family], s.Table)
}

// tableName is the name of our tables. The prefixes of our chains show whether a packet is a test packet or
// a packet between nodes, and whether it has passed all rules.
const (
	tableName       = "haldir-doctor"
	testPrefix      = "test-"
	directorsPrefix = "directors-"
	endPrefix       = "end-"
)

func (t Trace) last() Step {
	if len(t.Steps) == 0 {
		return Step{}
	}
	return t.Steps[len(t.Steps)-1]
}

// Arrived reports whether the packet passed all rules.
func (t Trace) Arrived() bool {
	last := t.last()
	return last.Table == tableName && strings.HasPrefix(last.Chain, endPrefix)
}

// Dropped returns the last step, and whether that step dropped the packet. A drop by our own table does not count.
func (t Trace) Dropped() (Step, bool) {
	last := t.last()
	ours := last.Table == tableName
	return last, last.Drops && !ours
}

// Mark returns the last mark of the packet and the step that set it.
func (t Trace) Mark() (mark uint32, by Step) {
	mark = t.last().Mark
	// Go back to the step since which the packet has had this mark.
	for _, step := range slices.Backward(t.Steps) {
		if step.Mark != mark {
			break
		}
		by = step
	}
	return mark, by
}

// Ends returns the protocol and the addresses of the packet. The addresses are invalid if it is not an IP packet.
func (t Trace) Ends() (protocol uint8, source, destination netip.Addr) {
	p, _ := rawip.Parse(t.Network)
	return p.Protocol, p.Source, p.Destination
}

// event is a message of the kernel about one step.
type event struct {
	id uint32 // identifies the packet; later packets can reuse the ID
	// Only the first event in each base chain has the interfaces and headers.
	packet Trace
	step   Step
}

// add adds the next event of the packet.
func (t *Trace) add(e event) {
	t.Steps = append(t.Steps, e.step)
	_, _, original := t.Ends()
	_, _, current := e.packet.Ends()
	if current.IsValid() && current != original {
		t.TranslatedTo = current
	}
	if port := e.packet.DestinationPort(); port != 0 && port != t.DestinationPort() {
		t.TranslatedPort = port
	}
}

// DestinationPort returns the port that a TCP or UDP packet was sent to, and zero for other packets.
func (t Trace) DestinationPort() uint16 {
	const portAt = 2
	protocol, _, _ := t.Ends()
	if (protocol != rawip.TCP && protocol != rawip.UDP) || len(t.Transport) < portAt+2 {
		return 0
	}
	return binary.BigEndian.Uint16(t.Transport[portAt:])
}

// assemble joins the events of each packet. A packet begins in one of our first chains.
func assemble(events []event) []Trace {
	var traces []Trace
	current := map[uint32]int{}       // by packet ID: the index in traces of the latest packet with that ID
	inFirstChain := map[uint32]bool{} // by packet ID: its previous event was in one of our first chains
	for _, e := range events {
		test := strings.HasPrefix(e.step.Chain, testPrefix)
		ofDirectors := strings.HasPrefix(e.step.Chain, directorsPrefix)
		first := e.step.Table == tableName && (test || ofDirectors)
		newPacket := first && !inFirstChain[e.id]
		if newPacket {
			e.packet.Test = -1
			if test {
				e.packet.Test = numberOf(e.packet.Network)
			}
			current[e.id] = len(traces)
			traces = append(traces, e.packet)
		}
		if i, known := current[e.id]; known {
			traces[i].add(e)
		}
		inFirstChain[e.id] = first
	}
	return traces
}
