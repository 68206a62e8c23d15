package director

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// keepRemoved remembers the routers that the speaker must stop or replace because of the new configuration, if they
// still hold their addresses.
func (r *roles) keepRemoved(old, next *config.Config) {
	wanted := make(map[string]config.VRRP)
	for _, v := range next.Routers() {
		wanted[v.Name] = v
	}
	for _, v := range old.Routers() {
		now, there := wanted[v.Name]
		stays := there && now.Priority != 0 && now.Interface == v.Interface && now.RouterID == v.RouterID
		if stays || !r.of[v.Name].Holds() || r.isRemoved(v.Name) {
			continue
		}
		l := node.RemovedRouter{Router: v}
		if !there {
			l.Services = servicesOf(old, v.Name)
		}
		r.removed = append(r.removed, l)
	}
	for name, role := range r.of {
		if _, there := wanted[name]; !there && !role.Holds() {
			delete(r.of, name)
		}
	}
}

// servicesOf returns the services at the addresses of a virtual router.
func servicesOf(c *config.Config, router string) (services []config.Service) {
	for _, s := range c.Services {
		s.Listen = slicesx.Filter(s.Listen, func(a netip.AddrPort) bool { return s.Router(a) == router })
		if len(s.Listen) > 0 {
			services = append(services, s)
		}
	}
	return services
}

func (r *roles) isRemoved(router string) bool {
	return slices.ContainsFunc(r.removed, func(l node.RemovedRouter) bool { return l.Router.Name == router })
}

// dropRemoved forgets a removed router.
func (r *roles) dropRemoved(router string) {
	r.removed = slices.DeleteFunc(r.removed, func(l node.RemovedRouter) bool { return l.Router.Name == router })
}

// dropAllRemoved ends all removed routers. Only the speaker that has died knew them.
func (r *roles) dropAllRemoved(now time.Time) {
	for _, l := range r.removed {
		r.of[l.Router.Name] = desired.EndedRole(vrrp.ReasonRemoved, now)
	}
	r.removed = nil
}

// effective returns the running configuration, extended by the removed routers that have not handed over yet.
func (r *roles) effective() *config.Config {
	now := r.index.Config
	r.removed = slices.DeleteFunc(r.removed, func(l node.RemovedRouter) bool { return !r.of[l.Router.Name].Holds() })
	if len(r.removed) == 0 {
		return now
	}
	c := *now
	c.VRRP = slices.DeleteFunc(c.Routers(), func(v config.VRRP) bool { return r.isRemoved(v.Name) })
	c.Services = slices.Clone(c.Services)
	served := make(map[ipvsctl.ServiceKey]bool) // the router of the service has its addresses
	for listen, s := range config.Listeners(now.Services) {
		served[desired.ServiceKey(*s, listen)] = r.of[s.Router(listen)].Holds()
	}
	for _, l := range r.removed {
		c.VRRP = append(c.VRRP, l.Router)
		for _, s := range l.Services {
			s.Listen = slices.DeleteFunc(slices.Clone(s.Listen), func(a netip.AddrPort) bool {
				return served[desired.ServiceKey(s, a)]
			})
			c.Services = append(c.Services, s)
		}
	}
	return &c
}
