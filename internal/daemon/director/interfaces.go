package director

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// links holds the state of the interfaces of this host.
type links struct {
	up     map[string]bool  // an interface has no entry while its state is unknown
	exist  map[string]bool  // every interface that the watcher has reported
	synced bool             // the watcher has reported all interfaces
	events chan netif.Event // the events that the loop has not handled yet
}

// changedLink is the change of an interface.
type changedLink struct {
	state   netif.EventKind // LinkUp, LinkDown, LinkGone, or empty if unchanged
	gone    bool            // it does not exist any more
	renewed bool            // sockets and daemons that are bound to it may need a restart
}

// event handles an event in the goroutine of the watcher. If the queue is full, the watcher waits. If the kernel then
// drops events, the watcher reads the state of all interfaces again.
func (d *Director) event(e netif.Event) {
	if e.Link.Virtual && (e.Kind == netif.LinkDown || e.Kind == netif.LinkGone) {
		d.applier.Kick()
	}
	switch {
	case e.Kind == netif.RoutingGone:
		d.applier.Kick()
	case !e.Address.Ours:
		select {
		case d.links.events <- e:
		case <-d.background.Done():
		}
	case e.Kind == netif.AddressGone:
		d.Log.Debug("one of our addresses was removed", "address", e.Address.String())
		d.applier.Kick()
	}
}

// handleLinkEvents handles an event and those that wait behind it. Only the latest state of each interface counts. A
// LinkNew event does not contain the state, so it leaves the state unchanged: a wrong guess could cost this node a
// role.
func (d *Director) handleLinkEvents(first netif.Event) {
	latest, synced := make(map[string]changedLink), false
	handleBatch(first, d.links.events, func(e netif.Event) {
		if e.Kind == netif.Synced {
			synced = true
			return
		}
		link := latest[e.Link.Name]
		if e.Kind == netif.LinkUp || e.Kind == netif.LinkDown || e.Kind == netif.LinkGone {
			link.state = e.Kind
		}
		link.gone = e.Kind == netif.LinkGone
		link.renewed = link.renewed || e.Renews() || e.Kind == netif.AddressNew || e.Kind == netif.AddressGone
		latest[e.Link.Name] = link
	})
	tracked, changed := synced, false
	for name, link := range latest {
		if link.gone == d.links.exist[name] {
			tracked = d.recordExistence(name, !link.gone) || tracked
		}
		if link.state != "" {
			changed, tracked = true, tracked || d.tracksLink(name)
			// An interface that was up at the start already has its kernel parameters.
			if d.links.synced && link.state == netif.LinkUp && d.configured(name) {
				d.applier.LinkCameUp()
			}
			if link.state == netif.LinkUp && d.routed(name) {
				d.lacks.tryAgain(d.config)
				tracked = true
			}
			d.recordLink(name, link.state == netif.LinkUp)
			if link.state == netif.LinkGone && !d.configured(name) {
				delete(d.links.up, name)
			}
		}
		if link.renewed {
			d.renew(name)
		}
	}
	// The kernel drops the routes of an interface that goes down.
	if changed && slices.ContainsFunc(d.config.VRRP, func(v config.VRRP) bool { return len(v.Routes) > 0 }) {
		d.applier.Kick()
	}
	if synced { // all other interfaces are down or missing
		d.links.synced = true
		for _, v := range d.config.VRRP {
			if _, known := d.links.up[v.Interface]; !known {
				d.recordLink(v.Interface, false)
			}
		}
	}
	if tracked {
		d.update()
	}
}

// recordExistence records whether an interface exists. It reports whether a virtual router on a different
// interface has addresses on this one.
func (d *Director) recordExistence(name string, exists bool) (used bool) {
	for _, all := range d.index().elsewhere {
		used = used || slices.ContainsFunc(all, func(a netif.Address) bool { return a.Interface == name })
	}
	if !exists {
		delete(d.links.exist, name)
		return used
	}
	d.links.exist[name] = true
	if used || d.configured(name) {
		d.lacks.tryAgain(d.config)
	}
	return used
}

// renew makes the speaker and the sync daemon notice that an interface or its addresses have changed,
// because their sockets are bound to the interface and its addresses. The host has already notified the announcer.
func (d *Director) renew(name string) {
	if up, known := d.links.up[name]; known && d.configured(name) {
		d.sendLinkState(name, up) // the speaker checks its sockets and source addresses
	}
	// The events before links.synced describe the interfaces as they were at the start of this process. The sync
	// daemons already run on those interfaces.
	if s := d.config.Sync; s != nil && s.Interface == name && d.links.synced {
		d.applier.RestartSync()
	}
}

// recordLink records the state of an interface, and reports a change to the speaker if a virtual router is on it.
func (d *Director) recordLink(name string, up bool) {
	before, known := d.links.up[name]
	d.links.up[name] = up
	if known && before == up || !d.configured(name) {
		return
	}
	d.Log.Info("link", "interface", name, "up", up)
	d.sendLinkState(name, up)
	for _, v := range d.index().routers {
		if v.Interface == name && up {
			d.roles.change(v.Name, desired.RoleEvent{LinkUp: true}, time.Now())
		}
		// A virtual router that cannot start has no transition that would notify its hooks.
		if v.Interface == name && !up && d.roles.of[v.Name].Reason == "" && d.notifications.Notifier != nil {
			d.notifyRole(v.Name, "")
		}
	}
}

func (d *Director) sendLinkState(name string, up bool) {
	d.send(d.Speaker, speaker.KindLink, name, speaker.Link{Interface: name, Up: up})
}

// configured reports whether a virtual router is on an interface.
func (d *Director) configured(name string) bool {
	return slices.ContainsFunc(d.config.VRRP, func(v config.VRRP) bool { return v.Interface == name })
}

// routed reports whether a route of a virtual router uses an interface.
func (d *Director) routed(name string) bool {
	return slices.ContainsFunc(d.config.VRRP, func(v config.VRRP) bool {
		return slices.ContainsFunc(v.Routes, func(r config.Route) bool { return cmp.Or(r.Interface, v.Interface) == name })
	})
}

// syncDaemons returns the connection sync daemons that must run now.
func (d *Director) syncDaemons() []ipvsctl.SyncDaemon {
	if d.finished {
		return nil
	}
	return desired.SyncDaemons(d.config)
}
