package pairsync

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

const (
	// maxReplaced is how many earlier configs this node remembers the digests of, so that it can recognize the config
	// of a node that has been away.
	maxReplaced = 16
	// retryFollow is how long a node waits before it tries again to apply a confirmed config that it missed.
	retryFollow = 30 * time.Second
)

// configSync decides when this node should catch up with a config that was confirmed on another node. It's a state
// machine with no goroutines, clock or files: step takes an input and returns actions for the caller to perform.
//
// The nodes share one api.Confirmed record, which says what an operator did last. The record with the highest stamp
// wins. If it has a digest, it's an "offer": that config was confirmed for the pair, the sender has run it ever since,
// and a node that missed it may apply it. If it has no digest, an operator has since changed a single node, which
// cancels all older offers.
type configSync struct {
	confirmed api.Confirmed
	partners  map[string]partnerInfo // by node name; the map is replaced, never modified

	tried   int64     // the stamp of the last confirmed config that this node tried to catch up with
	retryAt time.Time // the earliest time to try that config again
}

// partnerInfo is what this node last knew about another node with the same pair key. It's all there is to go on while
// that node is away, or while a config change keeps the nodes from hearing each other. It's saved to disk and survives
// a reboot.
type partnerInfo struct {
	// Interface and Address are where the partner last answered.
	Interface string     `json:"interface,omitempty"`
	Address   netip.Addr `json:"address,omitzero"`
	Digest    string     `json:"digest,omitempty"` // its config's digest, ignoring an unconfirmed change
	Stamp     int64      `json:"stamp,omitempty"`  // the stamp of its api.Confirmed record
	Waits     bool       `json:"waits,omitempty"`  // it has an unconfirmed haldir reload --pair
}

// localConfig is what configSync needs to know about this node's running config.
type localConfig struct {
	digest      string
	settled     string // the digest from before an unconfirmed haldir reload --pair, otherwise the same as digest
	waits       bool   // a config change is waiting to be confirmed
	waitsOnPair bool   // that change was made with haldir reload --pair
}

// input is an event for configSync.step.
type input interface{ isInput() }

type (
	// heard says that a sync request or response has arrived from another node.
	heard struct {
		api.Exchange
		isAnswer  bool // it's the response to this node's request
		haveFiles bool // this node has a copy of the config files that the sender is running
		overtaken bool // this node reloaded while comparing those files with its own, so the result is stale
	}
	// answeredAt says that another node has answered a request at the given interface and address.
	answeredAt struct {
		node, iface string
		address     netip.Addr
	}
	// waitsOn says whether a haldir reload --pair is waiting to be confirmed on the named node.
	waitsOn struct {
		node  string
		waits bool
	}
	// changedAlone says that an operator has reloaded or rolled back the config on this node only.
	changedAlone struct{}
	// installed says that a confirmed haldir reload --pair is in this node's config files. digest identifies the new
	// config, and before identifies the one that it replaced.
	installed struct{ digest, before string }
	// followed says that this node has caught up by applying a config that was confirmed on another node.
	followed struct{ offer api.Confirmed }
)

func (heard) isInput()        {}
func (answeredAt) isInput()   {}
func (waitsOn) isInput()      {}
func (changedAlone) isInput() {}
func (installed) isInput()    {}
func (followed) isInput()     {}

// action is something that configSync.step asks its caller to do.
type action interface{ isAction() }

type (
	// saveConfirmed and savePartners write configSync.confirmed and configSync.partners to disk.
	saveConfirmed struct{}
	savePartners  struct{}
	// ask syncs with the other nodes right away.
	ask struct{}
	// confirm confirms this node's unconfirmed config change, because it has already been confirmed on the node
	// confirmedOn.
	confirm struct{ confirmedOn string }
	// follow catches up with a confirmed config by applying the config files received from the node called from.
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

// newConfigSync restores a configSync from its saved state. If haldir has started with a different config than the
// confirmed one, this node stops offering that config to others. settled returns the running config's digest. It's
// slow, so it's only called if there's a confirmed config to compare with.
func newConfigSync(confirmed api.Confirmed, partners map[string]partnerInfo, settled func() string) configSync {
	if confirmed.Digest != "" && confirmed.Digest != settled() {
		confirmed = api.Confirmed{Stamp: confirmed.Stamp}
	}
	return configSync{confirmed: confirmed, partners: partners}
}

// step updates the state machine for one event, and returns the actions that the caller has to perform.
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
		return s.announce(in.offer) // the sync that this starts also writes the config files to disk
	}
	return nil
}

// consider decides how this node reacts to the api.Confirmed record in another node's message. It ignores the record
// unless it's newer than this node's. Otherwise, it may ask for the config files, confirm this node's pending change,
// apply the other node's config, or just store the record.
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
		return []action{ask{}} // only a response carries the config files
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
	if local.waits { // the operator has to confirm or roll back this node's change first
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

// offer records a newly confirmed and installed config, along with the configs that it replaces, so that a node that's
// away can apply it when it returns.
func (s *configSync) offer(now time.Time, change installed) []action {
	if s.confirmed.Digest == change.digest {
		return nil
	}
	before := []string{change.before}
	for _, name := range slices.Sorted(maps.Keys(s.partners)) {
		// A partner goes back to its old config if it stops before the confirmation reaches it.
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

// adopt replaces this node's record of the last confirmed config, and returns the action that saves it.
func (s *configSync) adopt(intention api.Confirmed) []action {
	s.confirmed = intention
	return []action{saveConfirmed{}}
}

// announce replaces this node's record of the last confirmed config, and returns the actions that save it and send it
// to the other nodes.
func (s *configSync) announce(intention api.Confirmed) []action {
	actions := s.adopt(intention)
	return append(actions, ask{})
}

// remember stores what's known about the named node, and returns the action that saves it. It copies the map because
// readers may still be using the old one.
func (s *configSync) remember(name string, known partnerInfo) []action {
	partners := make(map[string]partnerInfo)
	maps.Copy(partners, s.partners)
	partners[name] = known
	s.partners = partners
	return []action{savePartners{}}
}

// nextStamp returns the sequence number for a new api.Confirmed record. It's the current time in milliseconds, raised
// if necessary to exceed every stamp that this node has seen.
func (s configSync) nextStamp(now time.Time) int64 {
	next := max(now.UnixMilli(), s.confirmed.Stamp+1)
	for _, other := range s.partners {
		next = max(next, other.Stamp+1)
	}
	return next
}

// replacing returns api.Confirmed.Replaced for a new change: the current list plus the given config digests, limited to
// the newest maxReplaced. A node may only catch up with the change if it's running one of the listed configs.
func (s configSync) replacing(digests ...string) []string {
	all := slices.Concat(s.confirmed.Replaced, digests)
	if excess := len(all) - maxReplaced; excess > 0 {
		return all[excess:]
	}
	return all
}

// offersTo reports whether this node's offer, the last config confirmed for the pair (see configSync), extends to the
// named node, so that the node would apply it when it returns. That's the case if the config that the node was last
// seen running, ignoring an unconfirmed change, is one of the earlier configs that the offer replaces
// (s.confirmed.Replaced). It returns false if there's no offer.
func (s configSync) offersTo(name string) bool {
	stillListed := s.replacing() // without those beyond maxReplaced
	return slices.Contains(stillListed, s.partners[name].Digest)
}

// missedBy reports whether the named node is expected to catch up with the last confirmed config but hasn't done so
// yet.
func (s configSync) missedBy(name string) bool {
	runs := s.partners[name].Digest
	hasFollowed := runs == s.confirmed.Digest
	return !hasFollowed && slices.Contains(s.confirmed.Replaced, runs)
}
