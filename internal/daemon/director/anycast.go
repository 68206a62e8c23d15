package director

import (
	"context"
	"reflect"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/anycast"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// offers holds the state of the [[anycast]] blocks.
type offers struct {
	anycast.Offers
	due    time.Time // when they change even without an event; zero if they do not
	ending bool      // the loop has ended, perhaps without a planned stop
	// shutdownUntil is the value of anycast.Inputs.ShutdownUntil.
	shutdownUntil time.Time
}

// Withdraw implements handover.Node.
func (n handoverNode) Withdraw(ctx context.Context, until time.Time) error {
	return n.d.doUnlessStopping(ctx, func() error {
		n.d.offers.shutdownUntil = until
		n.d.touch()
		return nil
	})
}

// deriveOffers advances the [[anycast]] blocks. It reports whether the desired state has to follow.
func (d *Director) deriveOffers(now time.Time) (changed bool) {
	o := &d.offers
	unused := len(d.index.Config.Anycast) == 0 && len(o.Blocks) == 0 && len(o.Addresses) == 0
	if unused {
		o.due = time.Time{}
		return false
	}
	v := d.view(now)
	before := o.Offers
	v.Stopping = v.Stopping || o.ending
	trackers, _ := d.trackerStates(now) // derivePriorities records when they change
	facts := d.hostFacts(v)
	step := before.Advance(v, anycast.Inputs{
		Trackers:      trackers,
		Probes:        d.health.probes,
		Applied:       facts.outcome.Generation >= d.host.generation,
		ShutdownUntil: o.shutdownUntil,
		Lack:          func(block config.Anycast) (string, bool) { return facts.findAnycastLack(block, trackers.Late) },
	})
	for _, e := range step.Events {
		d.record(e)
	}
	o.Offers = step.Offers
	o.due = step.Next
	rolesChanged := d.roles.follow(before, o.Offers, v.Stopping)
	return rolesChanged || !reflect.DeepEqual(before.Addresses, o.Addresses)
}

// follow gives the [[anycast]] blocks their roles, and reports whether one has changed.
func (r *roles) follow(before, now anycast.Offers, stopping bool) (changed bool) {
	for name := range before.Blocks {
		if _, stays := now.Blocks[name]; !stays && r.of[name].Anycast {
			delete(r.of, name)
			changed = true
		}
	}
	for name := range now.Blocks {
		// A virtual router of that name hands over first.
		if role := now.Role(name, stopping); !r.isRemoved(name) && role != r.of[name] {
			r.of[name] = role
			changed = true
		}
	}
	return changed
}

// findAnycastLack implements anycast.Inputs.Lack. The dummy gets time to appear until it is late.
func (h *hostFacts) findAnycastLack(block config.Anycast, late bool) (what string, known bool) {
	if lack := h.findServiceLack(block.Name); lack.What != "" {
		return lack.What, true
	}
	name := block.Interface
	ofLink := func(f *netif.ChangeError) bool { return f.Address.Interface == name }
	if f, failed := slicesx.Find(h.outcome.Links.Failed, ofLink); failed {
		return f.Error(), true
	}
	mayStillAppear := name == config.AnycastDummy && !late
	switch {
	case h.links.up[name]:
		return "", h.outcome.TableErr == nil || len(h.Config.ServicesOf(block.Name)) == 0
	case !h.links.synced || mayStillAppear:
		return "", false
	case h.links.exist[name]:
		return name + " is down or has no carrier", true
	}
	return name + " does not exist", true
}

// longestLinger returns how long the anycast addresses of a configuration can delay a stop.
func longestLinger(c *config.Config) (longest time.Duration) {
	for _, block := range c.Anycast {
		longest = max(longest, block.Linger)
	}
	return longest
}
