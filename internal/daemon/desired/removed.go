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
	draining := in.stillDraining(next.Pools)
	kept := slices.DeleteFunc(draining, func(r RemovedDest) bool {
		panics := next.Pools[r.Service.Key].State == api.PoolPanic
		return in.Probes.failed(r.Checks, in.Health) && !panics
	})
	newlyRemoved := in.unneededSorry(was, next.Pools)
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
	change := tableChange{was: was, roles: roles, now: now}
	for listen, s := range config.Listeners(before) {
		s := s.At(listen)
		hasLeft := func(key ipvsctl.ServiceKey, dest ipvsctl.DestKey) bool {
			return !stays[tableEntry{key, dest}]
		}
		for _, r := range change.removedAt(s, listen, hasLeft) {
			r.Checks = p.checksOfRemoved(s, listen, r.Dest.Key, old, next)
			gone = append(gone, r)
		}
	}
	return gone
}

// unneededSorry returns the sorry servers that the next pools no longer need.
func (in *Inputs) unneededSorry(was ipvsctl.Table, next map[ipvsctl.ServiceKey]Pool) []RemovedDest {
	var gone []RemovedDest
	change := tableChange{was: was, roles: in.Roles, now: in.Now}
	for listen, s := range config.Listeners(in.Config.Services) {
		if s.Pool.Sorry == nil {
			continue
		}
		s := s.At(listen)
		hasLeft := func(key ipvsctl.ServiceKey, dest ipvsctl.DestKey) bool {
			recovered := in.Pools[key].Sorry && !next[key].Sorry
			isSorry := s.Pool.Sorry != nil && dest == DestKey(*s.Pool.Sorry, listen)
			return recovered && isSorry
		}
		gone = append(gone, change.removedAt(s, listen, hasLeft)...)
	}
	return gone
}

// tableChange is the situation in which a desired table is replaced.
type tableChange struct {
	was   ipvsctl.Table // the previous table; canonical
	roles map[string]Role
	now   time.Time
}

// removedAt returns the servers of the previous table that have left a service at one listener and
// get time to drain.
func (c tableChange) removedAt(
	s config.Service,
	listen netip.AddrPort,
	hasLeft func(ipvsctl.ServiceKey, ipvsctl.DestKey) bool,
) []RemovedDest {
	router := s.Router(listen)
	key := ServiceKey(s, listen)
	byKey := func(w ipvsctl.Service, key ipvsctl.ServiceKey) int { return w.Key.Compare(key) }
	i, found := slices.BinarySearchFunc(c.was, key, byKey)
	mayDrain := s.Pool.Drain != 0 && c.roles[router].Holds()
	if !found || !mayDrain {
		return nil
	}
	now := c.now.Round(0) // strips the reading of the monotonic clock
	service := c.was[i]
	service.Dests = nil
	var gone []RemovedDest
	for _, dest := range c.was[i].Dests {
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
			entry := tableEntry{service: key, dest: DestKey(real, listen)}
			all[entry] = true
		}
		if s.Pool.Sorry != nil && withSorry(key) {
			entry := tableEntry{service: key, dest: DestKey(*s.Pool.Sorry, listen)}
			all[entry] = true
		}
	}
	return all
}

// addRemoved adds removed servers to a table if their connections pass through this node.
func (in *Inputs) addRemoved(table ipvsctl.Table) ipvsctl.Table {
	for _, r := range in.Removed {
		if !in.serves(r.Router, r.Service.Key) {
			continue
		}
		i := slices.IndexFunc(table, func(s ipvsctl.Service) bool { return s.Key == r.Service.Key })
		if i < 0 {
			table = append(table, r.Service)
			i = len(table) - 1
		}
		sameDest := func(d ipvsctl.Dest) bool { return d.Key == r.Dest.Key }
		if !slices.ContainsFunc(table[i].Dests, sameDest) {
			table[i].Dests = append(table[i].Dests, r.Dest)
		}
	}
	return table
}

// stillDraining returns the removed servers that are still draining. A drain ends when the server is
// configured again, when its router loses the address, or when the time is over.
func (in *Inputs) stillDraining(pools map[ipvsctl.ServiceKey]Pool) []RemovedDest {
	if len(in.Removed) == 0 {
		return nil
	}
	needsSorry := func(key ipvsctl.ServiceKey) bool { return pools[key].Sorry }
	configured := entriesOf(in.Config.Services, needsSorry)
	return slices.DeleteFunc(slices.Clone(in.Removed), func(r RemovedDest) bool {
		configuredAgain := configured[tableEntry{r.Service.Key, r.Dest.Key}]
		expired := !in.Now.Before(r.Until)
		addressLost := !in.serves(r.Router, r.Service.Key)
		return configuredAgain || expired || addressLost
	})
}

// Drained reports whether the entry has weight 0 and no connections, or does not exist. Until the weight in the kernel
// is 0, new connections may still arrive.
func (r RemovedDest) Drained(live ipvsctl.LiveTable) bool {
	service, _ := live.Find(r.Service.Key)
	dest := FindDest(service, r.Dest.Key)
	if dest == nil {
		return true
	}
	connections := dest.ActiveConns + dest.InactiveConns
	return dest.Weight == 0 && connections == 0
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
	for _, r := range removed {
		withPort := netip.AddrPortFrom(r.Dest.Key.Address, r.Dest.Key.Port)
		withoutPort := config.Real{Address: r.Dest.Key.Address}
		named := name == withPort.String() || name == withoutPort.String()
		if r.Name == order.Service && named {
			cut = append(cut, r)
		} else {
			kept = append(kept, r)
		}
	}
	return cut, kept
}
