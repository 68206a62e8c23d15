package pairverdict

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Offer is the state of one [[anycast]] block on this node. The node "offers" the block's VIPs to the routers through
// its routing daemon, or else "withdraws" them; see package anycast.
type Offer struct {
	Node      string
	Addresses []string
	Offered   bool
	// Why says why the VIPs are withdrawn, or why their clients aren't being served.
	Why     string
	Cause   api.Cause     // the cause that Why describes
	Failed  bool          // Why describes a failure, rather than a planned step or a wait
	Lingers time.Duration // how much longer this node accepts packets for the withdrawn VIPs
	Remedy  string
}

// JudgeOffers returns the verdict on this node's [[anycast]] blocks, with a line for each, worst first. It says nothing
// about other nodes, because anycast nodes exchange no messages. offers must not be empty.
func JudgeOffers(offers []Offer) Verdict {
	order := []api.PairState{api.PairNotServed, api.PairWithdrawn, api.PairOK}
	rank := func(o Offer) int { return slices.Index(order, o.state()) }
	worstFirst := func(a, b Offer) int { return cmp.Compare(rank(a), rank(b)) }
	offers = slices.Clone(offers)
	slices.SortStableFunc(offers, worstFirst)
	v := Verdict{
		State:  offers[0].state(),
		Text:   offers[0].Line(),
		Lines:  slicesx.Map(offers, Offer.Line),
		Remedy: offers[0].Remedy,
	}
	v.Served = v.State == api.PairOK
	if v.Served {
		v.WarningLines = slicesx.Map(offers, func(o Offer) string { return o.wellLine(api.WarningTitle) })
	} else {
		v.Cause = Cause{Name: offers[0].Cause, Node: offers[0].Node}
	}
	// A node that offers nothing must not be listed in By, or monitoring would count it as serving.
	isOffered := func(o Offer) bool { return o.Offered }
	if slices.ContainsFunc(offers, isOffered) {
		v.By = []string{offers[0].Node}
	}
	return v
}

// Well reports whether the VIPs are offered, and nothing shows that their clients fail.
func (o Offer) Well() bool { return o.state() == api.PairOK }

func (o Offer) state() api.PairState {
	switch {
	case o.Failed:
		return api.PairNotServed
	case o.Offered:
		return api.PairOK
	}
	return api.PairWithdrawn
}

// Line returns the block's line in the verdict.
func (o Offer) Line() string {
	addresses := phrase.Few(o.Addresses)
	switch {
	case o.Well():
		return o.wellLine(api.PairOK.Title())
	case o.Offered:
		return fmt.Sprintf("Not served: %s offers %s to the routers, but %s.", o.Node, addresses, o.Why)
	case o.Lingers > 0:
		return fmt.Sprintf("Withdrawn: %s does not offer %s, because %s; it still accepts packets for %s.",
			o.Node, addresses, o.Why, phrase.Duration(o.Lingers, phrase.InWords))
	}
	return fmt.Sprintf("Withdrawn: %s does not offer %s, because %s.", o.Node, addresses, o.Why)
}

func (o Offer) wellLine(title string) string {
	return fmt.Sprintf("%s: %s offers %s to the routers.", title, o.Node, phrase.Few(o.Addresses))
}
