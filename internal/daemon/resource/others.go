package resource

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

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

// Trouble reports whether this master has been failing to get a router's resources for desired.MoveTimeout while another
// node could try, and whether a better node is waiting for the units to stop here.
func (s *Set) Trouble(v nodeview.View, router string) (lacks, wanted bool) {
	b := s.blocks[config.Block(router)]
	if b == nil {
		return false, false
	}
	overdue := slices.ContainsFunc(b.resources, func(r *resource) bool { return r.isOverdue(v.Now) })
	return overdue && b.bestBackup(v) != "", b.has(Exclusive) && b.others.wants
}

// GaveWay records that this master is trying to hand a router over because of its resources. It then waits as long again
// for a cloud address, and doesn't try a second time for a unit.
func (s *Set) GaveWay(router string, now time.Time) {
	for _, r := range s.blocks[config.Block(router)].resources {
		switch {
		case !r.isOverdue(now):
		case r.spec.Mode == Pulled:
			r.missingSince = now
		default:
			r.gaveUp = true
		}
	}
}

func (r *resource) isOverdue(now time.Time) bool {
	fails := (r.spec.Mode == Pulled && r.Err != nil) || (r.spec.Mode == Exclusive && !r.gaveUp)
	return fails && !r.missingSince.IsZero() && now.Sub(r.missingSince) >= desired.MoveTimeout
}
