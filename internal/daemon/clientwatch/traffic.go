// Package clientwatch finds out whether clients are served. Traffic follows the connections that pass IPVS, Inspector
// looks for what stops clients on this host, and Inputs.Findings combines both with the results of checks. Watcher
// reads the kernel for them. Evidence changes the verdict, but never a pool or an election.
package clientwatch

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// minFailures is how many attempts must fail, with no success since the first of them.
	minFailures = 3
	// minDatagrams replaces minFailures for UDP, where any stray datagram may get no answer.
	minDatagrams = 10
	// alarmDelay is how long attempts must keep failing before they raise an alarm.
	alarmDelay = 5 * time.Second
	// failureTTL is how long a failed attempt counts. The kernel keeps a half-open connection as long.
	failureTTL = time.Minute
	// shortFailureTTL replaces failureTTL for datagrams and refusals, and for a real server while other servers answer.
	// A scheduler such as wlc avoids a server with half-open connections, so that server could not show in time that it
	// was repaired.
	shortFailureTTL = 12 * time.Second
)

// Listener is a service of the IPVS table.
type Listener struct {
	Key      ipvsctl.ServiceKey
	Protocol ipvsctl.Protocol
	Marked   []config.Range // the addresses and ports that get the mark of Key
	// Replies is true if the real servers are known to answer datagrams. Some protocols, such as syslog, have no
	// answers.
	Replies bool
	// Tested is true if a real server passes a test at the virtual address. Such a test finds refusals.
	Tested bool
}

// Sample is the beginning of the connection table. The kernel lists it in the order of a hash, so each sample covers
// the same random share of all connections.
type Sample struct {
	Began   time.Time // when the reading began
	Entries []ipvsctl.Connection
	Whole   bool         // the table has no further entries
	Own     []netip.Addr // the addresses of this host; connections from them are health checks, not clients
	// Networks are those in which this host has an address.
	Networks []netip.Prefix
}

// fromNearby reports whether the client of a connection is in the network of its server.
func (s Sample) fromNearby(c ipvsctl.Connection) bool {
	return slices.ContainsFunc(s.Networks, func(network netip.Prefix) bool {
		return network.Contains(c.Client.Addr()) && network.Contains(c.Dest.Addr())
	})
}

// Traffic derives outcomes from successive readings of the kernel. The zero value is ready to use.
type Traffic struct {
	services map[ipvsctl.ServiceKey]*service
	flows    flows
	readTook [2]time.Duration // how long the last two readings of the counters took
}

// service is what Traffic remembers about one listener between two readings.
type service struct {
	Listener
	servers     map[ipvsctl.DestKey]*server // those that get new connections
	readings    uint32                      // how often the servers were counted
	sum         counters                    // of all servers, at the last reading
	nat         bool                        // the answers return through this director
	lastInbound time.Time                   // when packets last arrived
	answered    time.Time                   // when packets last returned through NAT
	replied     bool                        // a server has answered most datagrams
	resets      failures                    // the new connections through NAT that were reset since one completed
	// inUseUntil is when the next packet of the open connections is overdue.
	inUseUntil time.Time
	// unresponsive holds the clients that failed at a server which then served another client.
	unresponsive map[netip.Addr]bool
}

// server is what Traffic remembers about one real server of a listener.
type server struct {
	counters  counters  // at the last reading
	reading   uint32    // the value of service.readings when this server was last seen
	completed time.Time // when a connection last completed, or a datagram got an answer
	closed    time.Time // when the counters last showed more closed connections
	answered  time.Time // when packets last returned through NAT
	cleared   time.Time // when its failures were last reset; attempts that began earlier do not count
	full      bool      // it has reached its upper limit
	syns      streak    // the latest readings in which it got nothing but SYNs
	// The failed attempts by their symptoms. The first two come from the sample, the others from the counters.
	waiting, abandoned, refused, unreplied failures
}

// failures counts failed attempts, and holds the times of the first and the last one.
type failures struct {
	count       int
	nearby      int // those that are known to come from the network of their server
	first, last time.Time
}

func (f failures) allNearby() bool { return f.count > 0 && f.nearby == f.count }

// failuresAt returns a number of attempts that have failed at one time.
func failuresAt(at time.Time, count int) failures {
	return failures{count: count, first: at, last: at}
}

func (f *failures) add(other failures) {
	if other.count == 0 {
		return
	}
	if f.count == 0 || other.first.Before(f.first) {
		f.first = other.first
	}
	f.count += other.count
	f.nearby += other.nearby
	f.last = timex.Later(f.last, other.last)
}

// NeedsSample reports whether the connection table may show something new, given the present counters.
func (t *Traffic) NeedsSample(listeners []Listener, table ipvsctl.LiveTable) bool {
	if t.flows.pending {
		return true
	}
	for _, l := range listeners {
		if l.Protocol != ipvsctl.TCP {
			continue
		}
		live, _ := table.Find(l.Key)
		for _, d := range live.Dests {
			if t.hasChanged(l.Key, d) {
				return true
			}
		}
	}
	return false
}

// hasChanged reports whether a real server has had traffic since the last reading, or has to be watched from now on.
func (t *Traffic) hasChanged(key ipvsctl.ServiceKey, d ipvsctl.LiveDest) bool {
	s := t.services[key]
	if s == nil || s.servers[d.Key] == nil {
		return d.Weight > 0
	}
	before := s.servers[d.Key].counters
	gotPackets := d.Stats.InPackets != before.inPackets
	connsChanged := d.ActiveConns != before.active || d.InactiveConns > before.inactive
	return gotPackets || connsChanged
}

// Record adds a reading of the kernel, and returns the outcomes. The sample is nil if NeedsSample returned false.
func (t *Traffic) Record(
	now time.Time, listeners []Listener, table ipvsctl.LiveTable, sample *Sample,
) map[ipvsctl.ServiceKey]Service {
	services := make(map[ipvsctl.ServiceKey]*service, len(listeners))
	for _, l := range listeners {
		s := t.services[l.Key]
		if s == nil {
			s = new(service)
		}
		live, _ := table.Find(l.Key)
		s.Listener = l
		s.count(now, live.Dests)
		services[l.Key] = s
	}
	t.services = services
	if sample != nil {
		t.flows.follow(now, *sample, services)
	}
	outcomes := make(map[ipvsctl.ServiceKey]Service, len(services))
	for key, s := range services {
		outcomes[key] = s.outcome(now, t.flows.whole)
	}
	return outcomes
}
