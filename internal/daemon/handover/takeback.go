package handover

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/splitbrain"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// yieldIntervals is after how many advert intervals a master that does not preempt has given way to a better one.
const yieldIntervals = 5

// unanswered returns an address of a router for which no other host answers. It does not ask on an interface without
// ARP, such as a dummy, because clients reach those addresses by routes.
func (p *Procedures) unanswered(ctx context.Context, v config.VRRP) (address netip.Prefix, found bool) {
	links, _ := p.host.Links(ctx) // without them, it asks on all interfaces
	for _, prefix := range v.Addresses {
		vip := prefix.Addr()
		ifname := v.InterfaceOf(vip)
		lacksARP := func(l netif.Link) bool { return l.Name == ifname && l.NoARP }
		if slices.ContainsFunc(links, lacksARP) {
			continue
		}
		claimants, err := p.host.Claimants(ctx, ifname, []netip.Addr{vip}, splitbrain.MaxQueryTimeout)
		if err == nil && claimants[vip] == "" {
			return prefix, true
		}
	}
	return netip.Prefix{}, false
}

// silenceIsOutage reports whether clients cannot reach an address for which no host answers. That is certain only if
// the address and the successor are on one segment. Elsewhere a cloud or a router may deliver packets without asking.
func silenceIsOutage(v config.VRRP, address netip.Prefix, successor netip.Addr) bool {
	movedByCloud := v.Move != nil
	onOtherInterface := v.InterfaceOf(address.Addr()) != v.Interface
	if movedByCloud || onOtherInterface {
		return false
	}
	multicast := len(v.Peers) == 0
	return multicast || address.Contains(successor.WithZone(""))
}

// canTakeBack reports whether this node can replace a successor with the given priority at once.
func (s *Snapshot) canTakeBack(v config.VRRP, successor uint8) bool {
	exclusive := func(block string) bool { return s.Resources[block].Exclusive }
	// The successor may still be starting its units, and adds the address only afterwards.
	runsUnits := slices.ContainsFunc(s.MovingWith(v), exclusive)
	return s.onOrder(v, policy.Master{Priority: successor, RunsUnits: runsUnits}) == policy.Preempt
}

// onOrder returns what this node would do about a master if an operator ordered it to take a router back.
func (s *Snapshot) onOrder(v config.VRRP, master policy.Master) policy.Action {
	situation := s.Situation(v.Name)
	situation.Order = policy.TakeBack
	situation.Master = master
	return policy.Decide(situation).Action
}

// successorOf returns the name of the successor, or else its address.
func successorOf(h api.Handover) string { return cmp.Or(h.Node, h.To) }

// howToReturn returns the end of a problem: where the addresses are, and which command returns them.
func (s *Snapshot) howToReturn(v config.VRRP, h api.Handover) string {
	command := "failover"
	if s.preferredNode(v) == s.Config.Node {
		command = "failback"
	}
	return fmt.Sprintf("; it stays on %s%s",
		successorOf(h), phrase.Remedyf("if clients get no answer, run haldir %s there", command))
}

// takeBack makes this node master of the lost routers again, and of those that move with them. It adds the outcome to
// their results.
func (p *Procedures) takeBack(ctx context.Context, lost []config.VRRP, results []api.Handover) error {
	s, err := p.node.Snapshot(ctx)
	if err != nil {
		return fmt.Errorf("taking the addresses back: %w", err)
	}
	blocks := s.MovingWith(lost...)
	routers := slicesx.Filter(s.Routers, func(v config.VRRP) bool {
		return slices.Contains(blocks, config.Block(v.Name))
	})
	taken, err := p.preempt(ctx, routers, s.Resources)
	if err != nil {
		return err
	}

	for i, back := range taken {
		at := slices.IndexFunc(results, func(h api.Handover) bool {
			return h.Router == back.Router
		})
		if at < 0 {
			continue
		}
		h := &results[at]
		h.Taken = back.Taken
		h.Problem = cmp.Or(h.Problem, "it moves together with "+lost[0].Name)
		if !back.Taken {
			h.Problem += s.howToReturn(routers[i], *h)
			continue
		}
		h.Problem += fmt.Sprintf("; this node has taken it back%s",
			phrase.Remedyf("run haldir doctor on %s, and allow the address in its switch or hypervisor",
				successorOf(*h)))
	}
	return nil
}

// preempt makes this node master of routers now, whatever preempt and preempt_delay say.
func (p *Procedures) preempt(
	ctx context.Context, routers []config.VRRP, resources map[string]resource.Report,
) ([]api.Handover, error) {
	var untilYielded time.Duration
	for i := range routers {
		if !routers[i].Preempt {
			yieldsAfter := yieldIntervals * routers[i].Interval
			untilYielded = max(untilYielded, yieldsAfter)
		}
	}

	undo, err := p.node.ForcePreemption(ctx, namesOf(routers))
	if err != nil {
		return nil, fmt.Errorf("taking the addresses back: %w", err)
	}
	defer undo()
	taken, err := p.reclaim(ctx, routers, resources)
	if err != nil {
		return nil, err
	}
	return taken, syncx.Sleep(ctx, untilYielded)
}
