package resource

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// offerInterval is how long a master waits before it tries again to hand over to a better node, for example because a
// unit didn't stop the first time.
const offerInterval = 5 * time.Minute

// Others is what the other nodes report about a [[vrrp]] block's resources in their status messages. Unless those
// messages have to be signed, any host could have forged this information.
type Others struct {
	Runs    bool // exclusive resources (units) are running on another node, or might be
	Reports bool // another node reports whether it has the pulled resources (cloud addresses)
	Has     bool // another node has the pulled resources and isn't handing them on
	Asks    bool // the master is asking this node to take the pulled resources

	runsOn  string // the node on which the exclusive resources run; empty if that's unknown
	wants   bool   // another node wants to replace this master, and is waiting for its units to stop
	problem string // why a successor cannot take the pulled resources
}

// Hear updates what the Set knows about the other nodes' resources from the status messages in v. Call it after each
// message and once a second.
func (s *Set) Hear(v nodeview.View) {
	s.began = cmp.Or(s.began, v.Now)
	if s.Empty() {
		return
	}
	all := make(map[string]Others)
	heard := false
	for _, p := range v.Alive() {
		if p.Node == v.Config.Node {
			continue
		}
		heard = true
		for _, r := range p.Routers {
			name := config.Block(r.Name)
			reportsResources := r.CloudMove.State != "" || r.Units != ""
			if b := s.blocks[name]; b != nil && reportsResources {
				all[name] = all[name].with(r, p.Node, v.Config.Node, b.has(Pulled))
			}
		}
	}

	for name, b := range s.blocks {
		o := all[name]
		justStarted := v.Now.Sub(s.began) < peermsg.Silence
		// Just after startup, no message may have arrived yet, so assume that the resources are running elsewhere.
		if b.has(Exclusive) && !heard && justStarted {
			o = Others{Runs: true}
		}
		if o != b.others {
			b.others = o
			s.due = v.Now
		}
	}
}

// with returns o updated with what the node sender reports about one virtual router. self is this node's name, and
// pulled says whether the router's block has pulled resources.
func (o Others) with(r peermsg.Router, sender, self string, pulled bool) Others {
	if r.Units == peermsg.Here {
		o.Runs = true
		o.runsOn = sender
	}
	if r.Units == peermsg.Wanted {
		o.wants = true
	}
	if pulled {
		if r.CloudMove.State != "" {
			o.Reports = true
		}
		keeps := r.CloudMove.State == peermsg.Here && r.CloudMove.Successor == ""
		o.Has = o.Has || keeps
	}
	if r.CloudMove.Successor == self {
		o.Asks = true
	}
	o.problem = cmp.Or(o.problem, r.CloudMove.Problem)
	return o
}

// RunElsewhere reports whether the named virtual router's exclusive resources (systemd units) are running on another
// node, or might be.
func (s *Set) RunElsewhere(router string) bool {
	b := s.blocks[config.Block(router)]
	return b != nil && b.has(Exclusive) && b.others.Runs
}

// Offer returns the virtual routers that this master should hand over on its own initiative. That applies if it has
// been failing to get a router's resources for desired.MoveTimeout and another node can take over, or if a better node
// is waiting for the units to stop here. Offer records each router that it returns, so the next call won't return it
// again right away.
func (s *Set) Offer(v nodeview.View) []config.VRRP {
	if s.Empty() {
		return nil
	}
	return slicesx.Filter(s.Masters(v), func(router config.VRRP) bool {
		b := s.blocks[config.Block(router.Name)]
		return b.offerIfDue(v)
	})
}

// offerIfDue reports whether this master should hand the block over because a resource keeps failing or a better node
// is waiting. If so, it records the attempt so that it isn't repeated right away.
func (b *block) offerIfDue(v nodeview.View) bool {
	overdue := func(r *resource) bool {
		return !r.missingSince.IsZero() && v.Now.Sub(r.missingSince) >= desired.MoveTimeout
	}
	refused := b.first(Pulled, func(r *resource) bool {
		return r.Err != nil && overdue(r)
	})
	broken := b.first(Exclusive, func(r *resource) bool {
		return !r.gaveUp && overdue(r)
	})
	betterNodeWaits := b.has(Exclusive) && b.others.wants
	offeredLately := !b.offeredAt.IsZero() && v.Now.Sub(b.offeredAt) < offerInterval
	switch {
	case refused != nil && b.bestBackup(v) != "":
		refused.missingSince = v.Now // wait as long again before the next attempt
	case betterNodeWaits && !offeredLately:
		b.offeredAt = v.Now
	case broken != nil && b.bestBackup(v) != "":
		broken.gaveUp = true
	default:
		return false
	}
	return true
}
