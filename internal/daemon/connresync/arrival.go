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
	// lastingAge is the age at which a connection counts as long-lived. By then, the sync has had time to deliver it to
	// the other node.
	lastingAge = 20 * time.Second
	// missingTime is how long another node must go without this node's long-lived connections before it's reported.
	// That allows time for the node to start and receive a copy of the table.
	missingTime = 20 * time.Second
	// maxFollowed limits how many connections a Census tracks. Short-lived ones free their slots as they end, so the
	// long-lived ones accumulate.
	maxFollowed = 256
)

type flowKey struct {
	protocol        ipvsctl.Protocol
	client, virtual netip.AddrPort
}

// flow records when a Census first saw a connection, and when the connection's entry was due to expire at that point.
type flow struct{ seen, expires time.Time }

// Census finds out whether this node has long-lived IPVS connections, by comparing successive readings of the
// connection table. Start with the zero value. For each reading, call Next and then Add with every entry.
type Census struct {
	// Lasting is the result of the current reading.
	Lasting Lasting

	at              time.Time        // when the current reading started
	before, present map[flowKey]flow // the connections tracked in the previous and the current reading
	room            int              // how many more new connections this reading may start tracking
}

// Lasting says which kinds of long-lived IPVS connections a Census has found on this node.
type Lasting struct {
	// Any is true if a TCP connection has stayed open, or a UDP flow has stayed in use, for at least lastingAge.
	Any bool
	// Own is true if one of those is a TCP connection that started on this node. Another node can only know it through
	// the connection sync.
	Own bool
}

// Next starts a new reading of the connection table. It returns a Census with an empty result that remembers the
// connections from c's reading.
func (c Census) Next(now time.Time) Census {
	return Census{at: now, before: c.present, present: make(map[flowKey]flow), room: maxFollowed - len(c.present)}
}

// Add processes one entry from the current reading of the connection table, and updates c.Lasting.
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
	// Even a single datagram leaves a UDP entry behind for minutes, so a flow only counts as in use if later traffic
	// has pushed back its expiry.
	inUse := !udp || expires.Sub(first.expires) >= lastingAge/2
	if c.at.Sub(first.seen) >= lastingAge {
		if !inUse {
			return
		}
		c.Lasting.Any = true
		c.Lasting.Own = c.Lasting.Own || (!udp && !entry.Learned)
	}
	c.present[key] = first
}

// Arrival detects the nodes that the IPVS connection sync isn't reaching. Sync messages aren't acknowledged, so it
// looks for nodes that report no learned connections although this node is master and has long-lived ones. It's
// immutable, so Advance returns a new Arrival.
type Arrival struct {
	// Missing lists the names of the nodes that the sync isn't reaching.
	Missing []string

	lacking map[string]time.Time // since when each node has lacked the connections, by peermsg.Message.RunID
}

// Advance compares the result of a Census on this node with the connection counts that the other nodes report, and
// returns the new Arrival.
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

// lackedBy reports whether another node's connection counts prove that it doesn't have this node's long-lived
// connections. Having learned none isn't always proof, because an old master counts the connections that started there
// as its own.
func (l Lasting) lackedBy(theirs *peermsg.Connections) bool {
	if theirs == nil || theirs.More || theirs.Learned > 0 {
		return false
	}
	return l.Own || theirs.Own == 0
}
