// Package anycast decides when this node offers the addresses of its [[anycast]] blocks to the routers, and how long it
// still accepts packets after a withdrawal. It is a state machine: it has no goroutine, clock or file.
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

// recheckInterval is how soon a block that waits for facts is judged again, because not every fact causes an event.
const recheckInterval = 50 * time.Millisecond

// Offers is the state of all blocks. The zero value offers nothing. A director that replaces another one continues with
// its value. The map and the slice are replaced, never changed.
type Offers struct {
	Blocks    map[string]nodeview.Offer `json:"blocks,omitempty"`
	Addresses []desired.AnycastAddress  `json:"addresses,omitempty"` // those for which this node accepts packets
}

// Step is the result of Advance.
type Step struct {
	Offers
	Events []journal.Event
	Next   time.Time // when Advance has to run again even if nothing changes; zero means never
}

// Advance returns the next state. While a block waits for facts, its addresses stay as they are: so a reload or a new
// director process withdraws nothing, and nothing is offered before it was checked.
func (o Offers) Advance(v nodeview.View, in Inputs) (s Step) {
	if len(v.Config.Anycast) == 0 && len(o.Addresses) == 0 {
		return s
	}

	// Offer the addresses of the blocks that can serve.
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

	// Let the other addresses linger.
	for _, a := range o.Addresses {
		_, offered := s.find(a.Address)
		// A backup must not answer for an address that a reload has given to a virtual router.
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

// record derives the state of a block from its addresses.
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

// report adds an event about the state of a block.
func (s *Step) report(name string, before, next nodeview.Offer) {
	e := journal.Event{
		Kind:    journal.KindAnycast,
		Subject: name,
		To:      next.State,
		Reason:  next.Why,
	}
	if before.State != next.State {
		e.From = before.State
	}
	s.Events = append(s.Events, e)
}

func (o Offers) find(address netip.Addr) (desired.AnycastAddress, bool) {
	return slicesx.Find(o.Addresses, func(a desired.AnycastAddress) bool {
		return a.Address == address
	})
}

// LingerEnd returns when the last withdrawn address stops lingering, also if its block is gone. It is zero if none
// lingers.
func (o Offers) LingerEnd() (end time.Time) {
	for _, a := range o.Addresses {
		end = timex.Later(end, a.Until)
	}
	return end
}

// Role returns the role of a block for the desired state. After the linger of a stop, its services go too.
func (o Offers) Role(block string, stopping bool) desired.Role {
	state := o.Blocks[block]
	lingers := !state.Until.IsZero()
	role := desired.Role{Decided: true, Anycast: state.State == api.AnycastOffered || lingers}
	if stopping && !role.Anycast {
		role.Reason = vrrp.ReasonShutdown
	}
	return role
}
