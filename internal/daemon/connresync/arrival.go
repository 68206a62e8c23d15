package connresync

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// lastingAge is the age at which a flow is no longer short, and the other node has had time to learn it.
	lastingAge = 20 * time.Second
	// missingTime is how long another node has to lack the lasting flows. That covers its start, and the copy after it.
	missingTime = 20 * time.Second
	// maxFollowed limits the flows that a Census follows. Short ones make room, so the lasting ones remain.
	maxFollowed = 256
)

type flowKey struct {
	protocol        ipvsctl.Protocol
	client, virtual netip.AddrPort
}

// flow is what the first reading of an entry has shown.
type flow struct{ seen, expires time.Time }

// Census finds lasting flows by comparing readings of the connection table. The zero value precedes the first reading.
type Census struct {
	Lasting Lasting

	at              time.Time
	before, present map[flowKey]flow
	room            int // for flows that the previous reading lacks
}

// Lasting is what a Census has found.
type Lasting struct {
	// Any is true if a TCP connection has stayed open for a while, or a UDP flow has stayed in use.
	Any bool
	// Own is true if such a TCP connection began on this node, so that another node can only have learned it.
	Own bool
}

// Next returns the census for the next reading.
func (c Census) Next(now time.Time) Census {
	return Census{at: now, before: c.present, present: make(map[flowKey]flow), room: maxFollowed - len(c.present)}
}

// Add adds an entry of the reading.
func (c *Census) Add(entry ipvsctl.Connection) {
	if !connsync.IsFlow(entry) {
		return
	}
	key := flowKey{entry.Protocol, entry.Client, entry.Virtual}
	expires := c.at.Add(entry.Expires)
	first, followed := c.before[key]
	if !followed {
		if c.room > 0 {
			c.room--
			c.present[key] = flow{seen: c.at, expires: expires}
		}
		return
	}
	udp := entry.Protocol == ipvsctl.UDP
	inUse := !udp || expires.Sub(first.expires) >= lastingAge/2 // the entry of one datagram also stays for minutes
	if c.at.Sub(first.seen) >= lastingAge {
		if !inUse {
			return
		}
		c.Lasting.Any = true
		c.Lasting.Own = c.Lasting.Own || (!udp && !entry.Learned)
	}
	c.present[key] = first
}

// Arrival finds the nodes that the connection sync does not reach. Nothing acknowledges its messages, so it compares
// the lasting flows of a master with the counts of the other nodes. It is immutable.
type Arrival struct {
	// Missing lists the names of these nodes.
	Missing []string

	lacking map[string]time.Time // by peermsg.Message.RunID: since when the node has lacked the flows
}

// Advance returns the state after a reading of this node's table.
func (a Arrival) Advance(v nodeview.View, lasting Lasting) Arrival {
	holds := slices.ContainsFunc(slices.Collect(maps.Values(v.Roles)), desired.Role.Holds)
	if !holds || !lasting.Any {
		return Arrival{}
	}
	next := Arrival{lacking: make(map[string]time.Time)}
	for i := range v.Peers {
		p := &v.Peers[i]
		if p.Silent(v.Now) || !lasting.lackedBy(p.Connections) {
			continue
		}
		since := cmp.Or(a.lacking[p.RunID], v.Now)
		next.lacking[p.RunID] = since
		if v.Now.Sub(since) >= missingTime {
			next.Missing = append(next.Missing, p.Node)
		}
	}
	return next
}

// lackedBy reports whether a node with these counts is sure to lack the flows. A previous master counts the flows that
// began there as its own.
func (l Lasting) lackedBy(theirs *peermsg.Connections) bool {
	if theirs == nil || theirs.More || theirs.Learned > 0 {
		return false
	}
	return l.Own || theirs.Own == 0
}
