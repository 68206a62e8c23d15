package desired

import (
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// QuietTime is how long clients must send nothing before the inactive entries of IPVS count as closed connections. The
// kernel updates its counters of packets every 2 s.
const QuietTime = 4 * time.Second

// Traffic is a reading of the counters of some real servers of TCP services.
type Traffic struct {
	// Open counts the connections that certainly continue.
	Open uint32
	// Uncertain counts the entries that may be closed connections, which IPVS remembers for two minutes. It cannot tell
	// them from handshakes, or from connections that only one side has closed.
	Uncertain uint32
	Packets   uint64 // from the clients
}

func trafficOf(dest ipvsctl.LiveDest) Traffic {
	return Traffic{Open: dest.ActiveConns, Uncertain: dest.InactiveConns, Packets: dest.Stats.InPackets}
}

// TCPTraffic returns the traffic of all real servers of a TCP service.
func TCPTraffic(service ipvsctl.LiveService) (sum Traffic) {
	for _, dest := range service.Dests {
		sum = sum.Plus(trafficOf(dest))
	}
	return sum
}

// Plus returns the sum of two readings.
func (t Traffic) Plus(other Traffic) Traffic {
	return Traffic{Open: t.Open + other.Open, Uncertain: t.Uncertain + other.Uncertain, Packets: t.Packets + other.Packets}
}

// Activity follows the readings of a Traffic until its last connection has ended.
type Activity struct {
	Ended bool

	open    uint32
	packets uint64
	busyAt  time.Time // when a connection may last have been in use
}

// After returns the activity after a further reading.
func (a Activity) After(t Traffic, now time.Time) Activity {
	first := a.busyAt.IsZero()
	if first || t.Open > 0 || t.Packets != a.packets {
		a.busyAt = now
	}
	a.open = t.Open
	a.packets = t.Packets
	quiet := now.Sub(a.busyAt) >= QuietTime
	a.Ended = t.Open == 0 && (t.Uncertain == 0 || quiet)
	return a
}

// Activities has the activity of each real server that gets no new connections. It is immutable, and only meaningful
// for TCP.
type Activities map[tableEntry]Activity

// After returns the activities after a further reading.
func (all Activities) After(live ipvsctl.LiveTable, now time.Time) Activities {
	next := make(Activities)
	for _, service := range live {
		for _, dest := range service.Dests {
			if dest.Weight == 0 {
				entry := tableEntry{service.Key, dest.Key}
				next[entry] = all[entry].After(trafficOf(dest), now)
			}
		}
	}
	return next
}

// ended reports whether the last connection of a real server has ended at all its listeners.
func (all Activities) ended(s config.Service, real config.Real) bool {
	for _, listen := range ListenersOf(s, real) {
		activity, hasEntry := all[tableEntry{ServiceKey(s, listen), DestKey(real, listen)}]
		if hasEntry && !activity.Ended {
			return false
		}
	}
	return len(all) > 0
}

// open returns the connections of a real server at all its listeners.
func (all Activities) open(s config.Service, real config.Real) (sum uint32) {
	for _, listen := range ListenersOf(s, real) {
		sum += all[tableEntry{ServiceKey(s, listen), DestKey(real, listen)}].open
	}
	return sum
}
