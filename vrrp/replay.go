package vrrp

import (
	"net/netip"
	"sync/atomic"
	"time"
)

// Remember makes the Speaker store the sequence numbers of signed adverts where they outlive it, so that replay
// protection survives a restart. Without it, the next Speaker on this node accepts replayed adverts. place returns the
// storage for the number with the given name, which must be zero if the name is new. place must not block. Call
// Remember before the first Set.
func (s *Speaker) Remember(place func(name string) *atomic.Uint64) {
	s.post(func(_ time.Time, l *loop) {
		l.numberStorage = place
		l.lastNumber = place("")
	})
}

// unsavedNumber returns in-memory storage for a sequence number. It's the default if Speaker.Remember isn't called.
func unsavedNumber(string) *atomic.Uint64 { return new(atomic.Uint64) }

// nextNumber returns and records the sequence number for the next signed advert. It's based on now, but increases even
// if the clock goes back.
func (l *loop) nextNumber(now time.Time) uint64 {
	number := numberAt(now)
	last := l.lastNumber.Load()
	if last != 0 && !isNewer(number, last) {
		number = last + 1
	}
	l.lastNumber.Store(number)
	return number
}

// sign returns a router's advert with an HMAC trailer appended. It stores the advert's sequence number under the same
// name that the other nodes use for this sender.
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

// signer is the replay protection state for one other node that sends signed adverts to a router.
type signer struct {
	newest *atomic.Uint64 // the last sequence number accepted; zero if there is none
	early  bool           // that advert was received before the firewall, so it might arrive again
	wrong  *atomic.Uint64 // the highest number from a time when the sender's clock was ahead; zero if it never was
	// challenge is this node's own sequence number at the time isLive first tested the sender, or zero before that.
	challenge uint64
}

// signerOf returns r's replay protection state for a sender. The first call creates it from the stored sequence
// numbers.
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

// isLive reports whether an advert from a sender with no known sequence number is live rather than replayed. A live
// sender that has heard this node since its first advert arrived uses higher numbers than this node had reached at that
// time, which a recording can't do. The test needs signed adverts from this node, and a backup sends none, so isLive
// returns true unless the router is a master that signs.
func (l *loop) isLive(r *router, s *signer, number uint64) bool {
	if r.state() != Master || !r.cfg.HMAC.signs() {
		return true
	}
	if s.challenge == 0 {
		s.challenge = l.lastNumber.Load()
	}
	return isNewer(number, s.challenge)
}

// isDuplicate reports whether an advert with an old sequence number was probably just duplicated or reordered by the
// network, rather than replayed. That's assumed if it was signed within a second of an advert that r has just accepted
// from the same sender.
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

// checkNumber returns DropReplay if a signed advert looks replayed, and otherwise records its sequence number and
// returns Accepted. The number must be higher than the sender's last one. If there's no last one, it must match this
// node's clock or pass isLive.
//
// This works however wrong the clocks are, with one exception: keepalived goes back to lower numbers once a clock that
// was ahead is corrected. Such numbers are accepted if they match this node's clock.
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
	// continues from the other node's number, because haldir never sends a lower number than it has accepted. There is
	// one exception: if the other node's number agrees with the clock while our number is far ahead, the other node is
	// keepalived. keepalived accepts only numbers that agree with its clock, so this node goes back to numbers that
	// match the clock.
	own := l.lastNumber.Load()
	ownBehind := own == 0 || isNewer(number, own)
	ownFarAhead := timeAhead(own, clock) > 2*window
	returnToClock := matchesClock && ownFarAhead
	if ownBehind || returnToClock {
		l.lastNumber.Store(number)
	}
	return Accepted
}
