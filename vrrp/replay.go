package vrrp

import (
	"net/netip"
	"sync/atomic"
	"time"
)

// Remember makes the Speaker keep the sequence numbers of signed adverts where later Speakers of this node find them.
// Without that, a later Speaker accepts recorded adverts. The function place returns the storage for the number with
// the given name, and must not block. A new number is zero. Call Remember before the first Set.
func (s *Speaker) Remember(place func(name string) *atomic.Uint64) {
	s.post(func(_ time.Time, l *loop) {
		l.numberStorage = place
		l.lastNumber = place("")
	})
}

// unsavedNumber returns a number that is forgotten when the Speaker ends.
func unsavedNumber(string) *atomic.Uint64 { return new(atomic.Uint64) }

// nextNumber returns the sequence number of the next sent advert. It grows even if the clock goes back.
func (l *loop) nextNumber(now time.Time) uint64 {
	number := numberAt(now)
	last := l.lastNumber.Load()
	if last != 0 && !isNewer(number, last) {
		number = last + 1
	}
	l.lastNumber.Store(number)
	return number
}

// sign returns a router's advert with a trailer added. It stores the advert's sequence number under the same name
// that the other nodes use for this sender.
func (l *loop) sign(now time.Time, r *router, advert []byte, destination netip.Addr) []byte {
	if r.signedFrom != r.source {
		r.signedFrom = r.source
		r.signedNumber = l.numberStorage(numberName(r, r.source))
	}
	number := l.nextNumber(now)
	r.signedNumber.Store(number)
	return r.cfg.HMAC.sign(advert, r.source, destination, number)
}

// numberName returns the name under which a router's last sequence number from this source address is stored.
func numberName(r *router, source netip.Addr) string { return r.cfg.Name + " " + source.String() }

// signer holds the sequence numbers of another router that signs its adverts.
type signer struct {
	newest *atomic.Uint64 // the last one accepted; zero if there is none
	early  bool           // that advert was received before the firewall, so it might arrive again
	wrong  *atomic.Uint64 // the highest one from a time when the sender's clock was ahead; zero if it never was
	// challenge is this node's own number when isLive first tested the sender; zero before that.
	challenge uint64
}

// signerOf returns the sequence numbers that a router knows of a sender. The first call finds their storage.
func (l *loop) signerOf(r *router, sender netip.Addr) *signer {
	if s := r.signers[sender]; s != nil {
		return s
	}
	name := numberName(r, sender)
	s := &signer{
		newest: l.numberStorage(name),
		wrong:  l.numberStorage(name + " wrong"),
	}
	if r.signers == nil {
		r.signers = map[netip.Addr]*signer{}
	}
	r.signers[sender] = s
	return s
}

// isLive reports whether an unknown sender has heard this node since the sender's first advert arrived. A live
// sender then uses higher numbers than this node had reached at that time, but a recording does not. Only a master
// can tell, because a backup sends no adverts.
func (l *loop) isLive(r *router, s *signer, number uint64) bool {
	if r.state() != Master || !r.cfg.HMAC.signs() {
		return true
	}
	if s.challenge == 0 {
		s.challenge = l.lastNumber.Load()
	}
	return isNewer(number, s.challenge)
}

// isDuplicate reports whether the network explains an advert whose number does not grow, by doubling or reordering it.
// That is so if the sender has signed it shortly before one that this router has just accepted.
func (l *loop) isDuplicate(now time.Time, r *router, sender netip.Addr, number uint64) bool {
	const longestDelay = time.Second
	justHeard := r.heard.From == sender && now.Sub(r.heard.at) < longestDelay
	behind := timeAhead(l.signerOf(r, sender).newest.Load(), number)
	return justHeard && behind.Abs() < longestDelay
}

// ClockWindow returns how far the clocks of keepalived and another node may differ before keepalived drops signed
// adverts. The result is keepalived's default for this interval.
func ClockWindow(interval time.Duration) time.Duration {
	const (
		shortest = 5 * time.Second
		longest  = 5 * time.Minute
	)
	window := 3 * interval.Truncate(time.Second)
	window = max(window, shortest)
	return min(window, longest)
}

// checkNumber checks that a signed advert is not a recording: its number must be higher than the last one of the same
// sender. If the last number is unknown, the method isLive decides. This works whatever the clocks show, with one
// exception: keepalived returns to lower numbers after its clock was ahead. Such numbers are accepted if they agree
// with the clock of this node.
func (l *loop) checkNumber(now time.Time, r *router, d *Datagram, number uint64) DropReason {
	s := l.signerOf(r, d.Source)
	clock := numberAt(now)
	window := ClockWindow(r.cfg.Interval)
	matchesClock := timeAhead(number, clock).Abs() <= window
	newest := s.newest.Load()
	wrong := s.wrong.Load()
	unknown := newest == 0
	grows := !unknown && isNewer(number, newest)
	newerThanWrongClock := wrong == 0 || isNewer(number, wrong)
	passedFirewall := s.early && !d.Early
	firstOfLiveSender := false
	if unknown {
		firstOfLiveSender = matchesClock || l.isLive(r, s, number)
	}
	plausible := matchesClock || newerThanWrongClock
	newestWasAhead := timeAhead(newest, clock) > window
	switch {
	case firstOfLiveSender: // there is no earlier number to compare with
	case grows && plausible: // the usual case
	case number == newest && passedFirewall: // the same packet, received before and now behind the firewall
	case matchesClock && newestWasAhead: // the sender's clock has been corrected
		if wrong == 0 || isNewer(newest, wrong) {
			s.wrong.Store(newest)
		}
	default:
		return DropReplay
	}
	s.early = d.Early
	s.newest.Store(number)

	// The other node drops our adverts unless their numbers grow. If this node has forgotten its last number, it
	// continues from the other node's number, because a director never sends a lower number than it has accepted.
	// There is one exception: if the other node's number agrees with the clock while our number is far ahead, the
	// other node is keepalived. keepalived accepts only numbers that agree with its clock, so this node goes back to
	// numbers that match the clock.
	own := l.lastNumber.Load()
	ownBehind := own == 0 || isNewer(number, own)
	ownFarAhead := timeAhead(own, clock) > 2*window
	returnToClock := matchesClock && ownFarAhead
	if ownBehind || returnToClock {
		l.lastNumber.Store(number)
	}
	return Accepted
}
