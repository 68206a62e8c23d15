package vrrp

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/timeheap"
)

// router is the loop's state of one virtual router.
type router struct {
	timeheap.Slot                 // when the loop has to handle the router: at the deadline, or before it
	cfg             *RouterConfig // shared with the machine, if there is one; never modified
	configProblem   string        // why the configuration is invalid; if it is set, machine and link are nil
	reconfigProblem string        // why the latest configuration was not applied; empty if it was
	machine         *Machine      // nil until the router could run for the first time
	link            *link
	// source is the address that adverts are sent from. If there is none, sourceProblem gives the reason.
	source        netip.Addr
	sourceProblem string
	usable        bool   // its link lets it run, see isUsable
	group         *group // nil if it has none
	created       time.Time
	resume        *Resume   // the role to resume at the first start; nil if there is none, and afterwards
	silentSince   time.Time // before the first start: no advert was heard since this time; zero if unknown
	started       bool      // its machine was started at least once
	obstacle      Reason    // why it could not start yet, as reported by loop.reportObstacle; may be empty
	removing      bool      // is removed once it is in Init

	deadline time.Time // when the machine's timer expires, as of the last loop.schedule
	batch    int       // with which its adverts are sent, see loop.spread

	arrival arrival
	blocked Blocked
	bypass  bypassCredit

	// previousAddresses holds the addresses from before the latest change. It is cleared when another router advertises
	// one of the new addresses.
	previousAddresses []netip.Addr
	heard             heard
	rejected          rejected
	signers           map[netip.Addr]*signer // by address; nil before the first one
	signedNumber      *atomic.Uint64         // the number of the last signed advert from signedFrom
	signedFrom        netip.Addr             // the source of the last signed advert; zero before the first one
	sent, received    uint64
	dropped           drops
	sendProblem       string     // why the last advert could not be sent; empty if it was sent
	sendFailed        bool       // an advert failed in the current call of loop.sendAll
	mismatch          string     // how the adverts of another router differ from ours; empty if they do not
	mismatchFrom      netip.Addr // the sender of those adverts
	mismatchLimit     logLimit
	late, maxLate     time.Duration           // how late its timer was handled: the last time, and at worst
	entered           [len(stateNames)]uint64 // how often it has entered each State
}

// heard is the last valid advert of another router.
type heard struct {
	Heard // without Age
	at    time.Time
	// addresses are the addresses in the advert; nil if they are the same as in this router's configuration.
	addresses []netip.Addr
}

func (r *router) state() State {
	if r.machine == nil {
		return Init
	}
	return r.machine.state
}

// noteLateness records how late a timer is handled.
func (r *router) noteLateness(late time.Duration) {
	r.late = late
	r.maxLate = max(r.maxLate, late)
}

// differingAddresses returns the advertised addresses, or nil if they match the router's addresses. It allocates only
// if the advertised addresses have changed since the last advert.
func (r *router) differingAddresses(advertised []netip.Addr) []netip.Addr {
	switch {
	case sameAddresses(r.cfg.Addresses, advertised):
		return nil
	case slices.Equal(r.heard.addresses, advertised):
		return r.heard.addresses
	}
	return slices.Clone(advertised)
}

// recordMismatch records how an advert differs from our configuration, and reports whether the difference is new. A
// difference is no reason to drop the advert (RFC 9568, section 7.1).
func (r *router) recordMismatch(from netip.Addr, p *Packet) bool {
	ownChecksum := cmp.Or(r.cfg.Checksum, ChecksumRFC5798)
	mismatch := ""
	switch {
	case !sameAddresses(r.cfg.Addresses, p.Addresses):
		mismatch = from.String() + " advertises different addresses"
	case p.Interval != r.cfg.Interval:
		mismatch = from.String() + " advertises a different interval: " + p.Interval.String()
	case p.Checksum == ChecksumGroup:
		mismatch = from.String() + " sends the checksums of keepalived up to 1.3.6, " +
			"which drops the adverts of this node" + phrase.Remedy("version = 2 on both, or a newer keepalived")
	case p.Checksum != "" && p.Checksum != ownChecksum:
		mismatch = fmt.Sprintf("%s uses a different form of checksums, and may drop the adverts of this node%s",
			from, phrase.Remedyf("checksum = %q", p.Checksum))
	case p.signatureFailure == DropUnsigned && !r.cfg.HMAC.signs(): // no node signs yet
	case p.signatureFailure != Accepted:
		mismatch = fmt.Sprintf("the adverts of %s would be dropped with hmac = %q: %s",
			from, HMACEnforce, p.signatureFailure)
	}

	// A matching advert clears the mismatch only if it comes from the same sender or from the
	// current master.
	if mismatch == "" {
		clears := from == r.mismatchFrom || from == r.machine.master
		if !clears {
			return false
		}
	}
	if mismatch == r.mismatch {
		return false
	}
	r.mismatch = mismatch
	r.mismatchFrom = from
	return mismatch != ""
}

// isStranger reports whether an advert comes from a different virtual router that happens to use the same VRID. Such
// a router has no address in common with ours. Because addresses are changed on one node after the other, our
// previous addresses count as well, and the current master is never a stranger. An advert with one of our current
// addresses makes the router forget the previous ones.
func (r *router) isStranger(from netip.Addr, addresses []netip.Addr) bool {
	switch {
	case HaveCommon(r.cfg.Addresses, addresses):
		r.previousAddresses = nil
		return false
	case HaveCommon(r.previousAddresses, addresses), slices.Contains(r.cfg.Peers, from):
		return false
	case r.machine != nil && r.machine.master == from:
		return false
	}
	return true
}

// HaveCommon reports whether two lists have an address in common. An address that unrelated routers can share (see
// isShared) counts only if one of the lists contains nothing but such addresses.
func HaveCommon(a, b []netip.Addr) bool {
	common := false
	for _, x := range a {
		if slices.Contains(b, x) {
			if !isShared(x) {
				return true
			}
			common = true
		}
	}
	if !common {
		return false
	}
	return allShared(a) || allShared(b)
}

// isShared reports whether unrelated virtual routers can all use this address. That is true of link-local addresses
// such as fe80::1, and of 192.0.0.8, the placeholder for routers without an address (RFC 7600).
func isShared(a netip.Addr) bool {
	placeholder := netip.AddrFrom4([4]byte{192, 0, 0, 8})
	return a.IsLinkLocalUnicast() || a == placeholder
}

func allShared(addresses []netip.Addr) bool {
	for _, a := range addresses {
		if !isShared(a) {
			return false
		}
	}
	return true
}

// sameAddresses compares two lists as sets. It does not allocate if they are equal.
func sameAddresses(a, b []netip.Addr) bool {
	return slices.Equal(a, b) || slices.Equal(sortedSet(a), sortedSet(b))
}

// sortedSet returns a sorted copy of the addresses without duplicates.
func sortedSet(addresses []netip.Addr) []netip.Addr {
	sorted := slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare)
	return slices.Compact(sorted)
}

func (r *router) status(now time.Time) RouterStatus {
	s := RouterStatus{
		RouterConfig:   *r.cfg,
		State:          Init,
		Since:          r.created,
		Sent:           r.sent,
		Received:       r.received,
		LatestLateness: r.late,
		MaxLateness:    r.maxLate,
		Problem:        r.problem(now),
		Source:         r.source,
		Dropped:        r.dropped.byName(),
		Entered:        map[string]uint64{},
		Blocked:        r.blocked,
	}
	s.Authentication = "" // a status contains no secrets
	s.HMAC = nil
	s.Addresses = slices.Clone(r.cfg.Addresses)
	s.Peers = slices.Clone(r.cfg.Peers)
	if r.machine == nil {
		s.Reason = r.obstacle
	} else {
		s.State, s.Since, s.Reason = r.machine.State()
		s.Master, _ = r.machine.Master()
		s.Ceded = r.machine.Ceded()
		s.Displaced = r.machine.asMaster.displaced
	}

	acceptedAfterDrop := r.heard.From == r.rejected.from && r.heard.at.After(r.rejected.at)
	if !acceptedAfterDrop {
		droppedAsMaster := s.State == Master && r.rejected.ongoingAt(s.Since, r.cfg)
		if droppedAsMaster {
			s.Rejected = r.rejected.problem(r.cfg)
		}
		if droppedAsMaster || r.rejected.ongoingAt(now, r.cfg) {
			s.Incompatible = r.rejected.incompatible(r.cfg)
		}
	}

	if r.heard.From.IsValid() {
		s.Heard = new(r.heard.Heard)
		s.Heard.Age = now.Sub(r.heard.at)
		s.HeardAddresses = r.heard.addresses
	}
	for state, n := range r.entered {
		if n > 0 {
			name := State(state).String()
			s.Entered[name] = n
		}
	}
	return s
}

// problem returns the most important problem; empty if there is none. Mismatches with other
// routers count only while their adverts arrive.
func (r *router) problem(now time.Time) string {
	mismatch := r.mismatch
	silent := now.Sub(r.heard.at) > 4*r.heard.Interval
	if silent {
		mismatch = ""
	}
	if r.rejected.ongoingAt(now, r.cfg) {
		mismatch = r.rejected.problem(r.cfg)
	}

	if problem := r.ownProblem(); problem != "" {
		return problem
	}
	if r.group != nil {
		if problem := r.group.problemOf(r); problem != "" {
			return problem
		}
	}
	return mismatch
}

// ownProblem returns the problem of this router, regardless of its group.
func (r *router) ownProblem() string {
	switch {
	case r.configProblem != "":
		return r.configProblem
	case r.reconfigProblem != "":
		return r.reconfigProblem
	case r.link.problem != "":
		return r.link.problem
	case r.sourceProblem != "":
		return r.sourceProblem
	case !r.link.carrier:
		return "interface " + r.link.name + " has no carrier"
	case r.sendProblem != "" && r.state().Holds(): // a backup sends nothing that could clear the problem
		return r.sendProblem
	}
	return ""
}
