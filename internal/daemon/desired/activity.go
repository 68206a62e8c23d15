package desired

import (
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// QuietTime is how long clients must send nothing before IPVS's inactive connections count as closed. It covers two
// updates of the kernel's packet counters, which happen every 2 s.
const QuietTime = 4 * time.Second

// Traffic is one reading of the IPVS counters for one or more real servers of TCP services.
type Traffic struct {
	// Open counts the connections that are definitely still open, which IPVS calls active.
	Open uint32
	// Uncertain counts the connections that IPVS calls inactive. They may be closed ones, which it remembers for two
	// minutes, but it can't tell those from handshakes or half-closed connections.
	Uncertain uint32
	// Packets counts the packets received from clients.
	Packets uint64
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

// Activity follows successive Traffic readings to find out when the last connection has ended.
type Activity struct {
	// Ended is true if no connection is open, and any uncertain ones have been quiet for QuietTime.
	Ended bool

	open    uint32
	packets uint64
	busyAt  time.Time // when a connection may last have been in use
}

// After returns the activity updated with a new reading.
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

// Activities holds the Activity of each real server that has weight 0 in the kernel, to show when its drain is
// complete. It's immutable, and only meaningful for TCP.
type Activities map[tableEntry]Activity

// After returns the activities updated with a new reading of the IPVS table. Servers that no longer have weight 0 there
// are dropped.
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

// ended reports whether a real server's last connection has ended on all of the service's listeners. It's false if no
// activities have been recorded at all.
func (all Activities) ended(s config.Service, real config.Real) bool {
	for _, listen := range ListenersOf(s, real) {
		activity, hasEntry := all[tableEntry{ServiceKey(s, listen), DestKey(real, listen)}]
		if hasEntry && !activity.Ended {
			return false
		}
	}
	return len(all) > 0
}

// open returns the number of open connections to a real server, summed over the service's listeners.
func (all Activities) open(s config.Service, real config.Real) (sum uint32) {
	for _, listen := range ListenersOf(s, real) {
		sum += all[tableEntry{ServiceKey(s, listen), DestKey(real, listen)}].open
	}
	return sum
}
