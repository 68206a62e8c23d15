package peermsg

import (
	"maps"
	"slices"
	"time"
)

const (
	// lostAfter is how long another node may be silent on one link while it's still heard on others.
	lostAfter = 2 * Silence
	// provenAfter is how long a link that opened late has to work before we rely on it. It's longer than a firewall
	// takes to restart on a busy host.
	provenAfter = time.Minute
)

// links records on which interfaces another node's datagrams arrive, in order to notice when one network fails.
//
// Silence on an interface isn't enough to go by, because a firewall may block the datagrams there on purpose. Such a
// firewall also lets a few of them through whenever it restarts. So a link only counts as lost if it was proven first,
// which means that it carried datagrams without a gap for long enough.
//
// The zero value is ready to use.
type links struct {
	last   map[string]time.Time // the latest datagram
	shared bool                 // a Peer has last too, so hear must copy it before changing it
	opened map[string]time.Time // the first datagram since the latest gap
	proven []string             // sorted
}

// hear records a datagram on an interface. firstHeard is when the sender was first heard on any interface.
func (l *links) hear(now time.Time, ifname string, firstHeard time.Time) {
	if l.last == nil {
		l.last = make(map[string]time.Time)
		l.opened = make(map[string]time.Time)
	}
	if now.Sub(l.last[ifname]) > lostAfter {
		l.opened[ifname] = now
	}
	if l.shared {
		l.last = maps.Clone(l.last)
		l.shared = false
	}
	l.last[ifname] = now

	// A link that has worked from the start is hardly a coincidence, so we rely on it much sooner. It still has to last
	// a few seconds, because a deployment may restart haldir and the firewall together.
	opened := l.opened[ifname]
	needed := provenAfter
	if opened.Sub(firstHeard) <= Silence {
		needed = lostAfter
	}
	if now.Sub(opened) >= needed && !slices.Contains(l.proven, ifname) {
		l.proven = append(l.proven, ifname)
		slices.Sort(l.proven)
	}
}

// lastOn returns when the latest datagram arrived on each interface. The result never changes.
func (l *links) lastOn() map[string]time.Time {
	l.shared = true
	return l.last
}

// lost returns the proven links that have fallen silent. lastHeard is when the sender was last heard on any interface.
func (l *links) lost(lastHeard time.Time) (all []string) {
	for _, ifname := range l.proven {
		if lastHeard.Sub(l.last[ifname]) > lostAfter {
			all = append(all, ifname)
		}
	}
	return all
}
