// Package clientwatch finds out whether clients are really being served. A node can hold the VIP and pass all its
// health checks while clients get no answer, for example because the firewall blocks the port or the replies take the
// wrong route. The package has two sources of evidence:
//
//   - Traffic follows real clients' connections through IPVS. Every few seconds it gets a reading, which consists of
//     each real server's counters and, if those have changed, a sample: the first few thousand entries of the
//     connection table. A TCP connection that gets past its handshake between two samples shows that clients are
//     served. One that stays half-open while the client repeats its SYN is a failed attempt.
//   - Inspector examines this host. It checks that tracked servers listen on the VIPs and that servers accept
//     their clients, and sends test packets through the firewall. It also watches the conntrack table and the
//     permissions of the programs that checks run.
//
// A Watcher runs both outside the director's loop and hands the loop a Report. Inputs.Findings then combines that with
// the health check results into one Finding per [[vrrp]] block: an outage, a doubt, or proof that clients are served. A
// listener, throughout the package, is one IPVS service: one listen address or firewall mark of a [[service]] block.
//
// Port scans and half-open monitoring probes look much like failing clients, so many of the rules here are about
// telling them apart. Failed attempts change the verdict, but never take a server out of its pool or change a priority.
// An outage on the master does cut short a backup's catch-up wait before it preempts (see package policy).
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
	// minFailures is how many connection attempts must fail, with no success since the first one, before we raise an
	// alarm.
	minFailures = 3
	// minDatagrams replaces minFailures for UDP, where any stray datagram may go unanswered.
	minDatagrams = 10
	// alarmDelay is how long clients' connection attempts must keep failing before we raise an alarm.
	alarmDelay = 5 * time.Second
	// failureTTL is how long a failed connection attempt keeps counting. It matches how long the kernel keeps a
	// half-open connection.
	failureTTL = time.Minute
	// shortFailureTTL replaces failureTTL for unanswered datagrams, for refused connections, and for a real server that
	// fails while others answer. A scheduler such as wlc avoids a server with half-open connections, so that server
	// would get no chance to show in time that it has been fixed.
	shortFailureTTL = 12 * time.Second
)

// Listener is an IPVS service whose traffic we watch: one listen address or firewall mark of a [[service]] block.
type Listener struct {
	Key      ipvsctl.ServiceKey
	Protocol ipvsctl.Protocol
	Marked   []config.Range // the addresses and ports that get Key's firewall mark, if it has one
	// Replies is true if the real servers are known to answer UDP datagrams. Some protocols, such as syslog, never
	// answer.
	Replies bool
	// Tested is true if a real server passes a check that's sent to the VIP. Such a check would notice refused
	// connections, so we don't have to infer them from clients that give up.
	Tested bool
}

// Sample is the first part of the IPVS connection table. The kernel lists connections in hash order, so every sample
// covers the same random share of them.
type Sample struct {
	Began   time.Time // when we started reading the table
	Entries []ipvsctl.Connection
	Whole   bool         // Entries is the entire table
	Own     []netip.Addr // this host's addresses; connections from them are health checks, not clients
	// Networks are the subnets in which this host has an address.
	Networks []netip.Prefix
}

// fromNearby reports whether a connection's client and real server are both in the same one of this host's subnets.
// With NAT, the server's replies to such a client bypass this node.
func (s Sample) fromNearby(c ipvsctl.Connection) bool {
	return slices.ContainsFunc(s.Networks, func(network netip.Prefix) bool {
		return network.Contains(c.Client.Addr()) && network.Contains(c.Dest.Addr())
	})
}

// Traffic works out whether clients get answers, by comparing successive readings of the IPVS counters and connection
// table. The zero value is ready to use.
type Traffic struct {
	services map[ipvsctl.ServiceKey]*service
	flows    flows
	readTook [2]time.Duration // how long the last two readings of the counters took
}

// service is what Traffic remembers about one IPVS service from one reading of the kernel to the next.
type service struct {
	Listener
	servers     map[ipvsctl.DestKey]*server // the real servers that get new connections
	readings    uint32                      // how many times the counters have been read
	sum         counters                    // the total over all real servers, at the last reading
	nat         bool                        // replies return through this node
	lastInbound time.Time                   // when packets from clients last arrived
	answered    time.Time                   // when replies last returned through NAT
	replied     bool                        // a real server has answered at least half of its datagrams
	resets      failures                    // new NAT connections that were reset since one last completed
	// inUseUntil is when the open connections will count as idle, unless they carry another packet first.
	inUseUntil time.Time
	// unresponsive holds the clients whose handshakes failed at a real server that then served another client. Their
	// failures aren't held against the servers.
	unresponsive map[netip.Addr]bool
}

// server is what Traffic remembers about one real server of an IPVS service from one reading to the next.
type server struct {
	counters  counters  // as of the last reading
	reading   uint32    // the value of service.readings when this server was last seen
	completed time.Time // when a TCP handshake last completed, or a datagram got an answer
	closed    time.Time // when the number of inactive (closed) connections last grew
	answered  time.Time // when replies last returned through NAT
	cleared   time.Time // when its failures were last cleared; attempts that began earlier don't count
	full      bool      // it has reached its upper connection limit
	syns      streak    // the latest run of readings in which it received nothing but SYNs
	// The failed attempts, by symptom: the client keeps repeating its SYN (waiting), the client gave up after one SYN
	// (abandoned), the server sent a reset (refused), or a datagram got no answer (unreplied). The first two come from
	// the connection table, and the others from the counters.
	waiting, abandoned, refused, unreplied failures
}

// failures counts clients' failed connection attempts, and holds the times of the first and the last one.
type failures struct {
	count       int
	nearby      int // how many are known to come from their real server's subnet
	first, last time.Time
}

// allNearby reports whether there are failed attempts and all of them come from their real server's subnet.
func (f failures) allNearby() bool { return f.count > 0 && f.nearby == f.count }

// failuresAt returns a record of count connection attempts that all failed at the same time.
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

// NeedsSample reports whether it's worth reading the connection table, given the current counters in table. It is if a
// TCP service has had traffic or has a new real server, or if we're still following half-open connections or failures.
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

// hasChanged reports whether a real server has had traffic since the last reading, or has only just started getting new
// connections.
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

// Record takes a new reading of the IPVS counters (table) and connection table (sample), and returns how each
// listener's clients are faring. Pass a nil sample if NeedsSample returned false. It forgets any listener that isn't in
// listeners.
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
