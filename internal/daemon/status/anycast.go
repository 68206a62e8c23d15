package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// addAnycast adds the [[anycast]] blocks to s, which must already have the pair's verdict. If there are no virtual
// routers, the verdict on the blocks replaces it. Each block that's withdrawn or failing is listed as a problem.
func (v *View) addAnycast(s *api.Status) {
	if len(v.Config.Anycast) == 0 {
		return
	}
	s.Anycast = slicesx.Map(v.Config.Anycast, v.anycast)
	offers := slicesx.Map(s.Anycast, v.offer)
	if s.OnlyAnycast() {
		judged := pairverdict.JudgeOffers(offers)
		evidence, proven := v.evidence(judged, eligibility.Facts{})
		s.Pair = api.PairStatus{
			State:     judged.State,
			Cause:     judged.Cause.Name,
			CauseNode: judged.Cause.Node,
			Text:      judged.Text,
			Lines:     judged.Lines,
			Remedy:    judged.Remedy,
			Evidence:  evidence,
			Proven:    proven,
			Served:    judged.Served,
			By:        append([]string{}, judged.By...), // never null in JSON
			Nodes:     []string{s.Node},

			WarningLines: judged.WarningLines,
		}
	}
	for _, o := range offers {
		switch {
		case !o.Well():
			s.Problems = append(s.Problems, o.Line())
		case !s.OnlyAnycast() && s.Pair.Well():
			s.Pair.Lines = append(s.Pair.Lines, o.Line())
		}
	}
}

// JudgeAnycast returns the verdict for a node that has only [[anycast]] blocks. Unlike View.Status, it doesn't check
// which of their VIPs are actually in the kernel.
func JudgeAnycast(in eligibility.Inputs) pairverdict.Verdict {
	v := View{Inputs: in}
	offers := slicesx.Map(in.Config.Anycast, func(block config.Anycast) pairverdict.Offer {
		o := v.offer(api.AnycastStatus{Name: block.Name})
		o.Addresses = slicesx.Map(block.Addresses, netip.Addr.String)
		return o
	})
	return pairverdict.JudgeOffers(offers)
}

func (v *View) anycast(block config.Anycast) api.AnycastStatus {
	o := v.Offers[block.Name]
	out := api.AnycastStatus{
		Name:   block.Name,
		State:  cmp.Or(o.State, api.AnycastStarting),
		Since:  o.Since,
		Reason: o.Why,
		Addresses: slicesx.Map(block.Addresses, func(a netip.Addr) api.AddressStatus {
			return v.address(block.Interface, config.HostPrefix(a))
		}),
		Trackers: slicesx.Map(block.Track, func(t config.Tracker) api.TrackerStatus {
			return v.tracker(t, block.Block())
		}),
		Notified: v.notified(notify.Subject{Anycast: true, Name: block.Name}),
	}
	if o.Until.After(v.Now) {
		out.Lingers = api.Since(v.Now, o.Until)
	}
	return out
}

// offer prepares an [[anycast]] block for pairverdict.JudgeOffers. It starts from the state that the director decided
// on, and corrects it if the kernel's addresses don't match or the block's clients aren't being served.
func (v *View) offer(a api.AnycastStatus) pairverdict.Offer {
	state := v.Offers[a.Name]
	clients := v.Clients[a.Name]
	o := pairverdict.Offer{
		Node:    v.Config.Node,
		Offered: state.State == api.AnycastOffered,
		Why:     state.Why,
		Cause:   cmp.Or(state.Cause, api.CauseStarting), // the block may not have been judged yet
		Failed:  state.Failed,
		Lingers: a.Lingers.Duration(),
	}
	withoutLength := func(address api.AddressStatus) string {
		host, _, _ := strings.Cut(address.Address, "/")
		return host
	}
	o.Addresses = slicesx.Map(a.Addresses, withoutLength)
	// These VIPs are missing although the block is offered, or present although it is withdrawn.
	wrong := slicesx.Filter(a.Addresses, func(address api.AddressStatus) bool {
		return address.Present != nil && *address.Present != o.Offered
	})
	switch {
	case len(wrong) > 0 && o.Offered:
		o.Offered = false
		o.Addresses = slicesx.Map(wrong, withoutLength)
		o.Failed = wrong[0].Error != ""
		o.Why = cmp.Or(wrong[0].Error, "it is not on "+wrong[0].Interface+" yet")
		o.Cause = api.CauseStarting
		if o.Failed {
			o.Cause = api.CauseHost
		}
	case len(wrong) > 0 && !wrong[0].Ours:
		o.Offered = true
		o.Addresses = slicesx.Map(wrong, withoutLength)
		o.Failed = true
		o.Why = o.Why + ", and another program has added the address"
		o.Cause = api.CauseAddressConflict
		o.Remedy = fmt.Sprintf("ip address del %s dev %s", wrong[0].Address, wrong[0].Interface)
	case o.Offered && !o.Failed && clients.Outage != "":
		o.Why = clients.Outage
		o.Cause = api.CauseTraffic
		o.Remedy = clients.Remedy
		o.Failed = true
	case o.Offered && !o.Failed && v.offersInPanic(a.Name):
		o.Why = "too few real servers pass their checks; clients go to the failed servers"
		o.Cause = api.CauseRealServers
		o.Failed = true
	case v.Maintenance != nil:
		o.Remedy = api.MaintenanceCommand(false /* on */, "")
	}
	return o
}

// offersInPanic reports whether all of a block's services have lost their quorum and at least one is in panic, which
// means that it still sends clients to its failed real servers.
func (v *View) offersInPanic(block string) (panics bool) {
	for listen, s := range config.Listeners(v.Config.Services) {
		if s.Router(listen) != block {
			continue
		}
		pool := v.Pools[desired.ServiceKey(*s, listen)]
		if !pool.Below() {
			return false
		}
		panics = panics || pool.State == api.PoolPanic
	}
	return panics
}

// anycastProblems adds the problems of an [[anycast]] block that its line in the verdict doesn't cover.
func anycastProblems(addf func(string, ...any), a api.AnycastStatus) {
	what := fmt.Sprintf("anycast %q", a.Name)
	for _, t := range a.Trackers {
		switch {
		case t.Warning:
			addf("%s: %s: %s", what, t.Name, result(t))
		case t.Stale:
			addf("%s: %s has not been checked recently", what, t.Name)
		}
	}
	for _, address := range a.Addresses {
		if address.PutBack >= manyRemovals {
			addf("%s: another program keeps removing %s from %s (put back %d times within a minute)",
				what, address.Address, address.Interface, address.PutBack)
		}
	}
	notifyProblem(addf, what, a.Notified)
}
