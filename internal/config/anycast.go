package config

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// AnycastDummy is the default interface of an [[anycast]] block. Haldir creates it.
const AnycastDummy = "haldir0"

// Anycast is one [[anycast]] block: addresses that every healthy node has at the same time. A routing daemon announces
// them while they are on the interface.
type Anycast struct {
	Name      string
	Interface string
	Addresses []netip.Addr // of both families, at least one
	Track     []Tracker    // without weights
	// Linger is how long the node still accepts packets for an address that it has withdrawn.
	Linger time.Duration
	// KeepIfAllDown keeps the addresses while trackers or all real servers are down.
	KeepIfAllDown bool
	Notify        *Notify // may be nil
}

// AnycastNotifyStates returns the keys of Notify.On for an [[anycast]] block.
func AnycastNotifyStates() []string { return []string{"offered", "withdrawn", "any"} }

// HostPrefix returns the prefix that contains only one address.
func HostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// Block returns the block in the form of a [[vrrp]] block in which every node takes part. It has no settings of an election.
func (a Anycast) Block() VRRP {
	return VRRP{
		Name: a.Name, Interface: a.Interface, Priorities: Priorities{All: 1}, Priority: 1,
		Addresses: slicesx.Map(a.Addresses, HostPrefix), Track: a.Track, KeepIfAllDown: a.KeepIfAllDown,
	}
}

// Blocks returns all blocks that have addresses and trackers: the [[vrrp]] blocks, then Anycast.Block of the others.
// Their names are unique. The caller must not change the result.
func (c *Config) Blocks() []VRRP {
	return append(slices.Clip(c.VRRP), slicesx.Map(c.Anycast, Anycast.Block)...)
}

// IsAnycast reports whether a name is that of an [[anycast]] block.
func (c *Config) IsAnycast(block string) bool {
	return slices.ContainsFunc(c.Anycast, func(a Anycast) bool { return a.Name == block })
}

// ServicesOf returns the services at the addresses of a block.
func (c *Config) ServicesOf(block string) []Service {
	return slicesx.Filter(c.Services, func(s Service) bool { return s.VRRP == block })
}
