package pairsync

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

const (
	// maxReplaced is how many earlier configurations this node remembers, so that it recognises the configuration of
	// a director that was away.
	maxReplaced = 16
	// retryFollow is the pause before a director tries again to apply a change that it has missed.
	retryFollow = 30 * time.Second
)

// configSync decides when this node follows the configuration of a partner. It is a state machine: it has no
// goroutine, clock or file, and returns actions.
//
// The nodes share the latest intention of an operator, as an api.Confirmed. With a digest, it offers the configuration
// that a node has run ever since it was confirmed for the pair. Without one, it says that an operator has changed a
// single node since, and ends all older offers.
type configSync struct {
	confirmed api.Confirmed
	partners  map[string]partnerInfo // by node; replaced, never changed

	tried   int64     // the stamp of the last offer that this node tried to follow
	retryAt time.Time // when it may try that offer again
}

// partnerInfo is what this node last knew of a partner. It is all that this node has while the partner is away, or
// while a change keeps the nodes from hearing each other. It outlives a reboot.
type partnerInfo struct {
	// Interface and Address are where the partner last answered.
	Interface string     `json:"interface,omitempty"`
	Address   netip.Addr `json:"address,omitzero"`
	Digest    string     `json:"digest,omitempty"` // of its configuration, without a change that waits
	Stamp     int64      `json:"stamp,omitempty"`  // of its api.Confirmed
	Waits     bool       `json:"waits,omitempty"`  // a change of the pair waits to be confirmed there
}

// localConfig describes the configuration of this node.
type localConfig struct {
	digest      string
	settled     string // the digest without a change of the pair that waits
	waits       bool   // a change waits to be confirmed
	waitsOnPair bool   // that change was made for the pair
}

// input is something that has happened.
type input interface{ isInput() }

type (
	// heard is a message of a partner.
	heard struct {
		api.Exchange
		isAnswer  bool // it answers a request of this node
		haveFiles bool // this node has the files that the partner runs
		overtaken bool // this node has reloaded since it compared those files with its own, so the result is outdated
	}
	// answeredAt says where a partner has answered.
	answeredAt struct {
		node, iface string
		address     netip.Addr
	}
	// waitsOn says whether a change of the pair waits to be confirmed on a partner.
	waitsOn struct {
		node  string
		waits bool
	}
	// changedAlone says that an operator has changed only this node.
	changedAlone struct{}
	// installed says that a confirmed change of the pair is in the files of this node. The field before is the digest
	// of the configuration that the change replaced.
	installed struct{ digest, before string }
	// followed says that this node has applied the offer of a partner.
	followed struct{ offer api.Confirmed }
)

func (heard) isInput()        {}
func (answeredAt) isInput()   {}
func (waitsOn) isInput()      {}
func (changedAlone) isInput() {}
func (installed) isInput()    {}
func (followed) isInput()     {}

// action is work for the caller of step.
type action interface{ isAction() }

type (
	// saveConfirmed and savePartners store a part of the state.
	saveConfirmed struct{}
	savePartners  struct{}
	// ask starts an exchange.
	ask struct{}
	// confirm confirms the change that waits here, because a partner has confirmed it.
	confirm struct{ confirmedOn string }
	// follow applies the files of a partner.
	follow struct {
		from  string
		offer api.Confirmed
		again bool // an earlier attempt has failed
	}
)

func (saveConfirmed) isAction() {}
func (savePartners) isAction()  {}
func (ask) isAction()           {}
func (confirm) isAction()       {}
func (follow) isAction()        {}

// newConfigSync continues from the stored state. A node that has started with other files no longer has an offer.
// The function settled returns the digest of those files. It is slow, so a start without an offer does not call it.
func newConfigSync(confirmed api.Confirmed, partners map[string]partnerInfo, settled func() string) configSync {
	if confirmed.Digest != "" && confirmed.Digest != settled() {
		confirmed = api.Confirmed{Stamp: confirmed.Stamp}
	}
	return configSync{confirmed: confirmed, partners: partners}
}

// step takes one input, and returns what has to be done.
func (s *configSync) step(now time.Time, local localConfig, in input) []action {
	switch in := in.(type) {
	case heard:
		known := s.partners[in.Node]
		known.Stamp = in.Confirmed.Stamp
		known.Waits = in.Waits
		if !in.Waits {
			known.Digest = in.Digest
		}
		actions := s.remember(in.Node, known)
		return append(actions, s.consider(now, local, in)...)
	case answeredAt:
		known := s.partners[in.node]
		known.Interface = in.iface
		known.Address = in.address
		return s.remember(in.node, known)
	case waitsOn:
		known := s.partners[in.node]
		known.Waits = in.waits
		return s.remember(in.node, known)
	case changedAlone:
		return s.announce(api.Confirmed{Stamp: s.nextStamp(now)})
	case installed:
		return s.offer(now, in)
	case followed:
		return s.announce(in.offer) // the exchange also installs the files
	}
	return nil
}

// consider decides what the intention of a partner means for this node.
func (s *configSync) consider(now time.Time, local localConfig, theirs heard) []action {
	offer := theirs.Confirmed
	if offer.Stamp <= s.confirmed.Stamp {
		return nil
	}
	if offer.Digest == "" { // an operator has changed a single node
		return s.adopt(offer)
	}
	tried := offer.Stamp <= s.tried
	if !theirs.isAnswer {
		if tried {
			return nil
		}
		return []action{ask{}} // only an answer has the files
	}
	partnerRunsOffer := offer.Digest == theirs.Digest && !theirs.Waits
	if !partnerRunsOffer || theirs.overtaken {
		return nil
	}

	runsOffer := offer.Digest == local.digest
	replacesOurs := slices.Contains(offer.Replaced, local.settled)
	if local.waitsOnPair && runsOffer && replacesOurs { // this node has missed only the confirmation
		return []action{confirm{confirmedOn: theirs.Node}}
	}
	if local.waits { // the operator decides first
		return nil
	}
	if runsOffer {
		return s.adopt(offer)
	}
	pausing := tried && now.Before(s.retryAt)
	if !replacesOurs || !theirs.haveFiles || pausing {
		return nil
	}
	s.tried = offer.Stamp
	s.retryAt = now.Add(retryFollow)
	return []action{follow{from: theirs.Node, offer: offer, again: tried}}
}

// offer records a confirmed change for directors that are away.
func (s *configSync) offer(now time.Time, change installed) []action {
	if s.confirmed.Digest == change.digest {
		return nil
	}
	before := []string{change.before}
	for _, name := range slices.Sorted(maps.Keys(s.partners)) {
		// A partner returns to its own configuration if it stops before the confirmation reaches it.
		other := s.partners[name]
		mayReturn := other.Waits && other.Digest != ""
		if mayReturn && !slices.Contains(before, other.Digest) {
			before = append(before, other.Digest)
		}
	}
	intention := api.Confirmed{
		Stamp:    s.nextStamp(now),
		Digest:   change.digest,
		Replaced: s.replacing(before...),
	}
	return s.announce(intention)
}

// adopt replaces the intention of this node.
func (s *configSync) adopt(intention api.Confirmed) []action {
	s.confirmed = intention
	return []action{saveConfirmed{}}
}

// announce adopts an intention, and tells the partners.
func (s *configSync) announce(intention api.Confirmed) []action {
	actions := s.adopt(intention)
	return append(actions, ask{})
}

// remember replaces what is known of a partner. It copies the map, because readers may hold the old one.
func (s *configSync) remember(name string, known partnerInfo) []action {
	partners := make(map[string]partnerInfo)
	maps.Copy(partners, s.partners)
	partners[name] = known
	s.partners = partners
	return []action{savePartners{}}
}

// nextStamp returns a stamp that is higher than all known ones.
func (s configSync) nextStamp(now time.Time) int64 {
	next := max(now.UnixMilli(), s.confirmed.Stamp+1)
	for _, other := range s.partners {
		next = max(next, other.Stamp+1)
	}
	return next
}

// replacing returns the value of api.Confirmed.Replaced for a change that replaces the configurations with the given
// digests. A node that runs one of the listed configurations may follow that change.
func (s configSync) replacing(digests ...string) []string {
	all := slices.Concat(s.confirmed.Replaced, digests)
	if excess := len(all) - maxReplaced; excess > 0 {
		return all[excess:]
	}
	return all
}

// offersTo reports whether a partner would accept the present offer, with the configuration that it last ran.
func (s configSync) offersTo(name string) bool {
	stillListed := s.replacing() // without those beyond maxReplaced
	return slices.Contains(stillListed, s.partners[name].Digest)
}

// missedBy reports whether a partner still has to follow the present offer.
func (s configSync) missedBy(name string) bool {
	runs := s.partners[name].Digest
	hasFollowed := runs == s.confirmed.Digest
	return !hasFollowed && slices.Contains(s.confirmed.Replaced, runs)
}
