// Package anycast decides when this node offers the VIPs of its [[anycast]] blocks to the routers.
//
// Anycast has no election. Every node that can serve a block's clients "offers" its VIPs by putting them on an
// interface, where a routing daemon such as BIRD or FRR finds and announces them. When the node can no longer serve, it
// "withdraws" them. The routers take a while to notice, so a withdrawn VIP "lingers": the node keeps accepting packets
// for it for the block's linger time.
//
// The package is a state machine, with no goroutine, clock or file of its own. The director's loop calls
// [Offers.Advance] with the state of the trackers, the real servers and the host, and turns the result into the host's
// desired state.
package anycast

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// recheckInterval is how soon to evaluate an [[anycast]] block again while it's waiting for first check results or for
// the host to be set up. Polling is needed because not all of those cause an event.
const recheckInterval = 50 * time.Millisecond

// Offers is the state of all [[anycast]] blocks on this node. The zero value offers no VIPs. The director process saves
// it, so that its replacement can continue from the same state. The map and the slice are replaced, never modified.
type Offers struct {
	Blocks    map[string]nodeview.Offer `json:"blocks,omitempty"`    // by block name
	Addresses []desired.AnycastAddress  `json:"addresses,omitempty"` // the VIPs that are offered or still linger
}

// Step is the result of Advance.
type Step struct {
	Offers
	Events []journal.Event
	Next   time.Time // when to call Advance again even if nothing changes; zero for never
}

// Advance decides which anycast VIPs to offer, withdraw or stop accepting packets for. While a block is waiting for
// check results or for the host to be set up, its VIPs stay as they are. That way a reload or a new director process
// doesn't withdraw anything, and nothing is offered before it has been checked.
func (o Offers) Advance(v nodeview.View, in Inputs) (s Step) {
	if len(v.Config.Anycast) == 0 && len(o.Addresses) == 0 {
		return s
	}

	// Offer the VIPs of the blocks that this node can serve.
	conditions := slicesx.Map(v.Config.Anycast, func(block config.Anycast) condition {
		return in.judge(v, block)
	})
	for i, block := range v.Config.Anycast {
		for _, a := range desired.Offer(v.Config, block) {
			before, known := o.find(a.Address)
			wasOffered := known && before.Offered()
			staysOffered := wasOffered && conditions[i].pending
			if conditions[i].offers() || staysOffered {
				s.Addresses = append(s.Addresses, a)
			}
		}
		if conditions[i].pending {
			s.Next = v.Now.Add(recheckInterval)
		}
	}

	// Withdraw the other VIPs, but keep accepting their packets until the linger is over.
	for _, a := range o.Addresses {
		_, offered := s.find(a.Address)
		// If a reload has moved the VIP to a virtual router, it can't linger, because a backup must not answer for it.
		belongsToRouter := len(v.Holders[a.Address]) > 0
		if offered || belongsToRouter {
			continue
		}
		if a.Offered() {
			a.Until = v.Now.Add(a.Linger)
		}
		if v.Now.Before(a.Until) {
			s.Addresses = append(s.Addresses, a)
			s.Next = timex.Earlier(s.Next, a.Until)
		}
	}
	if v.Now.Before(in.ShutdownUntil) {
		s.Next = timex.Earlier(s.Next, in.ShutdownUntil)
	}

	// Record and report the state of each block.
	s.Blocks = make(map[string]nodeview.Offer)
	for i, block := range v.Config.Anycast {
		s.record(block, o.Blocks[block.Name], conditions[i], v.Now)
	}
	for name, before := range o.Blocks {
		if _, stays := s.Blocks[name]; !stays && before.State == api.AnycastOffered {
			s.report(name, before, nodeview.Offer{State: api.AnycastWithdrawn, Why: "removed from the configuration"})
		}
	}
	return s
}

// record stores a block's new state in s.Blocks, based on which of its VIPs s.Addresses offers. It adds a journal event
// if the state or the reason has changed since before.
func (s *Step) record(block config.Anycast, before nodeview.Offer, c condition, now time.Time) {
	next := nodeview.Offer{State: api.AnycastWithdrawn, Since: before.Since, Why: c.why, Cause: c.cause, Failed: c.failed}
	undecided := before.State == "" || before.State == api.AnycastStarting
	if c.pending && undecided {
		next.State = api.AnycastStarting
	}
	for _, address := range block.Addresses {
		a, accepted := s.find(address)
		next.Until = timex.Later(next.Until, a.Until)
		if accepted && a.Offered() {
			next.State = api.AnycastOffered
		}
	}
	// The VIPs are only staying as they were, so keep the previous reason too.
	if c.pending && next.State == api.AnycastOffered {
		next.Why = before.Why
		next.Cause = before.Cause
		next.Failed = before.Failed
	}

	newState := next.State != before.State
	newReason := next.Why != before.Why && !c.pending
	if newState {
		next.Since = now
	}
	if next.State != api.AnycastStarting && (newState || newReason) {
		s.report(block.Name, before, next)
	}
	s.Blocks[block.Name] = next
}

// report adds a journal event saying that the named [[anycast]] block has a new state or a new reason for it.
func (s *Step) report(name string, before, next nodeview.Offer) {
	e := journal.Event{
		Kind:    journal.KindAnycast,
		Subject: name,
		To:      string(next.State),
		Reason:  next.Why,
	}
	if before.State != next.State {
		e.From = string(before.State)
	}
	s.Events = append(s.Events, e)
}

func (o Offers) find(address netip.Addr) (desired.AnycastAddress, bool) {
	return slicesx.Find(o.Addresses, func(a desired.AnycastAddress) bool {
		return a.Address == address
	})
}

// LingerEnd returns when this node stops accepting packets for the last of its withdrawn VIPs, including those whose
// block has been removed from the config. It returns zero if no VIP lingers.
func (o Offers) LingerEnd() (end time.Time) {
	for _, a := range o.Addresses {
		end = timex.Later(end, a.Until)
	}
	return end
}

// Role returns the role that package desired uses for an [[anycast]] block. The node counts as holding the block's VIPs
// while they're offered or linger. If haldir is stopping and the linger is over, the role also says to remove the
// block's IPVS services.
func (o Offers) Role(block string, stopping bool) desired.Role {
	state := o.Blocks[block]
	lingers := !state.Until.IsZero()
	role := desired.Role{Decided: true, Anycast: state.State == api.AnycastOffered || lingers}
	if stopping && !role.Anycast {
		role.Reason = vrrp.ReasonShutdown
	}
	return role
}
