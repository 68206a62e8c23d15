package director

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/peer"
)

const (
	// minSteady is the minimum time that a verdict must last before it is reported: roles change in steps, and an
	// election takes several intervals.
	minSteady = 2 * peer.Every
	// idleCheckEvery is how often the verdict is computed while nothing changes.
	idleCheckEvery = 5 * time.Second
)

// pairWatch reports each lasting change of the pair verdict.
type pairWatch struct {
	since    time.Time // when this director began to listen to the others
	reported verdict.State
	latest   verdict.State
	changed  time.Time // when the field latest last changed
	checked  time.Time // when the verdict was last computed

	generation uint64    // of the latest desired state
	open       time.Time // until then, the verdict is computed every second: the new state might change it
}

// record records the present verdict. It returns an event if a new verdict has lasted long enough.
func (w *pairWatch) record(now time.Time, v verdict.Verdict, steady time.Duration) (journal.Event, bool) {
	if v.State != w.latest {
		w.latest, w.changed = v.State, now
	}
	if v.State == w.reported || now.Sub(w.changed) < steady {
		return journal.Event{}, false
	}
	e := journal.Event{Kind: journal.KindPair, From: string(w.reported), To: string(v.State), Reason: v.Text}
	w.reported = v.State
	return e, true
}

// pairNow returns what this director knows of all directors.
func (d *Director) pairNow(now time.Time) status.Pair {
	v := status.Pair{
		Firewall: d.firewall.drops(),
		Now:      now, Since: d.pair.since, Config: d.config, Roles: d.roles.of, Priorities: d.tracking.priorities, Maintenance: d.maintenance,
		Peers: d.peers.book.Peers(now), Masters: d.peers.masters, Pools: d.desired.Pools, OtherMasters: make(map[string]status.OtherMaster),
	}
	for name, r := range d.splitBrain.others {
		if r.Episodes > 0 {
			v.OtherMasters[name] = r.OtherMaster
		}
	}
	if d.links.synced && slices.ContainsFunc(d.config.VRRP, func(b config.VRRP) bool { return b.Priority != 0 && !d.links.exist[b.Interface] }) {
		v.Interfaces = slices.DeleteFunc(slices.Sorted(maps.Keys(d.links.exist)), func(name string) bool { return name == "lo" })
	}
	v.Lacking, v.Moves = d.lacking(), d.movedNow()
	applied := d.applier.Outcome()
	v.Lacks = func(block config.VRRP) netip.Addr {
		for _, f := range applied.Addresses.Failed {
			if slices.Contains(block.Addresses, f.Address.Prefix) {
				return f.Address.Prefix.Addr()
			}
		}
		return netip.Addr{}
	}
	return v
}

// watchPair computes the pair verdict and reports a change. It is called every second, but while nothing changes
// it computes the verdict less often, as there may be a thousand virtual routers.
func (d *Director) watchPair(now time.Time) {
	if d.Peers == nil || d.stopping {
		return
	}
	steady := minSteady
	for i := range d.config.VRRP {
		steady = max(steady, status.SteadyIntervals*d.config.VRRP[i].Interval)
	}
	w := &d.pair
	if d.generation != w.generation {
		w.generation, w.open = d.generation, now.Add(steady+peer.Silence)
	}
	news := slices.ContainsFunc(d.peers.book.Peers(now), func(p peer.Peer) bool { return !p.At.Before(w.checked) || p.Silent(now) })
	if !news && w.latest == w.reported && now.After(w.open) && now.Sub(w.checked) < idleCheckEvery {
		return
	}
	w.checked = now
	pair := d.pairNow(now)
	v := verdict.Judge(pair.Facts())
	if e, changed := w.record(now, v, steady); changed {
		d.happened(e)
		d.notifyRedundancy(v)
	}
}
