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

// yieldIntervals is how many advert intervals it takes for a master with preempt = false to give way to a node with a
// higher priority.
const yieldIntervals = 5

// unanswered asks the network for each of v's VIPs by ARP or neighbor discovery, and returns the first one that no
// other host answers for. It skips interfaces without ARP, such as a dummy, because clients reach those VIPs through
// routes.
func (p *Procedures) unanswered(ctx context.Context, v config.VRRP) (address netip.Prefix, found bool) {
	// If the links can't be read, ask on every interface.
	links, _ := p.host.Links(ctx)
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

// silenceIsOutage reports whether clients are sure to be cut off from a VIP when no host answers ARP or neighbor
// discovery for it. That's only certain if the VIP and the new master are on the same network segment. Otherwise, a
// cloud or an IP router may deliver the packets without asking.
func silenceIsOutage(v config.VRRP, address netip.Prefix, successor netip.Addr) bool {
	movedByCloud := v.Move != nil
	onOtherInterface := v.InterfaceOf(address.Addr()) != v.Interface
	if movedByCloud || onOtherInterface {
		return false
	}
	multicast := len(v.Peers) == 0
	return multicast || address.Contains(successor.WithZone(""))
}

// canTakeBack reports whether this node could immediately take v back from a new master with the priority successor.
func (s *Snapshot) canTakeBack(v config.VRRP, successor uint8) bool {
	exclusive := func(block string) bool { return s.Resources[block].Exclusive }
	// The successor may still be starting its units, and only adds the VIP after that.
	runsUnits := slices.ContainsFunc(s.MovingWith(v), exclusive)
	return s.onOrder(v, policy.Master{Priority: successor, RunsUnits: runsUnits}) == policy.Preempt
}

// onOrder returns what policy.Decide would have this node do about the given master if an operator told it to take v
// back.
func (s *Snapshot) onOrder(v config.VRRP, master policy.Master) policy.Action {
	situation := s.Situation(v.Name)
	situation.Order = policy.TakeBack
	situation.Master = master
	return policy.Decide(situation).Action
}

// successorOf returns the new master's node name, or its address if the name is unknown.
func successorOf(h api.Handover) string { return cmp.Or(h.Node, h.To) }

// howToReturn returns text to append to a handover's problem. It says that the VIP stays on the new master, and which
// command moves it back.
func (s *Snapshot) howToReturn(v config.VRRP, h api.Handover) string {
	command := "failover"
	if s.preferredNode(v) == s.Config.Node {
		command = "failback"
	}
	return fmt.Sprintf("; it stays on %s%s",
		successorOf(h), phrase.Remedyf("if clients get no answer, run haldir %s there", command))
}

// takeBack undoes the handover of the virtual routers in lost, and of those in the same [[vrrp]] blocks and sync
// groups, by making this node master again. It records the outcome in the matching entries of results.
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

// preempt makes this node master of the given virtual routers immediately, regardless of the preempt and preempt_delay
// settings, and returns a result for each. If a router has preempt = false, it keeps forcing preemption for another
// yieldIntervals, so that the other master has time to give way.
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
