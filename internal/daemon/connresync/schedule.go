// Package connresync fills the gaps in the kernel's IPVS connection sync. The kernel's sync daemons only send a
// connection when one of its packets passes, so a node that starts later never learns about idle connections, and a
// takeover would break them. Haldir therefore sends the whole connection table itself when another node may have missed
// connections, and before a handover. This package calls that a copy. Package connsync writes the messages.
//
// This package only decides, and the director process does the work:
//
//   - [Schedule] decides when to make a copy, and [Selection] decides which entries it includes.
//   - After a takeover, a node also sends a copy to its own kernel. That attaches the connections it learned as a
//     backup to its real servers; see [Binding].
//   - A sync message that's older than a client's FIN revives the closed connection, and a drain would wait for it.
//     So a new master watches for closes while that can happen, and corrects those entries; see [Schedule.Watching].
//   - [Census] and [Arrival] detect when the sync doesn't reach another node at all.
//
// An entry is a line in the IPVS connection table, and it's "learned" if it came from another node through the sync. A
// flow is an entry for an established connection or for UDP traffic. A template is an entry that ties a client to a
// real server for persistence.
//
// All of this relies on the nodes' regular status messages and needs none of its own, so the other node may run any
// release.
package connresync

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// settleTime is how long to wait after another node reports a change before sending it the connection table. Its kernel
// needs that time to start the sync daemons, add real servers, or delete the connections of removed services, which
// takes a second.
const settleTime = 2 * time.Second

// staleTime is how long to go on watching for closed connections once they're no longer in transit. The old master's
// kernel holds its last messages for up to 3 s. It's longer than minBindPause, so that one watch covers both of the
// copies that follow a takeover.
const staleTime = minBindPause + time.Second

// Schedule decides when to send the whole IPVS connection table, either to other nodes that may have missed connections
// or to this node's own kernel after a takeover. It's immutable, so its methods return a new Schedule.
type Schedule struct {
	// Due is when to send the connection table to the other nodes. It's zero if no copy is scheduled.
	Due time.Time

	receivers map[string]receiver // the other nodes, by peermsg.Message.RunID
	masters   int                 // for how many virtual routers and anycast blocks this node holds the VIPs
	leaving   int                 // how many of its virtual routers are giving way to a new master

	bindDue   time.Time     // when to repeat the copy to this node's own kernel; zero for never
	bindPause time.Duration // the delay before that repeat; zero until the first copy after a takeover has finished

	watchUntil time.Time // when to stop watching for closed connections; zero if this node isn't watching
}

// receiver is what another node last reported about the things that affect its IPVS connection table. A change can mean
// that it needs the table again.
type receiver struct {
	checked bool // the node has health check results for all of its services
	serving int  // how many of its virtual routers and lingers need IPVS services in its kernel
	taking  int  // how many virtual routers it's about to preempt; see peermsg.Router.Preempts
}

// Work says which copies of the IPVS connection table the caller has to start now.
type Work struct {
	// Send asks for the table to be sent to the other nodes.
	Send bool
	// Bind asks for the learned connections to be sent to this node's own kernel after a takeover. Until then, the real
	// servers' counts leave out the connections that the node learned before it had those servers.
	Bind bool
}

// Advance updates the schedule from this node's roles and the other nodes' messages. It returns the new schedule and
// the copies to start now. inTransit is true while both nodes forward connections, or Work.Bind hasn't finished.
func (s Schedule) Advance(v nodeview.View, inTransit bool) (Schedule, Work) {
	if v.Config.Sync == nil {
		return Schedule{}, Work{}
	}
	next := Schedule{Due: s.Due, bindDue: s.bindDue, bindPause: s.bindPause, receivers: make(map[string]receiver)}
	preempted := false
	for i := range v.Peers {
		p := &v.Peers[i]
		if p.Silent(v.Now) {
			continue
		}
		now := receiverOf(p)
		next.receivers[p.RunID] = now
		before, known := s.receivers[p.RunID]
		preempted = preempted || now.taking > before.taking
		hasLoaded := now.checked && !before.checked
		hasUnloaded := now.serving < before.serving
		// A node needs the table if it has just started or been heard again, if it has finished checking its real
		// servers, or if it has stopped serving a VIP, because removing services deletes their connections.
		if !known || hasLoaded || hasUnloaded {
			next.Due = v.Now.Add(settleTime)
		}
	}
	for _, role := range v.Roles {
		if role.State.Holds() || role.Anycast {
			next.masters++
		}
		if role.GivesWay() {
			next.leaving++
		}
	}
	tookOver := next.masters > s.masters
	if tookOver {
		next.bindPause = 0
	}
	work := Work{Send: timex.Reached(next.Due, v.Now), Bind: tookOver || timex.Reached(next.bindDue, v.Now)}
	// A node that's also a real server can't linger, so its newest connections depend on one last copy. With snat, that
	// copy would only revive the entries that the successor resets.
	if (preempted || next.leaving > s.leaving) && len(v.Config.OwnServers) > 0 {
		work.Send = work.Send || !slices.ContainsFunc(v.Config.Services, config.Service.SNAT)
	}
	if work.Bind {
		next.bindDue = time.Time{}
	}
	if work.Send {
		next.Due = time.Time{}
	}
	if work.Bind || (s.Watching() && inTransit) {
		next.watchUntil = v.Now.Add(staleTime)
	} else if v.Now.Before(s.watchUntil) {
		next.watchUntil = s.watchUntil
	}
	return next, work
}

// Watching reports whether the caller has to watch for connections that their clients close, because the old master's
// messages or this node's own copies may still revive them. When that ends, the caller sends this node's kernel the
// entries that Selection.Revived picks.
func (s Schedule) Watching() bool { return !s.watchUntil.IsZero() }

// The delay between repeated copies to this node's own kernel doubles each time, within these limits.
const (
	minBindPause = 5 * time.Second
	maxBindPause = 30 * time.Second
)

// Bound records that a copy requested by Work.Bind has finished, and returns the new schedule. The copy is repeated
// later if unsettled is true; see Binding.Unsettled. The first copy after a takeover is always repeated, because the
// pool may have changed while it ran, and the old master's last sync messages may arrive late.
func (s Schedule) Bound(now time.Time, unsettled bool) Schedule {
	if s.bindPause == 0 || unsettled {
		s.bindPause = min(max(2*s.bindPause, minBindPause), maxBindPause)
		s.bindDue = now.Add(s.bindPause)
	}
	return s
}

func receiverOf(p *peermsg.Peer) receiver {
	r := receiver{checked: len(p.Unchecked) == 0}
	for i := range p.Routers {
		if state := p.Routers[i].State; state.Holds() {
			r.serving++
		}
		if p.Routers[i].Preempts {
			r.taking++
		}
	}
	for _, l := range p.Lingers {
		if l.State != peermsg.LingerReady {
			r.serving++
		}
	}
	return r
}
