package ipvsctl

import (
	"cmp"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Table is the desired state of an IPVS table.
type Table []Service

// Canonical returns the table in canonical form: sorted by key, with IPv4-mapped addresses as IPv4, with all defaults,
// and with zero in fields that have no meaning in their context. It does not modify t, and returns t itself if t is
// already canonical.
func (t Table) Canonical() Table {
	if t.isCanonical() {
		return t
	}
	c := slicesx.Map(t, Service.canonical)
	slices.SortStableFunc(c, compareServices)
	return c
}

func (t Table) isCanonical() bool {
	for i := range t {
		outOfOrder := i > 0 && t[i-1].Key.Compare(t[i].Key) > 0
		if outOfOrder || !t[i].isCanonical() {
			return false
		}
	}
	return true
}

func compareServices(a, b Service) int { return a.Key.Compare(b.Key) }
func compareDests(a, b Dest) int       { return a.Key.Compare(b.Key) }

// sameSettings reports whether two services are equal, apart from their destinations.
func (s *Service) sameSettings(o *Service) bool {
	return s.Key == o.Key &&
		s.Scheduler == o.Scheduler &&
		s.Flags == o.Flags &&
		s.OnePacket == o.OnePacket &&
		s.Persistence == o.Persistence &&
		s.PersistencePrefix == o.PersistencePrefix &&
		s.Engine == o.Engine
}

// canonicalSettings returns the service in canonical form without its destinations.
func (s Service) canonicalSettings() Service {
	s.Dests = nil
	s.Key.Address = s.Key.Address.Unmap()
	s.Scheduler = cmp.Or(s.Scheduler, DefaultScheduler)
	switch {
	case s.Persistence == 0:
		s.PersistencePrefix = 0
	case s.PersistencePrefix == 0:
		s.PersistencePrefix = hostPrefix(s.Key.AddressFamily())
	}
	return s
}

// hostPrefix returns the prefix length of a single address.
func hostPrefix(f Family) uint8 {
	if f == IPv6 {
		return 128
	}
	return 32
}

func (s Service) canonical() Service {
	c := s.canonicalSettings()
	c.Dests = make([]Dest, len(s.Dests))
	for i, d := range s.Dests {
		c.Dests[i] = d.canonical(c.Key)
	}
	slices.SortStableFunc(c.Dests, compareDests)
	return c
}

func (s *Service) isCanonical() bool {
	if c := s.canonicalSettings(); !c.sameSettings(s) {
		return false
	}
	for i := range s.Dests {
		outOfOrder := i > 0 && s.Dests[i-1].Key.Compare(s.Dests[i].Key) > 0
		if outOfOrder || !s.Dests[i].isCanonical(s.Key) {
			return false
		}
	}
	return true
}

// canonical fills in the service's port if the destination has no port. If the service has no port either, the port
// stays zero, which means that IPVS keeps the port of each packet.
func (d Dest) canonical(service ServiceKey) Dest {
	d.Key.Address = d.Key.Address.Unmap()
	d.Key.Port = cmp.Or(d.Key.Port, service.Port)
	return d
}

func (d *Dest) isCanonical(service ServiceKey) bool {
	lacksPort := d.Key.Port == 0 && service.Port != 0
	return !d.Key.Address.Is4In6() && !lacksPort
}
