package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// otherMove is what the other directors report about the cloud addresses and units of a block.
type otherMove struct {
	runs    bool   // the units run, or might run, on another node
	waits   bool   // this node does not preempt, because the master hands over once its units have stopped
	master  uint8  // the priority of the other node that is master; 0 if there is none
	wanted  bool   // another node would replace this master, and waits for the units here to stop
	reports bool   // another node reports where the addresses are
	here    bool   // another node has the addresses
	asks    bool   // the master asks this node to take the addresses
	problem string // why a successor cannot take them
}

// readMoves returns what trusted directors report. Unless messages must be signed, other hosts may have forged them.
func (d *Director) readMoves(now time.Time) map[string]otherMove {
	all := make(map[string]otherMove)
	if len(d.movers)+len(d.units) == 0 {
		return all
	}
	heard := false
	for _, p := range d.alive(now) {
		if p.Node == d.config.Node {
			continue
		}
		heard = true
		for _, r := range p.Routers {
			block := config.Block(r.Name)
			if r.Move.State == "" && r.Units == "" {
				continue
			}
			o := all[block]
			o.runs, o.wanted = o.runs || r.Units == peer.Here, o.wanted || r.Units == peer.Wanted
			if r.State == vrrp.Master.String() {
				o.master = max(o.master, r.Priority)
			}
			if d.movers[block] != nil {
				o.reports = o.reports || r.Move.State != ""
				o.here = o.here || r.Move.State == peer.Here && r.Move.Asks == ""
			}
			o.asks = o.asks || r.Move.Asks == d.config.Node
			o.problem = cmp.Or(o.problem, r.Move.Problem)
			all[block] = o
		}
	}
	for name, u := range d.units {
		o := all[name]
		if !heard && now.Sub(d.pair.since) < peer.Silence { // no message could have arrived yet
			o = otherMove{runs: true}
		}
		if o.runs {
			// If a master of last resort has not handed over within this time, it might not be receiving our messages.
			o.waits = u.relieves.IsZero() || now.Sub(u.relieves) < 2*desired.MoveBound
			all[name] = o
		}
	}
	return all
}

// hearMoves updates roles.moves, and everything that depends on it.
func (d *Director) hearMoves(now time.Time) {
	before, all := d.roles.moves, d.readMoves(now)
	if maps.Equal(all, before) {
		return
	}
	d.roles.moves = all
	for name := range d.units {
		if all[name].waits != before[name].waits {
			d.configureSpeaker(nil)
			break
		}
	}
	d.roles.advance(now)
	d.followRoles(now)
	d.roles.wake()
}

// successorOf returns the node that will take over a block if this node resigns. The result is empty if there is no
// successor, or if the successor runs an old version, which does not take the addresses on request.
func (d *Director) successorOf(block string, now time.Time) string {
	best, priority := "", uint8(0)
	for _, p := range d.alive(now) {
		for _, r := range p.Routers {
			able := r.State == vrrp.Backup.String() && r.Why == "" && (r.Move.State != "" || d.movers[block] == nil)
			if config.Block(r.Name) == block && able && r.Priority > priority {
				best, priority = p.Node, r.Priority
			}
		}
	}
	return best
}

// prepareHandover asks the successors to take the addresses of a cloud, and then stops the units that run only on the
// master. Until both are done, this node stays master, but it waits for MoveBound at most. prepareHandover returns the
// routers that can be handed over now, and a problem for each remaining router. A master of last resort hands over even
// if its units have not stopped.
func (d *Director) prepareHandover(ctx context.Context, routers []config.VRRP) (ready []config.VRRP, problems []api.Handover, err error) {
	bounded, cancel := context.WithTimeout(ctx, desired.MoveBound)
	defer cancel()
	err = d.do(ctx, func() {
		now, movers := time.Now(), movingWith(d, d.movers, routers...)
		for _, m := range movers {
			m.successor = d.successorOf(m.block.Name, now)
		}
		if len(movers) > 0 {
			d.followRoles(now)
			d.sendToPeers(now)
		}
	})
	if err != nil {
		return routers, nil, err
	}
	untaken := func(m *mover) bool { return m.successor != "" && !d.roles.moves[m.block.Name].here }
	err = d.awaitChange(bounded, func() bool {
		if slices.ContainsFunc(movingWith(d, d.movers, routers...), untaken) {
			return false
		}
		d.leaveUnits(routers, true)
		return d.unitStillHere(routers...) == ""
	})
	if err == nil || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
		return routers, nil, err
	}
	err = d.do(ctx, func() {
		for _, v := range routers {
			problem := ""
			if unit := d.unitStillHere(v); unit != "" && !d.tracking.priorities[v.Name].LastResort {
				problem = fmt.Sprintf("%s within %v: this node stays master", unit, desired.MoveBound)
			}
			for _, m := range movingWith(d, d.movers, v) {
				if untaken(m) {
					why := cmp.Or(d.roles.moves[m.block.Name].problem, "no answer")
					problem = fmt.Sprintf("%s could not take %s within %v (%s): this node stays master", m.successor, addressList(m.block.Moved(), ", "), desired.MoveBound, why)
				}
			}
			if problem == "" {
				ready = append(ready, v)
			} else {
				problems = append(problems, api.Handover{Router: v.Name, Problem: problem})
			}
		}
	})
	return ready, problems, err
}

// keptFor is how long a master waits before it offers its role to a better node again, for example
// because a unit did not stop.
const keptFor = 5 * time.Minute

// offerRouters hands over a router that has been failing on this master for MoveBound, provided that another node can
// take over. A router is failing if the cloud refuses to move its addresses here, or if its units do not start.
// offerRouters also hands over a router if only its units keep a better node from preempting.
func (d *Director) offerRouters(now time.Time) {
	if d.stopping || len(d.operations) > 0 || len(d.movers)+len(d.units) == 0 {
		return
	}
	var offered []config.VRRP
	for _, v := range d.mastersWithMoves() {
		block := config.Block(v.Name)
		m, u := d.movers[block], d.units[block]
		switch {
		case m != nil && m.Problem != "" && !m.missing.IsZero() && now.Sub(m.missing) >= desired.MoveBound && d.successorOf(block, now) != "":
			m.missing = now // wait for MoveBound before the next attempt
		case u != nil && d.roles.moves[block].wanted && (u.offered.IsZero() || now.Sub(u.offered) >= keptFor):
			u.offered = now
		case u != nil && !u.gaveUp && !u.failing.IsZero() && now.Sub(u.failing) >= desired.MoveBound && d.successorOf(block, now) != "":
			u.gaveUp = true
		default:
			continue
		}
		offered = append(offered, v)
	}
	if len(offered) == 0 {
		return
	}
	d.parts.Go(func() {
		done, err := takeTurn(d.background, d.operations, "operation")
		if err != nil {
			return
		}
		defer done()
		handovers, err := d.handOver(d.background, offered)
		d.Log.Info("offered virtual routers to a better node", "done", err == nil && allDone(handovers), "result", handovers, "error", err)
	})
}

// endHandover ends the requests of prepareHandover. If this node is still master, it takes the addresses
// back and starts the units again.
func (d *Director) endHandover(routers []config.VRRP) {
	_ = d.do(d.background, func() {
		ended := false
		for _, m := range movingWith(d, d.movers, routers...) {
			ended = ended || m.successor != ""
			m.successor = ""
		}
		d.leaveUnits(routers, false)
		if now := time.Now(); ended {
			d.followRoles(now)
			d.sendToPeers(now)
		}
	})
}

// leaveUnits stops the units of the given routers before this node hands over. If leaving is false, it lets the units
// follow the role again.
func (d *Director) leaveUnits(routers []config.VRRP, leaving bool) {
	changed := false
	for _, u := range movingWith(d, d.units, routers...) {
		changed = changed || u.leaving != leaving
		u.leaving = leaving
	}
	if changed {
		d.followRoles(time.Now())
	}
}

// unitStillHere describes units of the given routers that must stop for a handover but have not stopped yet. It returns
// "" if there are none.
func (d *Director) unitStillHere(routers ...config.VRRP) string {
	for _, u := range movingWith(d, d.units, routers...) {
		if u.leaving && !u.stopped() {
			return cmp.Or(u.Problem, strings.Join(u.block.Units, ", ")+" did not stop")
		}
	}
	return ""
}

// mastersWithMoves returns the routers with cloud addresses or units of which this node is master.
func (d *Director) mastersWithMoves() []config.VRRP {
	return slicesx.Filter(d.index().routers, func(v config.VRRP) bool {
		block := config.Block(v.Name)
		return (d.movers[block] != nil || d.units[block] != nil) && d.isMaster(v)
	})
}

// movingWith returns the values in byBlock for the blocks of the given routers. It includes the other blocks in their
// sync groups, because a group moves as a whole.
func movingWith[T any](d *Director, byBlock map[string]*T, routers ...config.VRRP) (all []*T) {
	if len(byBlock) == 0 {
		return nil
	}
	for _, v := range routers {
		for _, name := range slices.Concat([]string{v.Name}, d.index().groups[v.Group]) {
			if value := byBlock[config.Block(name)]; value != nil && !slices.Contains(all, value) {
				all = append(all, value)
			}
		}
	}
	return all
}
