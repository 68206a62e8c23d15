package ipvsctl

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// DefaultScheduler is the scheduler of a service without one, as in ipvsadm.
const DefaultScheduler = "wlc"

// Service is the desired state of a virtual service.
type Service struct {
	Key ServiceKey `json:"Key"`

	// Scheduler is the name of a scheduler in the kernel, at most 15 bytes. The default is wlc.
	Scheduler string `json:"Scheduler"`

	// Persistence is how long a client stays on its real server after its last connection: whole
	// seconds from 1 s to 31 days. Zero disables persistence.
	Persistence time.Duration `json:"Persistence"`
	// Engine is the name of a persistence engine, such as "sip", at most 15 bytes. If it is empty, clients are
	// recognized by their addresses. It requires Persistence.
	Engine string `json:"Engine"`
	// PersistencePrefix is a prefix length, up to 32 or 128. Persistence treats all clients of such a
	// network as one. Zero means that each address is a client of its own. It requires Persistence.
	PersistencePrefix uint8 `json:"PersistencePrefix"`

	Flags SchedFlags `json:"Flags"`

	// OnePacket schedules each datagram separately. It requires UDP or a firewall mark.
	OnePacket bool `json:"OnePacket"`

	Dests []Dest `json:"Dests"`
}

// Dest is one destination (real server) of a service.
type Dest struct {
	Key     DestKey `json:"Key"`
	Forward Forward `json:"Forward"`
	Weight  uint32  `json:"Weight"` // up to MaxWeight; zero means no new connections
	// Upper and Lower are connection thresholds. A destination that reaches Upper gets no new connections until it
	// falls below Lower. If Upper is zero, there is no limit. Lower must not exceed Upper, and defaults to three
	// quarters of Upper.
	Upper  uint32 `json:"Upper"`
	Lower  uint32 `json:"Lower"`
	Tunnel Tunnel `json:"Tunnel"` // requires TUN
}

// MaxWeight is the largest weight.
const MaxWeight = 65535

// Forward is a method to forward packets to a destination.
type Forward uint8

// The forwarding methods; the zero value is DR.
const (
	DR    Forward = iota // direct routing: rewrites only the MAC address
	TUN                  // sends packets through a tunnel
	NAT                  // rewrites address and port in both directions
	Local                // delivers packets to this host
)

var forwardNames = [...]string{DR: "dr", TUN: "tun", NAT: "nat", Local: "local"}

// String returns "dr", "tun", "nat", "local", or "forwarding method N".
func (f Forward) String() string {
	if int(f) < len(forwardNames) {
		return forwardNames[f]
	}
	return fmt.Sprintf("forwarding method %d", uint8(f))
}

// ParseForward is the inverse of String for the four methods.
func ParseForward(s string) (Forward, error) {
	if f := slices.Index(forwardNames[:], s); f >= 0 {
		return Forward(f), nil
	}
	return 0, fmt.Errorf("forwarding method %q is not one of dr, tun, nat, local", s)
}

// Tunnel is the encapsulation of packets with TUN. The zero value is IP in IP.
type Tunnel struct {
	Type  TunnelType  `json:"Type"`
	Port  uint16      `json:"Port"` // UDP port of the destination; required for GUE, and zero for other types
	Flags TunnelFlags `json:"Flags"`
}

// TunnelType is an encapsulation.
type TunnelType uint8

// The encapsulations, numbered as in the kernel.
const (
	IPIP TunnelType = 0
	GUE  TunnelType = 1
	GRE  TunnelType = 2
)

var tunnelNames = [...]string{IPIP: "ipip", GUE: "gue", GRE: "gre"}

// String returns "ipip", "gue", "gre", or "tunnel type N".
func (t TunnelType) String() string {
	if int(t) < len(tunnelNames) {
		return tunnelNames[t]
	}
	return fmt.Sprintf("tunnel type %d", uint8(t))
}

// TunnelFlags are options of an encapsulation.
type TunnelFlags uint16

// The options, numbered as in the kernel.
const (
	TunnelChecksum       TunnelFlags = 1 << 0 // GUE and GRE
	TunnelRemoteChecksum TunnelFlags = 1 << 1 // GUE, remote checksum offload
)

// SchedFlags are options of a scheduler. Each scheduler defines their meaning.
type SchedFlags uint8

// The options. Only the schedulers sh and mh use them, and neither uses SchedFlag3.
const (
	SchedFlag1 SchedFlags = 1 << iota
	SchedFlag2
	SchedFlag3

	// SchedFallback skips unavailable servers (sh, mh).
	SchedFallback = SchedFlag1
	// SchedPort includes the client's port in the hash (sh, mh).
	SchedPort = SchedFlag2
)

// String returns the flags in the notation of ipvsadm, such as "flag-1,flag-2".
func (f SchedFlags) String() string {
	var names []string
	for bit := range 8 {
		if f&(1<<bit) != 0 {
			names = append(names, fmt.Sprintf("flag-%d", bit+1))
		}
	}
	return strings.Join(names, ",")
}
