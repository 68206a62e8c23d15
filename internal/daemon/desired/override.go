package desired

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Override is an operator's manual change to one real server of a service: a drain, a disable or a weight. The same
// type carries requests to put a node into maintenance; see Overrides.Split.
type Override = api.OverrideRecord

// Overrides is a list of overrides, with at most one of each kind per real server.
type Overrides []Override

// Of returns the overrides of one real server.
func (all Overrides) Of(service string, real config.Real) []api.Override {
	var list []api.Override
	name := real.String()
	for _, o := range all {
		if o.Service == service && o.Real == name {
			list = append(list, o.Override)
		}
	}
	return list
}

// ForPeers returns the overrides in the short form that status messages carry to the other nodes.
func (all Overrides) ForPeers() []peermsg.Override {
	return slicesx.Map(all, func(o Override) peermsg.Override {
		if o.What == api.OverrideWeight {
			o.What = peermsg.JoinOverride(o.What, o.Weight)
		}
		return peermsg.Override{Service: o.Service, Real: o.Real, What: o.What}
	})
}

// apply sets a real server's weight and mode according to its overrides.
func (m *member) apply(list []api.Override) {
	for _, o := range list {
		switch {
		case o.What == api.OverrideWeight:
			m.weight = o.Weight
		case o.What == api.OverrideDrain && o.Ended.IsZero():
			if m.mode == serving {
				m.mode = draining
			}
		default: // disabled, or its drain has ended
			m.mode = excluded
		}
	}
}

// FindReal looks up a real server by what an operator types. That's its name or its address, with a port if the
// service has several real servers at that address.
func FindReal(c *config.Config, service, name string) (config.Service, config.Real, error) {
	s, exists := slicesx.Find(c.Services, func(s config.Service) bool { return s.Name == service })
	if !exists {
		names := slicesx.Map(c.Services, func(s config.Service) string { return s.Name })
		return s, config.Real{}, api.Invalid("there is no service %q; there are: %s", service, safetext.List(names))
	}
	name = realName(name)
	names := slicesx.Map(s.Real, config.Real.String)
	if i := slices.Index(names, name); i >= 0 {
		return s, s.Real[i], nil
	}
	found := realsNamed(s, name)
	names = slicesx.Map(s.Real, config.Real.Label)
	switch len(found) {
	case 1:
		return s, found[0], nil
	case 0:
		return s, config.Real{}, api.Invalid("service %q has no real server %s; it has: %s",
			service, name, safetext.List(names))
	}
	return s, config.Real{}, api.Invalid("service %q has several real servers %s; name one of: %s",
		service, name, safetext.List(names))
}

// realsNamed returns all of a service's real servers that name could refer to. name must be normalized with realName.
func realsNamed(s config.Service, name string) []config.Real {
	return slicesx.Filter(s.Real, func(r config.Real) bool {
		return r.IsCalled(name) || r.String() == name || r.Address.String() == name || withListenersPort(s, r, name)
	})
}

// realName normalizes an address that an operator has typed, with or without a port. Anything else is returned
// unchanged.
func realName(typed string) string {
	withoutBrackets := strings.Trim(typed, "[]")
	if addr, err := netip.ParseAddr(withoutBrackets); err == nil {
		return addr.String()
	}
	if at, err := netip.ParseAddrPort(typed); err == nil {
		return at.String()
	}
	return typed
}

// withListenersPort reports whether name is the address of the server with the port of a listener.
// The status shows real servers in that form.
func withListenersPort(s config.Service, r config.Real, name string) bool {
	at, err := netip.ParseAddrPort(name)
	if err != nil || r.Port != 0 || at.Addr() != r.Address {
		return false
	}
	return slices.ContainsFunc(s.Listen, func(l netip.AddrPort) bool {
		return l.Port() == at.Port()
	})
}

// Obey applies an operator's order, such as drain or enable, to a copy of the overrides, and reports whether anything
// changed. by says who gave the order. An override that the order revokes stays in the copy, marked as revoked.
func (all Overrides) Obey(c *config.Config, order api.Order, by string, now time.Time) (Overrides, bool, error) {
	s, real, err := FindReal(c, order.Service, order.Real)
	if err != nil {
		return all, false, err
	}
	o := Override{
		Service:  s.Name,
		Real:     real.String(),
		Override: api.Override{By: by, At: now.Round(0), Reason: order.Reason},
		Stamp:    order.Stamp,
		Here:     order.Here,
	}
	same := func(e Override) bool {
		return e.Service == o.Service && e.Real == o.Real && e.What == o.What
	}
	switch order.Action {
	case "drain":
		o.What = api.OverrideDrain
		earlier, exists := slicesx.Find(all, same)
		alreadyEnded := exists && !earlier.Ended.IsZero()
		if alreadyEnded {
			return all, false, nil
		}
		timeout := s.Pool.Drain
		if order.Timeout != 0 {
			timeout = order.Timeout.Duration()
		}
		if timeout >= 0 { // a negative timeout means no limit
			o.Until = o.At.Add(timeout)
		}
	case "disable":
		o.What = api.OverrideDisable
	case "weight":
		if order.Weight > maxWeight {
			return all, false, fmt.Errorf("weight %d is out of range: 0 to %d", order.Weight, maxWeight)
		}
		o.What = api.OverrideWeight
		o.Weight = order.Weight
	case "undrain", "enable", "configured":
		o.What = api.RevokedBy(order.Action)
		o.Revoked = true
		if !slices.ContainsFunc(all, same) {
			return all, false, nil
		}
	default:
		return all, false, fmt.Errorf("unknown action %q: drain, undrain, disable, enable, weight, configured",
			order.Action)
	}
	others := slices.DeleteFunc(slices.Clone(all), same)
	return append(others, o), true, nil
}

// Revocation returns the record that revokes an override, for an order such as undrain or enable. Unlike Obey, it does
// so even if this node doesn't have that override. It returns nil for other orders and for unknown servers.
func Revocation(c *config.Config, order api.Order, by string, now time.Time) Overrides {
	s, real, err := FindReal(c, order.Service, order.Real)
	if err != nil || api.RevokedBy(order.Action) == "" {
		return nil
	}
	o := api.Override{What: api.RevokedBy(order.Action), By: by, At: now.Round(0), Reason: order.Reason}
	return Overrides{{Service: s.Name, Real: real.String(), Override: o, Stamp: order.Stamp, Revoked: true}}
}

// hasRealOf reports whether the config contains an override's real server, under exactly that name.
func hasRealOf(c *config.Config, o Override) bool {
	_, real, err := FindReal(c, o.Service, o.Real)
	return err == nil && real.String() == o.Real
}

// DropUnconfigured removes the overrides whose real servers are no longer in the config. It returns the rest, and a
// message for each one that it dropped.
func (all Overrides) DropUnconfigured(c *config.Config) (kept Overrides, dropped []string) {
	for _, o := range all {
		if !hasRealOf(c, o) {
			dropped = append(dropped, fmt.Sprintf("removed the override %q of real server %s of service %q, "+
				"set by %s: this real server is no longer configured",
				o.String(), o.Real, o.Service, o.By))
			continue
		}
		kept = append(kept, o)
	}
	return kept, dropped
}

// EndDrains returns a copy of the overrides with Ended set on each drain that's complete, and reports whether it set
// any. A drain is complete once the real server has weight 0 and no open connections on every listener, or when it
// times out. Only the node that holds the VIP can see the connections, so on other nodes a drain only ends by timing
// out.
//
// If persistent clients stay on a server at weight 0, any of them could open a new connection at any moment, so the
// drain also waits for their persistence templates to expire.
func (all Overrides) EndDrains(
	c *config.Config, r KernelReading, roles map[string]Role, now time.Time,
) (Overrides, bool) {
	next := slices.Clone(all)
	changed := false
	for i := range next {
		o := &next[i]
		drainInProgress := o.What == api.OverrideDrain && o.Ended.IsZero()
		if !drainInProgress {
			continue
		}
		s, real, err := FindReal(c, o.Service, o.Real)
		if err != nil {
			continue
		}
		count := CountReal(s, real, r.Live)
		allLoaded := count.services == len(ListenersOf(s, real))
		countIsComplete := r.OK && holdsAll(s, real, roles) && allLoaded
		hasTimeout := !o.Until.IsZero()
		timedOut := hasTimeout && !now.Before(o.Until)
		open := count.Active + count.Inactive
		idle := open == 0
		if ProtocolOf(&s) == ipvsctl.TCP { // only TCP shows which connections are open
			open = count.Active
			idle = idle || r.Activities.ended(s, real)
		}
		if count.Dests == 0 { // a failed check has removed the server, with the connections that it had
			open = r.Before.open(s, real)
		}
		hasSessions := c.KeepsClientsAtWeightZero(&s) && count.Templates > 0
		drained := countIsComplete && count.Weight == 0 && idle && !hasSessions
		if drained || timedOut {
			o.Ended = now.Round(0)
			changed = true
			if countIsComplete {
				o.Left = open
			}
			o.Uncounted = !r.OK && HoldsAny(s, real, roles)
		}
	}
	return next, changed
}

// KernelReading is a reading of the IPVS services that have draining real servers.
type KernelReading struct {
	Live ipvsctl.LiveTable
	// OK is true if Live was read without an error.
	OK bool
	// Activities is the draining servers' activity including this reading.
	Activities Activities
	// Before is their activity as of the previous reading.
	Before Activities
}

// RealCount sums up one real server's IPVS entries across all listeners of a service.
type RealCount struct {
	services         int    // how many of the server's listeners have their service in the kernel
	Dests            int    // how many of these services have an entry for the server
	Weight           uint32 // the highest weight of these entries
	Active, Inactive uint32 // connections
	Templates        uint32 // persistence templates, each of which binds a client to the server
}

// CountReal counts the entries and connections of a real server in the kernel's table.
func CountReal(s config.Service, real config.Real, live ipvsctl.LiveTable) RealCount {
	var c RealCount
	for _, listen := range ListenersOf(s, real) {
		service, ok := live.Find(ServiceKey(s, listen))
		if !ok {
			continue
		}
		c.services++
		if dest := FindDest(service, DestKey(real, listen)); dest != nil {
			c.Dests++
			c.Weight = max(c.Weight, dest.Weight)
			c.Active += dest.ActiveConns
			c.Inactive += dest.InactiveConns
			c.Templates += dest.PersistentConns
		}
	}
	return c
}

// ListenersOf returns the listeners at which a real server serves. If the service has listeners in both address
// families, it returns only those in the real server's family.
func ListenersOf(s config.Service, real config.Real) []netip.AddrPort {
	isReal := func(r config.Real) bool { return r.String() == real.String() }
	lacksReal := func(listen netip.AddrPort) bool {
		return !slices.ContainsFunc(s.At(listen).Real, isReal)
	}
	return slices.DeleteFunc(slices.Clone(s.Listen), lacksReal)
}

// HoldsAny reports whether this node holds the VIP of at least one listener that the real server serves.
func HoldsAny(s config.Service, real config.Real, roles map[string]Role) bool {
	for _, listen := range ListenersOf(s, real) {
		role := roles[s.Router(listen)]
		if role.Holds() {
			return true
		}
	}
	return false
}

// holdsAll reports whether this node holds the VIPs of all listeners that the real server serves.
func holdsAll(s config.Service, real config.Real, roles map[string]Role) bool {
	for _, listen := range ListenersOf(s, real) {
		role := roles[s.Router(listen)]
		if !role.Holds() {
			return false
		}
	}
	return true
}
