package vrrp

import (
	"net/netip"
	"slices"
	"time"
)

// A router that uses every advert the firewall drops can't end up as a second master, but it also defeats a firewall
// that only admits the other nodes. So once the firewall is known to admit those nodes, the router only uses a dropped
// advert if one of them could have sent it.

// maxAdmitted is how many senders a router remembers whose adverts have passed the firewall.
const maxAdmitted = 8

// Partners describes a virtual router's other nodes, as far as the caller knows them without their adverts.
type Partners struct {
	// Count is how many other nodes there are. With zero, the router uses every advert that the firewall drops.
	Count int `json:"count"`
	// Addresses lists the known source addresses of their adverts.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Priority is the highest priority that any of them is known to be able to advertise.
	Priority uint8 `json:"priority,omitempty"`
	// Admitted is set if this host's firewall has let traffic from each of them through. The router also works that out
	// from their adverts.
	Admitted bool `json:"admitted,omitempty"`
	// StandingBy is set if each of them currently reports that it isn't master.
	StandingBy bool `json:"standing_by,omitempty"`
}

// SetPartners replaces what the Speaker knows about the other nodes, by router name. This lets a firewall that only
// admits those nodes keep other hosts out of the election. The caller must not modify the map afterward.
func (s *Speaker) SetPartners(byRouter map[string]Partners) {
	s.post(func(_ time.Time, l *loop) { l.partners = byRouter })
}

// admittedSender is a host whose adverts have passed the firewall.
type admittedSender struct {
	address  netip.Addr
	priority uint8 // the highest that it has advertised
}

// admit records an advert that has passed the firewall.
func (a *arrival) admit(from netip.Addr, priority uint8) {
	from = from.WithZone("")
	for i := range a.admitted {
		if sender := &a.admitted[i]; sender.address == from {
			sender.priority = max(sender.priority, priority)
			return
		}
	}
	if len(a.admitted) == maxAdmitted {
		a.admitted = slices.Delete(a.admitted, 0, 1)
	}
	a.admitted = append(a.admitted, admittedSender{address: from, priority: priority})
}

// knows reports whether an address belongs to another node.
func (a *arrival) knows(p Partners, address netip.Addr) bool {
	address = address.WithZone("")
	hasAddress := func(s admittedSender) bool { return s.address == address }
	return slices.Contains(p.Addresses, address) || slices.ContainsFunc(a.admitted, hasAddress)
}

// shutsOut reports whether the firewall dropped an advert on purpose, because none of the other nodes could have sent
// it.
func (a *arrival) shutsOut(p Partners, from netip.Addr, priority uint8) bool {
	if p.Count == 0 || a.dropsPartner || a.knows(p, from) {
		return false
	}
	located := len(p.Addresses)
	highest := p.Priority
	for _, sender := range a.admitted {
		highest = max(highest, sender.priority)
		if !slices.Contains(p.Addresses, sender.address) {
			located++
		}
	}
	allLocated := located >= p.Count
	switch {
	case allLocated && p.StandingBy:
		return true
	case allLocated || p.Admitted:
		// A node may have been renumbered, or use an address that we haven't seen yet, so only its priority is a clue.
		return priority > highest
	}
	return false // the firewall may be closed to everyone
}
