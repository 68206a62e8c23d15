package director

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/vrrp"
)

// index caches values that are derived from a configuration and are needed for many events. Otherwise a takeover of
// a thousand virtual routers would derive all of them a thousand times. Callers must not change the values.
type index struct {
	of      *config.Config
	routers []config.VRRP           // Config.Routers
	byName  map[string]int          // positions in the slice routers
	byBlock map[string][]string     // names of routers
	own     []vrrp.RouterConfig     // desired.Routers
	holders map[netip.Addr][]string // names of routers by virtual address
	groups  map[string][]string     // names of routers by VRRP.Group
	reals   map[netip.Addr]bool     // true for the addresses of real servers, unless they are loopback addresses
	paths   []peer.Path             // to the other directors
	nodes   []string                // Config.Nodes
	sysctls []netif.Sysctl          // desired.Sysctls
	// elsewhere maps each block to those of its addresses that are not on the block's own interface.
	elsewhere  map[string][]netif.Address
	schedulers []string      // of all services, sorted
	enforces   bool          // a router accepts only signed adverts
	interval   time.Duration // the shortest advert interval in the slice own; zero if own is empty
}

func newIndex(c *config.Config) *index {
	x := &index{
		of: c, routers: c.Routers(), own: desired.Routers(c), paths: peerPaths(c), nodes: c.Nodes(), sysctls: desired.Sysctls(c),
		byName: map[string]int{}, byBlock: map[string][]string{}, holders: map[netip.Addr][]string{}, groups: map[string][]string{},
		elsewhere: map[string][]netif.Address{}, reals: map[netip.Addr]bool{},
	}
	for i := range x.own {
		x.interval = min(cmp.Or(x.interval, x.own[i].Interval), x.own[i].Interval)
	}
	for i := range c.Services {
		x.schedulers = append(x.schedulers, c.Services[i].Scheduler)
		for _, real := range c.Services[i].Real {
			x.reals[real.Address] = !real.Local()
		}
	}
	slices.Sort(x.schedulers)
	x.schedulers = slices.Compact(x.schedulers)
	for i, v := range x.routers {
		block := config.Block(v.Name)
		x.byName[v.Name] = i
		x.enforces = x.enforces || v.HMAC == string(vrrp.HMACEnforce)
		x.byBlock[block] = append(x.byBlock[block], v.Name)
		link, _ := desired.VirtualLink(v) // haldir itself adds this interface
		for _, a := range desired.HeldAddresses(v) {
			if a.Interface != v.Interface && a.Interface != link.Name {
				x.elsewhere[block] = append(x.elsewhere[block], a)
			}
		}
		for _, prefix := range v.Addresses {
			x.holders[prefix.Addr()] = append(x.holders[prefix.Addr()], v.Name)
		}
		if v.Group != "" {
			x.groups[v.Group] = append(x.groups[v.Group], v.Name)
		}
	}
	return x
}

// router returns a virtual router by its name, or nil if there is none.
func (x *index) router(name string) *config.VRRP {
	if i, known := x.byName[name]; known {
		return &x.routers[i]
	}
	return nil
}

// holds reports whether an address is among those that the master of a block holds.
func (x *index) holds(block string, a netif.Address) bool {
	return slices.ContainsFunc(x.byBlock[block], func(name string) bool {
		return slices.Contains(desired.HeldAddresses(*x.router(name)), a)
	})
}

// index returns the index of the running configuration.
func (d *Director) index() *index {
	if d.cached == nil || d.cached.of != d.config {
		d.cached = newIndex(d.config)
	}
	return d.cached
}
