package config

import (
	"net/netip"
	"slices"
	"sync"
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

// Block returns the block in the form of a [[vrrp]] block in which every node takes part. It has no settings of an
// election.
func (a Anycast) Block() VRRP {
	return VRRP{
		Name:          a.Name,
		Interface:     a.Interface,
		Priorities:    Priorities{All: 1},
		Priority:      1,
		Addresses:     slicesx.Map(a.Addresses, HostPrefix),
		Track:         a.Track,
		KeepIfAllDown: a.KeepIfAllDown,
	}
}

// Blocks returns all blocks that have addresses and trackers: the [[vrrp]] blocks, then Anycast.Block of the others.
// Their names are unique. The caller must not change the result.
func (c *Config) Blocks() []VRRP {
	if x := c.indexed(); x != nil {
		return x.blocks
	}
	return c.listBlocks()
}

func (c *Config) listBlocks() []VRRP {
	anycast := slicesx.Map(c.Anycast, Anycast.Block)
	all := append(slices.Clip(c.VRRP), anycast...) // Clip makes append copy c.VRRP
	return slices.Clip(all)
}

// IsAnycast reports whether a name is that of an [[anycast]] block.
func (c *Config) IsAnycast(block string) bool {
	if x := c.indexed(); x != nil {
		return x.names[block]
	}
	return slices.ContainsFunc(c.Anycast, func(a Anycast) bool { return a.Name == block })
}

// ServicesOf returns the services at the addresses of a block.
func (c *Config) ServicesOf(block string) []Service {
	if x := c.indexed(); x != nil {
		return slicesx.Map(x.services[block], func(i int) Service { return c.Services[i] })
	}
	return slicesx.Filter(c.Services, func(s Service) bool { return s.VRRP == block })
}

// anycastIndex speeds up the lookups that callers repeat for each [[anycast]] block.
type anycastIndex struct {
	owner    *Config // the frozen Config; the index is not valid for a copy of it
	once     sync.Once
	blocks   []VRRP           // the result of Config.Blocks
	names    map[string]bool  // the names of the [[anycast]] blocks
	services map[string][]int // maps the name of a block to the positions of its services in Config.Services
}

// indexed returns the index, and builds it on first use. It returns nil unless c is frozen and has [[anycast]] blocks.
func (c *Config) indexed() *anycastIndex {
	index := c.anycast
	frozen := index != nil && index.owner == c
	if !frozen || len(c.Anycast) == 0 {
		return nil
	}
	index.once.Do(func() {
		index.blocks = c.listBlocks()
		index.names = make(map[string]bool, len(c.Anycast))
		for _, a := range c.Anycast {
			index.names[a.Name] = true
		}
		index.services = make(map[string][]int)
		for i := range c.Services {
			block := c.Services[i].VRRP
			index.services[block] = append(index.services[block], i)
		}
	})
	return index
}
