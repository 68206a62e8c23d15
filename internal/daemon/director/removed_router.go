package director

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// keepRemoved is called on a reload. It remembers each router that next removes, or moves to another interface or
// router ID, if that router still holds its VIPs, so that its old settings apply until it has handed over. It also
// forgets the roles of removed routers that hold no VIPs.
func (r *roles) keepRemoved(old, next *config.Config) {
	wanted := make(map[string]config.VRRP)
	for _, v := range next.Routers() {
		wanted[v.Name] = v
	}
	for _, v := range old.Routers() {
		successor, configured := wanted[v.Name]
		sameIdentity := successor.Interface == v.Interface && successor.RouterID == v.RouterID
		stays := configured && successor.RunsHere() && sameIdentity
		holdsAddresses := r.byName[v.Name].Holds()
		if stays || !holdsAddresses || r.isRemoved(v.Name) {
			continue
		}
		removed := nodeview.RemovedRouter{Router: v}
		if !configured {
			removed.Services = servicesOf(old, v.Name)
		}
		r.removed = append(r.removed, removed)
	}
	for name, role := range r.byName {
		if _, configured := wanted[name]; !configured && !role.Holds() {
			delete(r.byName, name)
		}
	}
}

// servicesOf returns the services that listen on a virtual router's VIPs, with each Listen list narrowed to those VIPs.
func servicesOf(c *config.Config, router string) (services []config.Service) {
	for _, s := range c.Services {
		s.Listen = slicesx.Filter(s.Listen, func(a netip.AddrPort) bool {
			return s.Router(a) == router
		})
		if len(s.Listen) > 0 {
			services = append(services, s)
		}
	}
	return services
}

// isRemoved reports whether a reload has removed or replaced the router and it's still handing over.
func (r *roles) isRemoved(router string) bool {
	return slices.ContainsFunc(r.removed, func(l nodeview.RemovedRouter) bool {
		return l.Router.Name == router
	})
}

// dropRemoved forgets the old settings of a router that a reload has removed or replaced.
func (r *roles) dropRemoved(router string) {
	r.removed = slices.DeleteFunc(r.removed, func(l nodeview.RemovedRouter) bool {
		return l.Router.Name == router
	})
}

// dropAllRemoved ends the roles of all the routers that a reload removed and that were still handing over. It's for
// when the speaker is replaced, because only the old speaker knew about them.
func (r *roles) dropAllRemoved(now time.Time) {
	for _, removed := range r.removed {
		r.byName[removed.Router.Name] = desired.EndedRole(vrrp.ReasonRemoved, now)
	}
	r.removed = nil
}

// effective returns the running config plus the routers that a reload removed but that haven't handed over yet, along
// with their services. If there are none, it returns the running config itself. As a side effect, it forgets the
// removed routers that have finished handing over.
func (r *roles) effective() *config.Config {
	running := r.index.Config
	handedOver := func(removed nodeview.RemovedRouter) bool {
		return !r.byName[removed.Router.Name].Holds()
	}
	r.removed = slices.DeleteFunc(r.removed, handedOver)
	if len(r.removed) == 0 {
		return running
	}

	c := *running
	c.VRRP = slices.DeleteFunc(c.Routers(), func(v config.VRRP) bool {
		return r.isRemoved(v.Name)
	})
	c.Services = slices.Clone(c.Services)
	served := make(map[ipvsctl.ServiceKey]bool) // whether this node already serves it under the running config
	for listen, s := range config.Listeners(running.Services) {
		role := r.byName[s.Router(listen)]
		served[desired.ServiceKey(*s, listen)] = role.Holds()
	}
	for _, removed := range r.removed {
		c.VRRP = append(c.VRRP, removed.Router)
		for _, s := range removed.Services {
			isServed := func(a netip.AddrPort) bool { return served[desired.ServiceKey(s, a)] }
			s.Listen = slices.Clone(s.Listen)
			s.Listen = slices.DeleteFunc(s.Listen, isServed)
			c.Services = append(c.Services, s)
		}
	}
	return &c
}
