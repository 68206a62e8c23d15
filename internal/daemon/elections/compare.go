package elections

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

// comparer compares this node with the others, as the planned steps do. It computes the facts at most once.
type comparer struct {
	view    *nodeview.View
	compute func() eligibility.Facts
	facts   *eligibility.Facts
}

// compare returns the comparison for a router, which includes those that move with it.
func (c *comparer) compare(router string) policy.Comparison {
	if c.facts == nil {
		c.facts = new(c.compute())
	}
	node := c.view.Config.Node
	blocks := c.view.MovingWith(*c.view.Router(router))
	if c.view.Roles[router].State == vrrp.Master {
		canSucceed := func(n eligibility.Node) bool { return !n.Here && c.canSucceed(n.Name, blocks) }
		return policy.Comparison{Successor: slices.ContainsFunc(c.facts.Nodes, canSucceed)}
	}

	losses := c.facts.LossesOfTaking(blocks, node)
	untested := func(block string) bool { return c.facts.Router(block).Untested(node) }
	result := policy.Comparison{
		Unchecked: losses.Has(hindrance.Unchecked),
		Untested:  slices.ContainsFunc(blocks, untested),
	}
	if known := losses.Tolerating(hindrance.Unchecked); len(known) > 0 {
		result.Loss = pairverdict.Objection(known[0])
	}
	return result
}

// canSucceed reports whether the trackers of another node pass, and a failover of some blocks to it would go ahead.
func (c *comparer) canSucceed(node string, blocks []string) bool {
	for _, block := range blocks {
		r := c.facts.Router(block)
		successor := r.At(node)
		objections := c.facts.Objections(r, r.At(c.view.Config.Node), successor)
		if successor.Trackers != peermsg.Passing || len(objections) > 0 {
			return false
		}
	}
	return true
}
