package director

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/follow"
	"github.com/haldir-lb/haldir/internal/util/retry"
)

// refusals keeps clients from failing while units move to another node. As long as the units of a block do not run here,
// this host drops the packets that would refuse connections to the block's addresses. A master begins to drop them before
// its units stop, and a backup before it gets the addresses. The dropping ends when the units have started, or have
// failed to start.
type refusals struct {
	dropped []netip.Addr // replaced, never changed
	changes rounds[error]
	problem retry.LastError // used only by applyRefusals
}

// followWithRefusals updates the addresses whose refusals are dropped.
func (d *Director) followWithRefusals() {
	var next []netip.Addr
	for _, name := range slices.Sorted(maps.Keys(d.units)) {
		if u := d.units[name]; u.Goal() < follow.Here || !u.Reached() && u.Problem == "" {
			next = append(next, u.block.VIPs()...)
		}
	}
	if !slices.Equal(next, d.refusals.dropped) {
		d.refusals.dropped = next
		d.refusals.changes.join()
	}
}

// applyRefusals passes the latest addresses to the kernel. Only refusals.changes calls it.
func (d *Director) applyRefusals() error {
	addresses, err := fetch(d.background, d, func() []netip.Addr { return d.refusals.dropped })
	if err != nil {
		return err
	}
	err = d.DropRefusals(addresses)
	if d.refusals.problem.Record(err) {
		d.Log.Warn("clients may be refused while units move to another node", "error", err)
	}
	return err
}
