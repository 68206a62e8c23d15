package vrrp

import (
	"errors"
	"fmt"
	"net/netip"
)

const (
	// MaxDatagram is the size of the longest datagram over IPv4: the longest IPv4 header and
	// the longest message.
	MaxDatagram = 60 + headerLen + 4*MaxAddresses + authLen + trailerLen
	// MaxDatagram6 is the size of the longest datagram over IPv6, without the header, which
	// the kernel removes.
	MaxDatagram6 = headerLen + 16*MaxAddresses + trailerLen
)

// ErrNoSource means that an interface has no address to send adverts from, because it has only VIPs or no addresses at
// all. Errors from Port.Source wrap it.
var ErrNoSource = errors.New("no non-virtual address to send from")

// ErrSourcePending is a more specific ErrNoSource, returned while the kernel is still checking an IPv6 address for
// duplicates.
var ErrSourcePending = fmt.Errorf("%w yet: the kernel is still looking for duplicates of it", ErrNoSource)

// ErrNoCarrier is wrapped by errors about an interface that exists, but is down or has no
// carrier.
var ErrNoCarrier = errors.New("no carrier")

// ErrFirewall is wrapped by errors of Port.Send and Port.SendTo if this host's firewall drops the message.
var ErrFirewall = errors.New("the firewall of this host drops sent adverts")

// Network gives a Speaker access to this node's interfaces and to a timer. Package vrrpsock implements it for Linux,
// and package vrrptest in memory.
type Network interface {
	// Open opens an interface for IPv4. It fails if the interface does not exist or is down;
	// the Speaker tries again later.
	Open(ifname string) (Port, error)
	// Open6 is like Open, for IPv6.
	Open6(ifname string) (Port, error)
	// Timer returns the most precise timer that this node has.
	Timer() Timer
}

// Open opens a Port on cfg's interface, for cfg's IP family.
func Open(net Network, cfg *RouterConfig) (Port, error) {
	if cfg.Family() == IPv6 {
		return net.Open6(cfg.Interface)
	}
	return net.Open(cfg.Interface)
}

// Port sends and receives VRRP messages on one interface over one family. One goroutine may
// call Send, SendTo and Receive while another is in Wait and a third one calls Source and
// Listen.
type Port interface {
	// Source returns the interface address that the rule chooses. It returns an error that
	// wraps ErrNoSource if there is none, or ErrSourcePending if there will be one soon. Any
	// other error means that the port has become unusable.
	Source(rule SourceRule) (netip.Addr, error)
	// Send sends messages to the family's multicast group. It never blocks. It returns the
	// number of messages sent; if some were not sent, the error belongs to the first unsent message.
	Send(source netip.Addr, messages [][]byte) (int, error)
	// SendTo is like Send, for messages that have a destination (To) or another interface (Via).
	SendTo(source netip.Addr, messages []Outgoing) (int, error)
	// Wait returns when Receive has packets or an error to return. It returns net.ErrClosed
	// after Close.
	Wait() error
	// Receive fills into with the packets that have arrived, and returns how many it stored. It never blocks. Each
	// datagram's Payload points into its Buffer. Receive returns net.ErrClosed after Close.
	Receive(into []Datagram) (int, error)
	// Listen limits the received packets to these VRIDs, as far as the port can do that.
	// Messages that are too short to have a VRID count as VRID 0.
	Listen(vrids VRIDs) error
	// Close closes the port and unblocks Wait.
	Close() error
}

// EarlyPort is implemented by Ports that can receive packets before this host's firewall drops them.
type EarlyPort interface {
	Port
	// ListenEarly makes Receive also return the packets of these VRIDs as they arrive at the
	// interface, with Datagram.Early set. Packets that pass the firewall are then returned twice.
	ListenEarly(vrids VRIDs) error
}

// PausablePort is an EarlyPort that slows down all other traffic on its interface once ListenEarly has been used, and
// that can be paused to avoid this cost.
type PausablePort interface {
	EarlyPort
	// PauseEarly stops receiving packets ahead of the firewall, and removes the cost to other traffic, until the next
	// ListenEarly. Both calls may take tens of milliseconds.
	PauseEarly() error
}

// Outgoing is an encoded VRRP message and where to send it.
type Outgoing struct {
	To      netip.Addr // zero means the family's multicast group
	Via     string     // for multicast: see RouterConfig.Via
	Message []byte     // must not be modified
}

// Datagram is one received IP packet with VRRP's protocol number, 112. Its payload hasn't been checked yet.
type Datagram struct {
	Source      netip.Addr // without zone
	Destination netip.Addr
	TTL         uint8  // or hop limit
	Payload     []byte // the VRRP message, with the length from the IP header
	Early       bool   // received before the firewall, see EarlyPort
	Buffer      []byte // provided by the caller of Receive, see Datagrams
}

// Datagrams returns n Datagrams with buffers for the longest message of either family. Each buffer has one extra byte,
// so that a message that is too long can be detected.
func Datagrams(n int) []Datagram {
	const size = max(MaxDatagram, MaxDatagram6) + 1
	all := make([]Datagram, n)
	for i := range all {
		all[i].Buffer = make([]byte, size)
	}
	return all
}

// VRIDs is a set of VRIDs, one bit each.
type VRIDs [8]uint32

// Add adds a VRID to the set.
func (v *VRIDs) Add(vrid uint8) {
	bit := uint32(1) << (vrid % 32)
	v[vrid/32] |= bit
}

// Has reports whether the set contains the VRID.
func (v *VRIDs) Has(vrid uint8) bool {
	bit := uint32(1) << (vrid % 32)
	return v[vrid/32]&bit != 0
}
