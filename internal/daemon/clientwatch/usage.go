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
	// usageMemory is how long a port still counts as used by clients after we last saw a connection to it.
	usageMemory = 10 * time.Minute
	// usageShare limits the load on a host with many sockets: we wait this many times as long as it took to list them
	// before we do so again, up to half of usageMemory.
	usageShare = 100
	// busyPause is how long we stop watching for short connections if the host closes too many sockets, because
	// watching costs the kernel time for each one.
	busyPause = time.Minute
	// minShort is how many short connections it takes for a port to count as used, since a single one may be a scan.
	minShort = 3
)

// usage remembers which TCP ports on this host's VIPs have recently had clients, which helps to decide whether it
// matters that the firewall closes a port. The zero value is ready to use.
type usage struct {
	// seen holds when we last saw a connection, by block name and then by port, as in "80/tcp".
	seen map[string]map[string]time.Time
	// reached holds those of doctor.Listening.Alternatives that have had a client, here or on another node. It doesn't
	// expire, because which VIP clients use is still known on a quiet night.
	reached map[netip.AddrPort]bool
	needs   needs
	// nextRead and nextWatch are the earliest times to list the open connections and to watch for short ones again.
	nextRead, nextWatch time.Time
	endWatch            tcpconn.EndWatch // nil unless we're watching for short connections
}

// read records which of the listening endpoints have open connections or have just had short ones. listening is
// doctor.Inspection.Listening. It ignores errors, because without this evidence the config decides which ports matter.
// It returns the endpoints that have clients.
func (u *usage) read(ctx context.Context, now time.Time, listening map[string]doctor.Listening) []netip.AddrPort {
	needed := neededConnections(listening)
	all := slices.Collect(maps.Keys(needed))
	short := u.readShort(now, needed)
	open := u.readOpen(ctx, now, all)
	for at, count := range short.Requests {
		u.needs.see(now, at, count)
	}
	for _, at := range open {
		u.needs.see(now, at, 1)
	}
	used := slices.Concat(short.Used, open)
	for block, l := range listening {
		for _, at := range l.All {
			if slices.Contains(used, at) {
				u.record(now, block, doctor.PortName(at.Port(), "tcp"))
			}
		}
	}
	return used
}

// noteReached remembers which of the endpoints with clients are among the alternatives, and reports whether any is new.
func (u *usage) noteReached(listening map[string]doctor.Listening, withClients []netip.AddrPort) (news bool) {
	if u.reached == nil {
		u.reached = make(map[netip.AddrPort]bool)
	}
	for _, l := range listening {
		for _, at := range l.Alternatives {
			if !u.reached[at] && slices.Contains(withClients, at) {
				u.reached[at], news = true, true
			}
		}
	}
	return news
}

// addReached fills in each block's reached endpoints in all.
func (u *usage) addReached(all map[string]doctor.Ports, listening map[string]doctor.Listening) {
	for block, p := range all {
		for _, at := range listening[block].Alternatives {
			if u.reached[at] {
				p.AddReached(at)
			}
		}
		all[block] = p
	}
}

// neededConnections returns, for each listening endpoint, how many short connections it takes to count as used by
// clients.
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

// readOpen returns those of the endpoints that have open TCP connections. It returns nil if it's too soon to list the
// sockets again.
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

// readShort returns the short connections since the last call, and starts watching for more unless the host is too
// busy. needed says how many it takes for each endpoint to count as used.
func (u *usage) readShort(now time.Time, needed map[netip.AddrPort]int) (short tcpconn.Short) {
	if u.endWatch != nil {
		short = u.endWatch()
		u.endWatch = nil
	}
	if short.Busy {
		u.nextWatch = now.Add(busyPause)
	}
	if len(needed) > 0 && !now.Before(u.nextWatch) {
		u.endWatch, _ = tcpconn.WatchShort(needed)
	}
	return short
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

// addTo fills in each block's used ports in all, and forgets ports that have had no client for usageMemory. A port that
// the firewall closes isn't forgotten, because its clients can't connect.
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
