package linger

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// An order is a command's --linger, which replaces the configured linger for one move. The node that runs the command
// publishes the order until the move is over. Every node that hears it takes part even if its config has no linger, and
// reports that it follows the order, which the command waits for. The linger and the relay then outlive the order.

// Orders holds the orders of the commands that are running on this node, by block name.
type Orders map[string]peermsg.LingerOrder

// orderFor returns the order that applies to a VIP, or the zero value.
func (a Address) orderFor(s vipFacts) peermsg.LingerOrder {
	order := s.issued
	for _, r := range s.live {
		if !order.Exists() && r.Orders.Exists() && s.Config.LingerObstacle(*s.router) == "" {
			order = r.Orders
		}
	}
	if a.Held && !a.master { // another node's command may end before this node has released the VIP
		order = cmp.Or(order, a.order)
	}
	return order
}

// ordered reports whether an order makes this node take part in a VIP's linger, whatever the config says.
func (a Address) ordered(s vipFacts) bool {
	lingersOnOrder := func(r report) bool { return r.lingers() && r.Follows != 0 }
	return s.order.Exists() || a.Linger.Order != 0 || a.Relay.Ordered || slices.ContainsFunc(s.live, lingersOnOrder)
}

// ownOrder returns the order for the connections on this node, or the zero value.
func (s vipFacts) ownOrder() peermsg.LingerOrder {
	if s.order.Node != s.Config.Node {
		return peermsg.LingerOrder{}
	}
	return s.order
}

// duration returns how long this node would linger if it handed the VIP over now.
func (s vipFacts) duration() time.Duration {
	if order := s.ownOrder(); order.Exists() {
		return min(order.For, config.MaxLinger)
	}
	return s.configured
}

// orderedBlocks returns the blocks that only linger because of an order.
func (s State) orderedBlocks(v *nodeview.View, in Inputs, reports map[netip.Addr][]report) (blocks []string) {
	if len(s.Addresses) == 0 && len(reports) == 0 && len(in.Orders) == 0 {
		return nil
	}
	for i := range v.Routers {
		router := &v.Routers[i]
		if router.Linger > 0 {
			continue
		}
		block := config.Block(router.Name)
		here := vipFacts{View: v, router: router, issued: in.Orders[block]}
		for _, ip := range router.VIPs() {
			here.live = liveAt(withExpiry(reports[ip], router), v.Now)
			here.order = s.Addresses[ip].orderFor(here)
			if s.Addresses[ip].ordered(here) {
				blocks = slicesx.Include(blocks, block)
			}
		}
	}
	return blocks
}

// HearsOrder reports whether another node's last message contains an order.
func HearsOrder(peers []peermsg.Peer) bool {
	orders := func(l peermsg.Linger) bool { return l.Orders.Exists() }
	return slices.ContainsFunc(peers, func(p peermsg.Peer) bool { return slices.ContainsFunc(p.Lingers, orders) })
}

// OnOrder reports whether this node lingers, or is about to, for a time that isn't the one in the config.
func (all Addresses) OnOrder() bool {
	for _, a := range all {
		if a.order.Exists() || a.Linger.Order != 0 {
			return true
		}
	}
	return false
}

// ErrUnconfirmed is wrapped by the error of CheckOrder while another node may still come to follow the order.
var ErrUnconfirmed = errors.New("hasn't confirmed that it's ready")

// CheckOrder returns nil once the other nodes follow an order for router. Otherwise it says which one doesn't, and why.
func CheckOrder(v nodeview.View, router *config.VRRP, order peermsg.LingerOrder) error {
	others := slicesx.Filter(v.Alive(), func(p peermsg.Peer) bool {
		return p.Node != v.Config.Node && p.Router(router.Name).Name != ""
	})
	if len(others) == 0 && order.For > 0 {
		return errors.New("no status messages arrive from the other node, so it would not relay the connections")
	}
	reports := readReports(v)
	for _, p := range others {
		for _, ip := range slicesx.Filter(router.VIPs(), canLinger) {
			r, takesPart := slicesx.Find(reports[ip], func(r report) bool { return r.node == p.Node })
			wouldLinger := takesPart && p.Node == order.Node
			switch {
			case order.For == 0 && !wouldLinger:
			case !p.LongLingers:
				return fmt.Errorf("%s runs haldir %s, which only lingers as its config says%s",
					p.Node, p.Release, phrase.Remedyf("upgrade %s first, or leave out --linger", p.Node))
			case r.Follows != order.ID:
				return fmt.Errorf("%s %w%s", p.Node, ErrUnconfirmed, phrase.Remedyf("run haldir status on %s", p.Node))
			case r.Unable && order.For > 0:
				return fmt.Errorf("the kernel on %s doesn't allow a linger%s",
					p.Node, phrase.Remedy("see docs/reference/linger.md#requirements"))
			}
		}
	}
	return nil
}

// LingersOn reports whether connections to one of router's VIPs are finishing on the named node.
func (s State) LingersOn(v nodeview.View, router *config.VRRP, node string) bool {
	return slices.ContainsFunc(router.VIPs(), func(ip netip.Addr) bool {
		if node == v.Config.Node {
			return s.Addresses[ip].lingers()
		}
		return s.Addresses[ip].Relay.Node == node
	})
}
