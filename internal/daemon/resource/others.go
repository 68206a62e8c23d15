package resource

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// offerInterval is how long a master waits before it offers its role to a better node again, for example because a
// unit did not stop.
const offerInterval = 5 * time.Minute

// Others is what the other directors report about the resources of a block. Unless messages must be signed, other
// hosts may have forged it.
type Others struct {
	Runs    bool // exclusive resources run, or might run, on another node
	Awaited bool // this node does not preempt, because the master hands over once these have stopped
	Reports bool // another node reports where the pulled resources are
	Has     bool // another node has them
	Asks    bool // the master asks this node to take them

	runsOn  string // the node on which they run; empty if that is unknown
	master  uint8  // the priority of the other node that is master; 0 if there is none
	wants   bool   // another node would replace this master, and waits for the resources here to stop
	problem string // why a successor cannot take the pulled resources
}

// rivalry replaces the preemption of a master with exclusive resources, which must stop before the role moves. A
// better backup reports that it wants the role, and the master hands over.
type rivalry struct {
	offered  time.Time // when this master last offered its role to a better node; zero if it did not
	outranks time.Time // since when this backup has had a higher priority than the master; zero otherwise
	relieves time.Time // since when this node has been ready to replace a master of last resort; zero otherwise
	wants    bool      // this backup would preempt the master now
}

// Hear reads the reports of the other directors. It must be called after each of their messages, and once a second.
func (s *Set) Hear(v node.View) {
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
			reportsResources := r.Move.State != "" || r.Units != ""
			if b := s.blocks[name]; b != nil && reportsResources {
				all[name] = all[name].with(r, p.Node, v.Config.Node, b.has(Pulled))
			}
		}
	}

	for name, b := range s.blocks {
		o := all[name]
		if b.has(Exclusive) {
			if !heard && v.Now.Sub(s.began) < peer.Silence { // no message could have arrived yet
				o = Others{Runs: true}
			}
			// If a master of last resort has not handed over within this time, it might not be receiving our messages.
			overdue := !b.relieves.IsZero() && v.Now.Sub(b.relieves) >= 2*desired.MoveTimeout
			o.Awaited = o.Runs && !overdue
		}
		if o != b.others {
			b.others = o
			s.due = v.Now
		}
	}
}

// with adds the report of one router of another director.
func (o Others) with(r peer.Router, sender, self string, pulled bool) Others {
	if r.Units == peer.Here {
		o.Runs = true
		o.runsOn = sender
	}
	o.wants = o.wants || r.Units == peer.Wanted
	if r.State == vrrp.Master.String() {
		o.master = max(o.master, r.Priority)
	}
	if pulled {
		o.Reports = o.Reports || r.Move.State != ""
		keeps := r.Move.State == peer.Here && r.Move.Asks == ""
		o.Has = o.Has || keeps
	}
	o.Asks = o.Asks || r.Move.Asks == self
	o.problem = cmp.Or(o.problem, r.Move.Problem)
	return o
}

// watchMaster finds out whether this node would preempt the master of a block if the block had no exclusive resources.
func (s *Set) watchMaster(v node.View, b *block, role desired.Role) {
	if !b.has(Exclusive) {
		return
	}
	if role.State != vrrp.Master {
		b.offered = time.Time{}
	}

	name := b.routerName()
	master := b.others.master
	i := slices.IndexFunc(v.Own, func(r vrrp.RouterConfig) bool { return r.Name == name })
	runsOnMaster := b.others.Runs && master != 0
	outranks := i >= 0 && runsOnMaster && v.Priorities[name].Priority > master
	masterIsLastResort := outranks && v.Own[i].LastResort && master == vrrp.LastResort
	relieves := masterIsLastResort && role.State != vrrp.Init
	mayReplace := role.State == vrrp.Backup && (!role.Ceded || relieves)
	b.relieves = since(b.relieves, relieves, v.Now)
	b.outranks = since(b.outranks, outranks && mayReplace, v.Now)
	if b.outranks.IsZero() {
		b.wants = false
		return
	}

	preemptAt := b.outranks.Add(v.Own[i].PreemptDelay)
	preempts := v.Own[i].Preempt && !v.Now.Before(preemptAt)
	b.wants = relieves || preempts
	s.wakeAt(preemptAt, v.Now)
}

// Offer returns the routers that this master should hand over now. These are the routers whose resources it has been
// failing to get for desired.MoveTimeout, if another node can take over, and those for which a better node waits.
func (s *Set) Offer(v node.View) []config.VRRP {
	if s.Empty() {
		return nil
	}
	overdue := func(r *resource) bool { return !r.missing.IsZero() && v.Now.Sub(r.missing) >= desired.MoveTimeout }
	return slicesx.Filter(s.Masters(v), func(router config.VRRP) bool {
		b := s.blocks[config.Block(router.Name)]
		refused := b.first(Pulled, func(r *resource) bool { return r.Err != nil && overdue(r) })
		broken := b.first(Exclusive, func(r *resource) bool { return !r.gaveUp && overdue(r) })
		betterNodeWaits := b.has(Exclusive) && b.others.wants
		offeredLately := !b.offered.IsZero() && v.Now.Sub(b.offered) < offerInterval
		switch {
		case refused != nil && b.bestBackup(v) != "":
			refused.missing = v.Now // wait as long again before the next attempt
		case betterNodeWaits && !offeredLately:
			b.offered = v.Now
		case broken != nil && b.bestBackup(v) != "":
			broken.gaveUp = true
		default:
			return false
		}
		return true
	})
}
