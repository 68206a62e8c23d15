// Package evidence finds out whether clients are served. Traffic follows the connections that pass IPVS, Inspector
// looks for what stops clients on this host, and Inputs.Findings combines both with the results of checks. Watcher
// reads the kernel for them. Evidence changes the verdict, but never a pool or an election.
package evidence

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// minFailures is how many attempts must fail, with no success since the first of them.
	minFailures = 3
	// patience is how long attempts must fail.
	patience = 5 * time.Second
	// memory is how long a failed attempt counts. The kernel keeps a half-open connection as long.
	memory = time.Minute
	// lapse replaces memory for a real server while other servers answer. A scheduler such as wlc avoids a server with
	// half-open connections, so that server could not show in time that it was repaired.
	lapse = 12 * time.Second
)

// Listener is a service of the IPVS table.
type Listener struct {
	Key      ipvsctl.ServiceKey
	Protocol ipvsctl.Protocol
	Marked   []config.Range // the addresses and ports that get the mark of Key
	// Replies is true if the real servers are known to answer datagrams. Some protocols, such as syslog, have no answers.
	Replies bool
}

// Sample is the beginning of the connection table. The kernel lists it in the order of a hash, so each sample covers
// the same random share of all connections.
type Sample struct {
	Entries []ipvsctl.Connection
	Whole   bool         // the table has no further entries
	Own     []netip.Addr // of this host, whose checks are no clients
}

// Outcome is what clients got from a real server, or from all servers of a listener.
type Outcome struct {
	// Completed is when a TCP connection was last seen to complete, or an answer to return through NAT. Zero means never.
	Completed time.Time
	// Failed counts the attempts that have failed since then. It is zero until they are enough for an alarm.
	Failed int
	// Answers is true if answers return through this director although the attempts fail.
	Answers bool
}

// Service is what the clients of a listener got.
type Service struct {
	Outcome
	Servers map[ipvsctl.DestKey]Outcome // those that get new connections, unless nothing is known about them
	// Suspects are the servers at which attempts fail, if the field Failed is not zero.
	Suspects []netip.Addr
}

// Traffic derives outcomes from successive readings of the kernel. The zero value is ready to use.
type Traffic struct {
	services map[ipvsctl.ServiceKey]*service
	flows    flows
	readTook [2]time.Duration // how long the last two readings of the counters took
}

type service struct {
	Listener
	servers map[ipvsctl.DestKey]*server
	// deaf holds the clients that failed at a server which then served another client.
	deaf     map[netip.Addr]bool
	readings uint32 // how often the servers were counted
	replied  bool   // a server has answered most datagrams
}

type server struct {
	counters  counters // at the last reading
	completed time.Time
	answered  time.Time // when packets last returned through NAT
	cleared   time.Time // earlier attempts do not count
	sampled   failures  // according to the sample
	counted   failures  // according to the counters
	reading   uint32    // the last one that had this server; see service.readings
	repeated  bool      // counted includes repeated SYNs
}

// failures are failed attempts.
type failures struct {
	count       int
	first, last time.Time
}

func (f *failures) add(other failures) {
	if other.count == 0 {
		return
	}
	if f.count == 0 || other.first.Before(f.first) {
		f.first = other.first
	}
	f.count, f.last = f.count+other.count, later(f.last, other.last)
}

func (f failures) alarming(now time.Time) bool {
	return f.count >= minFailures && now.Sub(f.first) >= patience
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// NeedsSample reports whether the connection table may show something new, given the present counters.
func (t *Traffic) NeedsSample(listeners []Listener, table ipvsctl.LiveTable) bool {
	return t.flows.pending || slices.ContainsFunc(listeners, func(l Listener) bool {
		live, _ := table.Find(l.Key)
		return l.Protocol == ipvsctl.TCP && slices.ContainsFunc(live.Dests, func(d ipvsctl.LiveDest) bool {
			if s := t.services[l.Key]; s != nil && s.servers[d.Key] != nil {
				before := s.servers[d.Key].counters
				return d.Stats.Conns != before.conns || d.ActiveConns != before.active || d.InactiveConns > before.inactive
			}
			return d.Weight > 0
		})
	})
}

// Record adds a reading of the kernel, and returns the outcomes. The sample is nil if NeedsSample returned false.
func (t *Traffic) Record(now time.Time, listeners []Listener, table ipvsctl.LiveTable, sample *Sample) map[ipvsctl.ServiceKey]Service {
	services, large := make(map[ipvsctl.ServiceKey]*service, len(listeners)), !t.flows.whole
	if sample != nil {
		large = !sample.Whole
	}
	for _, l := range listeners {
		s := t.services[l.Key]
		if s == nil {
			s = new(service)
		}
		live, _ := table.Find(l.Key)
		s.Listener, services[l.Key] = l, s
		s.count(now, live.Dests, large)
	}
	t.services = services
	if sample != nil {
		t.flows.follow(now, *sample, services)
	}
	outcomes := make(map[ipvsctl.ServiceKey]Service, len(services))
	for key, s := range services {
		outcomes[key] = s.outcome(now)
	}
	return outcomes
}

// outcome judges a listener. It fails if enough attempts fail, and no server is known to work.
func (s *service) outcome(now time.Time) Service {
	var out Service
	var all failures
	works := false
	for _, r := range s.servers {
		f := s.failuresOf(r)
		all.add(f)
		out.Completed = later(out.Completed, r.completed)
		works = works || f.count == 0 && now.Sub(r.completed) < memory
	}
	if all.alarming(now) && !works {
		out.Failed = all.count
	}
	for key, r := range s.servers {
		f, o := s.failuresOf(r), Outcome{Completed: r.completed}
		o.Answers = f.count > 0 && r.answered.After(f.last.Add(-patience)) && r.answered.After(f.first.Add(patience/2))
		if f.alarming(now) && (!works || now.Sub(f.last) < lapse) {
			o.Failed = f.count
		}
		if out.Failed > 0 && f.count > 0 {
			out.Suspects, out.Answers = append(out.Suspects, key.Address), out.Answers || o.Answers
		}
		if o == (Outcome{}) {
			continue
		}
		if out.Servers == nil {
			out.Servers = make(map[ipvsctl.DestKey]Outcome, len(s.servers))
		}
		out.Servers[key] = o
	}
	slices.SortFunc(out.Suspects, netip.Addr.Compare)
	out.Suspects = slices.Compact(out.Suspects)
	return out
}

// failuresOf returns the failed attempts at a server.
func (s *service) failuresOf(r *server) failures {
	counts := r.repeated && s.Protocol == ipvsctl.TCP || s.Protocol == ipvsctl.UDP && (s.Replies || s.replied)
	if counts && r.counted.count > r.sampled.count && r.counted.last.After(r.counted.first) {
		return r.counted
	}
	return r.sampled
}

// clear forgets the failed attempts at a server.
func (r *server) clear(now time.Time) {
	r.cleared, r.sampled, r.counted, r.repeated = now, failures{}, failures{}, false
}
