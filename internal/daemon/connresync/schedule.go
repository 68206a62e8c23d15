// Package connresync decides when a node copies its whole table of IPVS connections, and which entries. It also
// notices if they do not arrive. It needs no message of its own, so the other node may run any release.
package connresync

import (
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// settleTime is how long the kernel of another node gets to follow its message: to start its daemons, to add its real
// servers, or to delete the entries of the services that it has removed, which takes a second.
const settleTime = 2 * time.Second

// Schedule decides when IPVS connections are copied again, because a node may have missed some. It is immutable.
type Schedule struct {
	// Due is when the other nodes get the next copy. Zero means that they have missed nothing.
	Due time.Time

	receivers map[string]receiver // by peermsg.Message.RunID
	masters   int                 // of how many routers this node is master

	bindDue   time.Time     // when the copy for this node is repeated; zero means never
	bindPause time.Duration // before that repetition; zero until the first copy after a takeover has ended
}

// receiver is the state of another node, as far as its table depends on it.
type receiver struct {
	checked bool // it knows its real servers
	serving int  // for how many routers and lingers it needs its services
}

// Work is the copies that have to begin now.
type Work struct {
	// Send is a copy for the other nodes.
	Send bool
	// Bind is a copy for this node, which has taken over. Its real servers do not count the connections that it learned
	// before it had the servers.
	Bind bool
}

// Advance returns the next schedule, and the work that is due.
func (s Schedule) Advance(v nodeview.View) (Schedule, Work) {
	if v.Config.Sync == nil {
		return Schedule{}, Work{}
	}
	next := Schedule{Due: s.Due, bindDue: s.bindDue, bindPause: s.bindPause, receivers: make(map[string]receiver)}
	for i := range v.Peers {
		p := &v.Peers[i]
		if p.Silent(v.Now) {
			continue
		}
		now := receiverOf(p)
		next.receivers[p.RunID] = now
		before, known := s.receivers[p.RunID]
		hasLoaded := now.checked && !before.checked
		hasUnloaded := now.serving < before.serving
		if !known || hasLoaded || hasUnloaded {
			next.Due = v.Now.Add(settleTime)
		}
	}
	for _, role := range v.Roles {
		if role.State.Holds() || role.Anycast {
			next.masters++
		}
	}
	tookOver := next.masters > s.masters
	if tookOver {
		next.bindPause = 0
	}
	work := Work{Send: timex.Reached(next.Due, v.Now), Bind: tookOver || timex.Reached(next.bindDue, v.Now)}
	if work.Bind {
		next.bindDue = time.Time{}
	}
	if work.Send {
		next.Due = time.Time{}
	}
	return next, work
}

// The pause between two copies for this node doubles within these limits.
const (
	minBindPause = 5 * time.Second
	maxBindPause = 30 * time.Second
)

// Bound returns the schedule after a copy for this node. The first one after a takeover is always repeated, because the
// pool may have changed while it ran, and the last messages of the previous master may be late.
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
		if state := p.Routers[i].State; vrrpstate.Holds(state) {
			r.serving++
		}
	}
	for _, l := range p.Lingers {
		if l.State != peermsg.LingerReady {
			r.serving++
		}
	}
	return r
}
