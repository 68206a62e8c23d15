package linger

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// watchTimeout is how long the old master may be silent before its clients' retransmissions stop counting as stalls.
// It allows for one lost message, and leaves time to change the rules before the kernel gives up on a connection, which
// takes over a second.
const watchTimeout = 3 * peermsg.EveryInLinger

// watchUntil returns until when the kernel may give up on the stalled connections of a relay; see relay.Relay.Watch.
// An old master that has fallen silent may only be frozen, and its connections would continue when it wakes up.
func (s vipFacts) watchUntil(r Relay) time.Time {
	for _, old := range s.live {
		if old.node == r.Node && old.lingers() {
			return old.heardAt.Add(watchTimeout)
		}
	}
	return time.Time{}
}

// warnOfStalls adds a warning when the first connections of a relay have stalled. If more follow, it adds another one
// with the total when the relay ends.
func (step *Step) warnOfStalls(before Addresses) {
	var unreported []netip.Addr
	for ip, a := range before {
		if a.Relay.stalled > a.Relay.warned {
			unreported = append(unreported, ip)
		}
	}
	slices.SortFunc(unreported, netip.Addr.Compare)
	for _, ip := range unreported {
		was := before[ip]
		now := step.Addresses[ip]
		continues := now.Relay.Node == was.Relay.Node
		if continues && was.Relay.warned > 0 {
			continue
		}
		count := phrase.Count(was.Relay.stalled, "connection")
		if continues {
			now.Relay.warned = was.Relay.stalled
			step.Addresses[ip] = now
		} else {
			count = "in total, " + count
		}
		step.Events = append(step.Events, journal.Event{
			Kind:    journal.KindLinger,
			Subject: was.Block,
			To:      Failed,
			Reason:  fmt.Sprintf("%s to %s stalled while being relayed to %s", count, ip, was.Relay.Node),
			Detail:  "this node resets or forwards stalled connections, as it would without linger",
		})
	}
}
