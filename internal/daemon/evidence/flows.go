package evidence

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// flows follows TCP connections from one sample to the next. Only a connection that completes between two samples is
// evidence: older ones stay in the table long after their server has failed.
type flows struct {
	known   map[flowKey]flow // nil before the first sample
	whole   bool             // the last sample was the whole table
	pending bool             // the last sample had half-open connections of clients, or failed attempts still count
}

type flowKey struct{ client, virtual, dest netip.AddrPort }

type flow struct {
	halfOpen bool
	since    time.Time // when it was first seen half-open; zero if its age is unknown
	expires  time.Time
	repeated bool // the client has sent its SYN again
	missed   bool // the last sample lacked it, as can happen while the table changes
}

// attempt is a half-open connection that was also in an earlier sample.
type attempt struct {
	flow
	client  netip.Addr
	service *service
	server  *server
	counted time.Time // the time from which attempts at the server counted before this sample
}

func keyOf(c ipvsctl.Connection) flowKey { return flowKey{c.Client, c.Virtual, c.Dest} }

// follow compares a sample with the previous one, and records the result in the servers.
func (f *flows) follow(now time.Time, sample Sample, services map[ipvsctl.ServiceKey]*service) {
	find, covered := finder(services), f.covered(sample)
	known := make(map[flowKey]flow, len(sample.Entries))
	for key, old := range f.known {
		if !old.missed {
			old.missed = true
			known[key] = old
		}
	}
	var attempts []attempt
	served, answered := make(map[netip.Addr]bool), make(map[*server]bool)
	f.pending = false
	for i, c := range sample.Entries {
		if c.Protocol != ipvsctl.TCP || c.Template() {
			continue
		}
		old, seen := f.known[keyOf(c)]
		fresh := seen || i < covered
		next := flow{halfOpen: c.State == "SYN_RECV" || c.State == "SYNACK", expires: now.Add(c.Expires)}
		if next.halfOpen && old.halfOpen {
			// Expires is in whole seconds.
			next.since, next.repeated = old.since, old.repeated || next.expires.Sub(old.expires) > 3*time.Second/2
		} else if next.halfOpen && fresh {
			next.since = now
		}
		known[keyOf(c)] = next
		s, r := find(c)
		switch {
		case r == nil || c.Learned || slices.Contains(sample.Own, c.Client.Addr()):
		case next.halfOpen:
			f.pending = true
			if old.halfOpen && !next.since.IsZero() {
				attempts = append(attempts, attempt{next, c.Client.Addr(), s, r, r.cleared})
			}
		case c.State != "NONE" && (old.halfOpen || fresh && !seen):
			served[c.Client.Addr()], answered[r] = true, true
			if c.State != "CLOSE" { // a reset can also be a refusal
				r.completed = now
			}
		}
	}
	f.known, f.whole = known, sample.Whole
	for r := range answered {
		r.clear(now)
	}
	blame(now, services, attempts, served, answered, sample.Whole)
	for _, s := range services {
		for _, r := range s.servers {
			f.pending = f.pending || r.sampled.count > 0
		}
	}
}

// covered returns how many entries of a sample are in the part of the table that the previous sample covered.
func (f *flows) covered(sample Sample) int {
	if f.whole {
		return len(sample.Entries)
	}
	for i, c := range slices.Backward(sample.Entries) {
		if _, seen := f.known[keyOf(c)]; seen {
			return i
		}
	}
	return 0
}

// blame counts the failed attempts at each server. A client counts only if it tries again, which the forged senders of
// a flood and most scanners do not. It does not count if it failed at a server that then served another client.
func blame(now time.Time, services map[ipvsctl.ServiceKey]*service, attempts []attempt, served map[netip.Addr]bool, answered map[*server]bool, whole bool) {
	deaf, tries := make(map[*service]map[netip.Addr]bool), make(map[netip.Addr]int)
	for _, a := range attempts {
		tries[a.client]++
		if !served[a.client] && (a.service.deaf[a.client] || answered[a.server] && !a.since.Before(a.counted)) {
			if deaf[a.service] == nil {
				deaf[a.service] = make(map[netip.Addr]bool)
			}
			deaf[a.service][a.client] = true
		}
	}
	for _, s := range services {
		s.deaf = deaf[s]
	}
	found := make(map[*server]failures)
	for _, a := range attempts {
		if a.since.Before(a.server.cleared) || a.service.deaf[a.client] {
			continue
		}
		// A part of the table may lack the few good connections beside a flood from one address. So it counts each
		// client only once.
		if whole && (a.repeated || tries[a.client] > 1) || a.repeated && tries[a.client] > 0 {
			f := found[a.server]
			f.add(failures{1, a.since, a.since})
			found[a.server] = f
			if !whole {
				tries[a.client] = 0
			}
		}
	}
	for _, s := range services {
		for _, r := range s.servers {
			// A sample that ends early, as on a busy machine, does not refute a larger one.
			if whole || found[r].count >= r.sampled.count || now.Sub(r.sampled.last) > memory {
				r.sampled = found[r]
			}
		}
	}
}

// finder returns a function that finds the listener and the real server of a connection. The server is nil if it is
// not watched.
func finder(services map[ipvsctl.ServiceKey]*service) func(ipvsctl.Connection) (*service, *server) {
	var marked []*service
	for key, s := range services {
		if key.FWMark != 0 && s.Protocol == ipvsctl.TCP {
			marked = append(marked, s)
		}
	}
	return func(c ipvsctl.Connection) (*service, *server) {
		address, port := c.Virtual.Addr(), c.Virtual.Port()
		s := services[ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: address, Port: port}]
		contains := func(r config.Range) bool {
			return r.From.Compare(address) <= 0 && address.Compare(r.To) <= 0 && r.FromPort <= port && port <= r.ToPort
		}
		if i := slices.IndexFunc(marked, func(s *service) bool { return slices.ContainsFunc(s.Marked, contains) }); i >= 0 {
			s = marked[i]
		}
		if s == nil {
			return nil, nil
		}
		if r := s.servers[ipvsctl.DestKey{Address: c.Dest.Addr(), Port: c.Dest.Port()}]; r != nil {
			return s, r
		}
		return s, s.servers[ipvsctl.DestKey{Address: c.Dest.Addr()}] // a server without a port gets all ports of a mark
	}
}
