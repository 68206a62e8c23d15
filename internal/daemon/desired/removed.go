package desired

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// RemovedDest is a real server that was removed from a service but gets time to finish its connections.
// Until then it keeps its entry with weight 0.
type RemovedDest struct {
	Service ipvsctl.Service `json:"service"` // without destinations
	Dest    ipvsctl.Dest    `json:"dest"`
	Router  string          `json:"router"` // the virtual router with the address of the service
	Since   time.Time       `json:"since"`
	Until   time.Time       `json:"until"`
	// Name is the name of the service. It is empty in the files of releases before 0.4.0.
	Name   string        `json:"name,omitempty"`
	Checks RemovedChecks `json:"checks,omitzero"`
}

// ComputeNext computes the desired state. Servers of the previous table that were removed keep their
// entries while they drain and pass their checks. It returns these servers, and whether they differ from
// Inputs.Removed.
func (in Inputs) ComputeNext(was ipvsctl.Table) (next State, removed []RemovedDest, changed bool) {
	if in.Probes == nil {
		in.Probes = NewProbes(in.Config, in.Removed...)
	}
	next = Compute(in)
	draining := stillDraining(in.Removed, in.Config, next.Pools, in.Roles, in.Now)
	kept := slices.DeleteFunc(draining, func(p RemovedDest) bool {
		return in.Probes.failed(p.Checks, in.Health) && next.Pools[p.Service.Key].State != PoolPanic
	})
	newlyRemoved := unneededSorry(in.Config, was, in.Pools, next.Pools, in.Roles, in.Now)
	if len(kept) == len(in.Removed) && len(newlyRemoved) == 0 {
		return next, in.Removed, false
	}
	in.Removed = append(kept, newlyRemoved...)
	return Compute(in), in.Removed, true
}

// Removed returns the servers that the new configuration removes from a service. It finds them in the
// previous table, which must be canonical. The probes are those of the old configuration.
func (p *Probes) Removed(
	was ipvsctl.Table, old, next *config.Config, roles map[string]Role, now time.Time,
) []RemovedDest {
	var gone []RemovedDest
	before, after := config.Different(old, next)
	withSorry := func(ipvsctl.ServiceKey) bool { return true }
	stays := entriesOf(after, withSorry)
	for listen, s := range config.Listeners(before) {
		hasLeft := func(key ipvsctl.ServiceKey, dest ipvsctl.DestKey) bool {
			return !stays[tableEntry{key, dest}]
		}
		for _, r := range removedAt(was, s.At(listen), listen, roles, now, hasLeft) {
			r.Checks = p.checksOfRemoved(s.At(listen), listen, r.Dest.Key, old, next)
			gone = append(gone, r)
		}
	}
	return gone
}

// unneededSorry returns the sorry servers that are no longer needed.
func unneededSorry(
	c *config.Config,
	was ipvsctl.Table,
	before, after map[ipvsctl.ServiceKey]Pool,
	roles map[string]Role,
	now time.Time,
) []RemovedDest {
	var gone []RemovedDest
	for listen, s := range config.Listeners(c.Services) {
		if s.Pool.Sorry == nil {
			continue
		}
		s := s.At(listen)
		hasLeft := func(key ipvsctl.ServiceKey, dest ipvsctl.DestKey) bool {
			recovered := before[key].Sorry && !after[key].Sorry
			return recovered && s.Pool.Sorry != nil && dest == DestKey(*s.Pool.Sorry, listen)
		}
		gone = append(gone, removedAt(was, s, listen, roles, now, hasLeft)...)
	}
	return gone
}

// removedAt returns the servers of the previous table that have left a service at one listener and
// get time to drain.
func removedAt(
	was ipvsctl.Table,
	s config.Service,
	listen netip.AddrPort,
	roles map[string]Role,
	now time.Time,
	hasLeft func(ipvsctl.ServiceKey, ipvsctl.DestKey) bool,
) []RemovedDest {
	router := s.Router(listen)
	key := ServiceKey(s, listen)
	byKey := func(w ipvsctl.Service, key ipvsctl.ServiceKey) int { return w.Key.Compare(key) }
	i, found := slices.BinarySearchFunc(was, key, byKey)
	if s.Pool.Drain == 0 || !roles[router].Holds() || !found {
		return nil
	}
	now = now.Round(0) // strips the reading of the monotonic clock
	service := was[i]
	service.Dests = nil
	var gone []RemovedDest
	for _, dest := range was[i].Dests {
		if hasLeft(key, dest.Key) {
			dest.Weight = 0
			gone = append(gone, RemovedDest{
				Service: service,
				Dest:    dest,
				Name:    s.Name,
				Router:  router,
				Since:   now,
				Until:   now.Add(s.Pool.Drain),
			})
		}
	}
	return gone
}

// tableEntry identifies a destination in a table.
type tableEntry struct {
	service ipvsctl.ServiceKey
	dest    ipvsctl.DestKey
}

// entriesOf returns the table entries for all real servers of the given services. It includes a service's sorry server
// if the function withSorry returns true for that service.
func entriesOf(services []config.Service, withSorry func(ipvsctl.ServiceKey) bool) map[tableEntry]bool {
	all := make(map[tableEntry]bool)
	for listen, s := range config.Listeners(services) {
		key := ServiceKey(*s, listen)
		s := s.At(listen)
		for _, real := range s.Real {
			all[tableEntry{key, DestKey(real, listen)}] = true
		}
		if s.Pool.Sorry != nil && withSorry(key) {
			all[tableEntry{key, DestKey(*s.Pool.Sorry, listen)}] = true
		}
	}
	return all
}

// addRemoved adds removed servers to a table if their router holds the address.
func addRemoved(table ipvsctl.Table, removed []RemovedDest, roles map[string]Role) ipvsctl.Table {
	for _, p := range removed {
		if !roles[p.Router].Holds() {
			continue
		}
		i := slices.IndexFunc(table, func(s ipvsctl.Service) bool { return s.Key == p.Service.Key })
		if i < 0 {
			table = append(table, p.Service)
			i = len(table) - 1
		}
		sameDest := func(d ipvsctl.Dest) bool { return d.Key == p.Dest.Key }
		if !slices.ContainsFunc(table[i].Dests, sameDest) {
			table[i].Dests = append(table[i].Dests, p.Dest)
		}
	}
	return table
}

// stillDraining returns the removed servers that are still draining. A drain ends when the server is
// configured again, when its router loses the address, or when the time is over.
func stillDraining(
	removed []RemovedDest,
	c *config.Config,
	pools map[ipvsctl.ServiceKey]Pool,
	roles map[string]Role,
	now time.Time,
) []RemovedDest {
	if len(removed) == 0 {
		return nil
	}
	configured := entriesOf(c.Services, func(key ipvsctl.ServiceKey) bool { return pools[key].Sorry })
	return slices.DeleteFunc(slices.Clone(removed), func(p RemovedDest) bool {
		configuredAgain := configured[tableEntry{p.Service.Key, p.Dest.Key}]
		expired := !now.Before(p.Until)
		return configuredAgain || expired || !roles[p.Router].Holds()
	})
}

// Drained reports whether the entry has weight 0 and no connections, or does not exist. Until the weight in the kernel
// is 0, new connections may still arrive.
func (p RemovedDest) Drained(live ipvsctl.LiveTable) bool {
	service, _ := live.Find(p.Service.Key)
	dest := FindDest(service, p.Dest.Key)
	if dest == nil {
		return true
	}
	return dest.Weight == 0 && dest.ActiveConns+dest.InactiveConns == 0
}

// Disabled splits removed servers into those that an operator's order cuts off, and the others. A removed server has no
// configuration to override, so it accepts only the action "disable", and cannot be enabled again.
func Disabled(removed []RemovedDest, c *config.Config, order api.Order) (cut, kept []RemovedDest) {
	_, _, err := FindReal(c, order.Service, order.Real)
	configured := err == nil
	if configured || order.Action != "disable" {
		return nil, removed
	}
	name := realName(order.Real)
	for _, p := range removed {
		withPort := netip.AddrPortFrom(p.Dest.Key.Address, p.Dest.Key.Port)
		withoutPort := config.Real{Address: p.Dest.Key.Address}
		named := name == withPort.String() || name == withoutPort.String()
		if p.Name == order.Service && named {
			cut = append(cut, p)
		} else {
			kept = append(kept, p)
		}
	}
	return cut, kept
}
