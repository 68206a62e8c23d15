package director

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// links holds the state of this host's network interfaces, as the kernel reports it. The maps are keyed by interface
// name.
type links struct {
	up     map[string]bool   // an interface has no entry while its state is unknown
	exist  map[string]bool   // the interfaces that exist
	macs   map[string]string // the hardware address of each interface that has one
	dummy  map[string]bool   // the dummy and loopback interfaces; see netif.Link.Dummy
	synced bool              // the initial list of interfaces is complete
	events chan netif.Event  // kernel events that the loop hasn't handled yet
	unsent map[string]bool   // the interfaces whose state has to be sent to the speaker
	// addresses holds the host's own addresses that are in a network with other hosts.
	addresses map[netif.Address]bool
}

func newLinks() links {
	return links{
		up:     make(map[string]bool),
		exist:  make(map[string]bool),
		macs:   make(map[string]string),
		dummy:  make(map[string]bool),
		events: make(chan netif.Event, batchLimit),
		unsent: make(map[string]bool),

		addresses: make(map[netif.Address]bool),
	}
}

// changedLink sums up a batch of kernel events for one interface.
type changedLink struct {
	state   netif.EventKind // LinkUp, LinkDown, LinkGone, or empty if unchanged
	gone    bool            // the interface no longer exists
	renewed bool            // sockets and daemons that are bound to it may need a restart
}

// add merges e, a later event for the same interface, into the summary.
func (c *changedLink) add(e netif.Event) {
	switch e.Kind {
	case netif.LinkUp, netif.LinkDown, netif.LinkGone:
		c.state = e.Kind
	}
	c.gone = e.Kind == netif.LinkGone
	addressChanged := e.Kind == netif.AddressNew || e.Kind == netif.AddressGone
	if e.Renews() || addressChanged {
		c.renewed = true
	}
}

// watchKernel receives the kernel's link, address and route events, outside the loop. It wakes the applier for those
// that may have undone its work, and queues events about links and other software's addresses for the loop. If the
// queue is full, it blocks. Should the kernel drop events as a result, the watcher that calls it reads all interfaces
// again.
func (d *Director) watchKernel(e netif.Event) {
	linkLost := e.Kind == netif.LinkDown || e.Kind == netif.LinkGone
	mayBeBehindOurs := e.Kind == netif.AddressNew && !e.Address.Ours && e.Address.Ordered()
	if (e.Link.Virtual && linkLost) || mayBeBehindOurs {
		d.host.applier.Kick()
	}
	switch {
	case e.Kind == netif.RoutingGone:
		d.host.applier.Kick()
	case !e.Address.Ours:
		select {
		case d.links.events <- e:
		case <-d.env.Background.Done():
		}
	case e.Kind == netif.AddressGone:
		d.Log.Debug("one of our addresses was removed", "address", e.Address.String())
		d.host.applier.Kick()
	}
}

// handleLinkEvents records a kernel event about an interface, along with any that are queued behind it. Only each
// interface's latest state counts. A LinkNew event doesn't say whether the link is up, so it leaves the state alone,
// because a wrong guess could cost this node its VIPs.
func (d *Director) handleLinkEvents(first netif.Event) {
	latest := make(map[string]changedLink)
	synced := false
	handleBatch(first, d.links.events, func(e netif.Event) {
		if e.Kind == netif.Synced {
			synced = true
			return
		}
		if e.Kind == netif.LinkGone {
			delete(d.links.macs, e.Link.Name)
			delete(d.links.dummy, e.Link.Name)
		} else if len(e.Link.MAC) > 0 {
			d.links.macs[e.Link.Name] = e.Link.MAC.String()
		}
		if e.Kind != netif.LinkGone && e.Link.Dummy() {
			d.links.dummy[e.Link.Name] = true
		}
		if e.Kind == netif.AddressGone && len(d.index.Holders[e.Address.Prefix.Addr()]) > 0 {
			d.host.applier.Kick() // a master may have relied on someone else's copy of this VIP
		}
		if own := e.Address.Prefix; e.Kind == netif.AddressNew && own.Addr().IsGlobalUnicast() && !own.IsSingleIP() {
			d.links.addresses[e.Address.Address] = true
		} else if e.Kind == netif.AddressGone {
			delete(d.links.addresses, e.Address.Address)
		}
		link := latest[e.Link.Name]
		link.add(e)
		latest[e.Link.Name] = link
	})

	c := d.index.Config
	changed := false
	for name, link := range latest {
		d.recordChange(name, link)
		if link.state != "" {
			changed = true
		}
	}
	// The kernel drops the routes of an interface that goes down.
	hasRoutes := func(v config.VRRP) bool { return len(v.Routes) > 0 }
	if changed && slices.ContainsFunc(c.VRRP, hasRoutes) {
		d.host.applier.Kick()
	}
	if synced { // the list is complete, so any interface with an unknown state is down or missing
		d.links.synced = true
		for i := range c.VRRP {
			name := c.VRRP[i].Interface
			if _, known := d.links.up[name]; !known {
				d.recordLink(name, false)
			}
		}
		d.markStale()
	}
}

// recordChange records that an interface has appeared, vanished, gone up or down, or changed. Depending on what uses
// the interface, it marks the desired state stale, notifies the applier or queues an update for the speaker.
func (d *Director) recordChange(name string, link changedLink) {
	l := &d.links
	c := d.index.Config
	carriesRouter := hasRouter(c, name)
	up := link.state == netif.LinkUp
	exists := !link.gone
	if exists != l.exist[name] {
		if exists {
			l.exist[name] = true
		} else {
			delete(l.exist, name)
		}
		carriesAddress := hasForeignAddress(d.index, name)
		if carriesAddress {
			d.markStale()
		}
		needed := carriesAddress || carriesRouter
		if exists && needed {
			d.tracking.lacks.forgetAttempts(c)
		}
	}

	if link.state != "" {
		if isTracked(c, name) || hasForeignAddress(d.index, name) {
			d.markStale()
		}
		cameUpLater := up && l.synced // an interface that was up at startup already has its sysctls
		if cameUpLater && carriesRouter {
			d.host.applier.LinkCameUp()
		}
		if up && hasRoute(c, name) {
			d.tracking.lacks.forgetAttempts(c)
			d.markStale()
		}
		d.recordLink(name, up)
		if link.state == netif.LinkGone && !carriesRouter {
			delete(l.up, name)
		}
	}

	if !link.renewed {
		return
	}
	// The speaker's and the sync daemons' sockets are bound to the interface and its addresses, so they have to be
	// reopened. Events before links.synced only describe the interfaces as they were when this process started, and the
	// sync daemons already run on those.
	if _, known := l.up[name]; known && carriesRouter {
		l.unsent[name] = true
	}
	hasSyncDaemon := c.Sync != nil && c.Sync.Interface == name
	if hasSyncDaemon && l.synced {
		d.host.applier.RestartSync()
	}
}

// recordLink records whether an interface is up. If that's news and a virtual router runs on the interface, it queues
// an update for the speaker, and tells the router's role when the link has come up.
func (d *Director) recordLink(name string, up bool) {
	before, known := d.links.up[name]
	d.links.up[name] = up
	unchanged := known && before == up
	if unchanged || !hasRouter(d.index.Config, name) {
		return
	}
	d.Log.Debug("link", "interface", name, "up", up)
	d.links.unsent[name] = true
	for i := range d.index.Routers {
		v := &d.index.Routers[i]
		if v.Interface == name && up {
			d.roles.change(v.Name, desired.RoleEvent{LinkUp: true}, time.Now())
		}
	}
}

// resend prepares the link states for sending the speaker a complete config. It returns the routers' interfaces that
// are down. It marks those that are up as unsent, because they may have come up while no router was using them.
func (l *links) resend(routers []vrrp.RouterConfig) (down []string) {
	for i := range routers {
		name := routers[i].Interface
		up, known := l.up[name]
		if up {
			l.unsent[name] = true
		} else if known || l.synced {
			down = slicesx.Include(down, name)
		}
	}
	return down
}

// takeUnsent returns the link states that the speaker hasn't been told about, and marks them as sent.
func (l *links) takeUnsent() (states []speaker.Link) {
	for name := range l.unsent {
		states = append(states, speaker.Link{Interface: name, Up: l.up[name]})
	}
	clear(l.unsent)
	return states
}

// hasRouter reports whether a virtual router runs on the named interface.
func hasRouter(c *config.Config, name string) bool {
	return slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool { return v.Interface == name })
}

// hasForeignAddress reports whether the named interface carries VIPs of a virtual router that runs on a different
// interface.
func hasForeignAddress(x *nodeview.Index, name string) bool {
	onInterface := func(a netif.Address) bool { return a.Interface == name }
	for _, all := range x.Elsewhere {
		if slices.ContainsFunc(all, onInterface) {
			return true
		}
	}
	return false
}

// hasRoute reports whether any virtual router has a route through the named interface.
func hasRoute(c *config.Config, name string) bool {
	for _, v := range c.VRRP {
		for _, route := range v.Routes {
			if cmp.Or(route.Interface, v.Interface) == name {
				return true
			}
		}
	}
	return false
}

// isTracked reports whether a router's priority or an [[anycast]] block depends on the named interface.
func isTracked(c *config.Config, name string) bool {
	tracksIt := func(t config.Tracker) bool {
		return t.Kind == config.TrackInterface && t.Subject == name
	}
	for _, v := range c.Blocks() {
		if v.Interface == name && c.IsAnycast(v.Name) {
			return true
		}
		if slices.ContainsFunc(c.Trackers(v), tracksIt) {
			return true
		}
	}
	return false
}
