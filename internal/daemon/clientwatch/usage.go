package clientwatch

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

const (
	// usageMemory is how long a port counts as used after its last connection.
	usageMemory = 10 * time.Minute
	// usageShare limits the load of many sockets: the pause is at least this many times as long as their reading.
	usageShare = 100
	// busyPause is the pause between two watches on a busy host, because a watch costs the kernel time for each socket.
	busyPause = time.Minute
	// minShort is how many short connections make a port used. A single one may be a scan.
	minShort = 3
)

// usage remembers at which ports of the virtual addresses this host has had clients. The zero value is ready to use.
type usage struct {
	seen                map[string]map[string]time.Time // the last connection, by block name and port
	nextRead, nextWatch time.Time
	endWatch            tcpconn.EndWatch // nil unless a watch runs
}

// read looks for connections at the endpoints of doctor.Inspection.Listening. It ignores errors: without this
// evidence, the configuration decides.
func (u *usage) read(ctx context.Context, now time.Time, listening map[string]doctor.Listening) {
	needed := neededConnections(listening)
	all := slices.Collect(maps.Keys(needed))
	used := slices.Concat(u.readShort(now, needed), u.readOpen(ctx, now, all))
	for block, l := range listening {
		for _, at := range l.All {
			if slices.Contains(used, at) {
				u.record(now, block, doctor.PortName(at.Port(), "tcp"))
			}
		}
	}
}

// neededConnections returns how many short connections make each endpoint used.
func neededConnections(listening map[string]doctor.Listening) map[netip.AddrPort]int {
	needed := make(map[netip.AddrPort]int)
	for _, l := range listening {
		for _, at := range l.All {
			needed[at] = minShort
		}
		for _, at := range l.Tracked {
			needed[at] = 1
		}
	}
	return needed
}

// readOpen returns the endpoints that have open connections, if a reading is due.
func (u *usage) readOpen(ctx context.Context, now time.Time, endpoints []netip.AddrPort) []netip.AddrPort {
	if len(endpoints) == 0 || now.Before(u.nextRead) {
		return nil
	}
	began := time.Now()
	used, _ := tcpconn.InUse(ctx, endpoints)
	pause := min(usageShare*time.Since(began), usageMemory/2)
	u.nextRead = now.Add(pause)
	return used
}

// readShort returns the endpoints that have had short connections since its last call, and begins the next watch.
func (u *usage) readShort(now time.Time, needed map[netip.AddrPort]int) (used []netip.AddrPort) {
	busy := false
	if u.endWatch != nil {
		used, busy = u.endWatch()
		u.endWatch = nil
	}
	if busy {
		u.nextWatch = now.Add(busyPause)
	}
	if len(needed) > 0 && !now.Before(u.nextWatch) {
		u.endWatch, _ = tcpconn.WatchShort(needed)
	}
	return used
}

func (u *usage) record(now time.Time, block, port string) {
	if u.seen == nil {
		u.seen = make(map[string]map[string]time.Time)
	}
	if u.seen[block] == nil {
		u.seen[block] = make(map[string]time.Time)
	}
	u.seen[block][port] = now
}

// addTo adds the used ports to those of each block, and forgets the outdated ones. A port stays used while it is
// closed, because its clients cannot connect.
func (u *usage) addTo(all map[string]doctor.Ports, now time.Time) {
	for block, p := range all {
		seen := u.seen[block]
		maps.DeleteFunc(seen, func(port string, at time.Time) bool {
			return now.Sub(at) > usageMemory && !slices.Contains(p.Closed, port)
		})
		for _, port := range slices.Sorted(maps.Keys(seen)) {
			p.AddUsed(port)
		}
		all[block] = p
	}
}
