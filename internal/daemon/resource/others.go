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

// offerInterval is how long a master waits before it offers its role to a better node again, for example because a
// unit did not stop.
const offerInterval = 5 * time.Minute

// Others is what the other directors report about the resources of a block. Unless messages must be signed, other
// hosts may have forged it.
type Others struct {
	Runs    bool // exclusive resources run, or might run, on another node
	Reports bool // another node reports where the pulled resources are
	Has     bool // another node has them
	Asks    bool // the master asks this node to take them

	runsOn  string // the node on which they run; empty if that is unknown
	wants   bool   // another node would replace this master, and waits for the resources here to stop
	problem string // why a successor cannot take the pulled resources
}

// Hear reads the reports of the other directors. It must be called after each of their messages, and once a second.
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
		if b.has(Exclusive) && !heard && justStarted { // no message could have arrived yet
			o = Others{Runs: true}
		}
		if o != b.others {
			b.others = o
			s.due = v.Now
		}
	}
}

// with adds the report of one router of another director.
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

// RunElsewhere reports whether the exclusive resources of a router run on another node, or might.
func (s *Set) RunElsewhere(router string) bool {
	b := s.blocks[config.Block(router)]
	return b != nil && b.has(Exclusive) && b.others.Runs
}

// Offer returns the routers that this master should hand over now. These are the routers whose resources it has been
// failing to get for desired.MoveTimeout, if another node can take over, and those for which a better node waits.
// It records each offer, so that the next call does not repeat it.
func (s *Set) Offer(v nodeview.View) []config.VRRP {
	if s.Empty() {
		return nil
	}
	return slicesx.Filter(s.Masters(v), func(router config.VRRP) bool {
		b := s.blocks[config.Block(router.Name)]
		return b.offerIfDue(v)
	})
}

// offerIfDue reports whether this master should hand over the block now. If so, it records the offer.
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
