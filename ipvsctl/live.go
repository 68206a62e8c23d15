package ipvsctl

import (
	"net/netip"
	"slices"
	"time"
)

// Stats holds the counters of a service or destination since it was added or its counters were reset, and the kernel's
// estimates of the current rates.
type Stats struct {
	Conns                             uint64
	InPackets, OutPackets             uint64
	InBytes, OutBytes                 uint64
	ConnsPerSec                       uint64
	InPacketsPerSec, OutPacketsPerSec uint64
	InBytesPerSec, OutBytesPerSec     uint64
}

// LiveService is a service in the kernel's table. Its destinations are in Dests. The field Dests of the embedded
// Service is nil.
type LiveService struct {
	Service
	Stats Stats
	Dests []LiveDest
	// Irregular describes a setting that Service cannot express, such as
	// "persistence netmask 0.255.255.255". It is usually empty. An irregular service differs from
	// every desired one, so Plan updates it.
	Irregular string
}

// LiveDest is a destination in the kernel's table.
type LiveDest struct {
	Dest
	ActiveConns     uint32 // established
	InactiveConns   uint32 // in any other state
	PersistentConns uint32 // persistence templates that point here
	Stats           Stats
}

// LiveTable is the kernel's table of one network namespace, with services and destinations sorted by
// key.
type LiveTable []LiveService

// Spec returns the service with its destinations, but without counters.
func (s LiveService) Spec() Service {
	spec := s.Service
	spec.Dests = make([]Dest, len(s.Dests))
	for i, d := range s.Dests {
		spec.Dests[i] = d.Dest
	}
	return spec
}

// Entries returns how many entries of the kernel's connection table belong to the destinations of t: connections in any
// state, and persistence templates.
func (t LiveTable) Entries() (sum uint64) {
	for _, s := range t {
		for _, d := range s.Dests {
			sum += uint64(d.ActiveConns) + uint64(d.InactiveConns) + uint64(d.PersistentConns)
		}
	}
	return sum
}

// Table returns the Spec of every service.
func (t LiveTable) Table() Table {
	table := make(Table, len(t))
	for i, s := range t {
		table[i] = s.Spec()
	}
	return table
}

// Find returns the service with the given key. The table must be sorted.
func (t LiveTable) Find(key ServiceKey) (LiveService, bool) {
	i, found := slices.BinarySearchFunc(t, key, func(s LiveService, k ServiceKey) int { return s.Key.Compare(k) })
	if !found {
		return LiveService{}, false
	}
	return t[i], true
}

// Sort sorts services and destinations by key, in place.
func (t LiveTable) Sort() {
	slices.SortFunc(t, compareLiveServices)
	for _, s := range t {
		slices.SortFunc(s.Dests, compareLiveDests)
	}
}

// sorted returns t if it is sorted, else a sorted copy.
func sorted(t LiveTable) LiveTable {
	hasUnsortedDests := func(s LiveService) bool {
		return !slices.IsSortedFunc(s.Dests, compareLiveDests)
	}
	servicesSorted := slices.IsSortedFunc(t, compareLiveServices)
	if servicesSorted && !slices.ContainsFunc(t, hasUnsortedDests) {
		return t
	}
	t = slices.Clone(t)
	for i := range t {
		t[i].Dests = slices.Clone(t[i].Dests)
	}
	t.Sort()
	return t
}

func compareLiveServices(a, b LiveService) int { return a.Key.Compare(b.Key) }
func compareLiveDests(a, b LiveDest) int       { return a.Key.Compare(b.Key) }

// Connection is one entry of the kernel's connection table.
type Connection struct {
	Protocol Protocol       // zero for a persistence template by firewall mark
	Client   netip.AddrPort // with port 0 in a persistence template
	Virtual  netip.AddrPort // the address of the service; in a template by firewall mark, the address is the mark
	Dest     netip.AddrPort // the real server
	State    string         // as the kernel names it, such as "ESTABLISHED"
	Expires  time.Duration  // time until the entry is deleted unless a packet arrives, in whole seconds
	// Learned is true if the entry came from another node through connection sync.
	Learned bool
}

// Template reports whether the entry is a persistence template. A template is not a connection: it records the real
// server of a persistent client.
func (c Connection) Template() bool { return c.Client.Port() == 0 }
