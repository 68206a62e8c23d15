package reload

import (
	"maps"
	"reflect"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Down names the services and [[vrrp]] blocks whose clients aren't being served. A change is never refused or rolled
// back for what was already down, because it may be the repair. Both lists are sorted.
type Down struct {
	Services []string `json:"services,omitempty"`
	Blocks   []string `json:"blocks,omitempty"`
}

// Down returns what the outage affects in the running config c. All services of a block are down with it, unless this
// node can tell that only the clients of some of them fail.
func (o Outage) Down(c *config.Config) (down Down) {
	if !o.Exists {
		return down
	}
	routers := make(map[string]RouterOutage, len(o.Routers))
	for _, r := range o.Routers {
		routers[r.Name] = r
	}
	services := make(map[string]bool)
	explained := make(map[string]bool) // by block: its traffic fails, and we know at which services
	for listen, s := range config.Listeners(c.Services) {
		r := routers[s.VRRP]
		if o.Services[s.Name] || r.Failing[desired.ServiceKey(*s, listen)] {
			services[s.Name] = true
			explained[s.VRRP] = r.Cause == api.CauseTraffic
		}
	}
	for i := range c.Services {
		s := &c.Services[i]
		if _, fails := routers[s.VRRP]; fails && !explained[s.VRRP] {
			services[s.Name] = true
		}
	}
	return Down{Services: slices.Sorted(maps.Keys(services)), Blocks: slices.Sorted(maps.Keys(routers))}
}

func (d Down) isEmpty() bool { return len(d.Services) == 0 && len(d.Blocks) == 0 }

func (d Down) hasService(name string) bool {
	_, found := slices.BinarySearch(d.Services, name)
	return found
}

func (d Down) hasBlock(name string) bool {
	_, found := slices.BinarySearch(d.Blocks, name)
	return found
}

// beyond returns the part of the outage that isn't in earlier.
func (o Outage) beyond(earlier Down) Outage {
	o.Services = maps.Clone(o.Services)
	maps.DeleteFunc(o.Services, func(name string, _ bool) bool { return earlier.hasService(name) })
	o.Routers = slicesx.Filter(o.Routers, func(r RouterOutage) bool { return !earlier.hasBlock(r.Name) })
	o.Exists = len(o.Services) > 0 || len(o.Routers) > 0
	return o
}

// mayBeRepaired reports whether the change from previous to running may repair something in d: it concerns one of those
// services or blocks, or one of them is no longer down now.
func (d Down) mayBeRepaired(previous, running *config.Config, now Down) bool {
	if d.isEmpty() {
		return false
	}
	_, changed := config.Different(previous, running)
	wasDown := func(s config.Service) bool { return d.hasService(s.Name) }
	serviceIsBack := func(name string) bool { return !now.hasService(name) }
	blockIsAffected := func(name string) bool {
		named := func(v config.VRRP) bool { return v.Name == name }
		was, _ := slicesx.Find(previous.VRRP, named)
		is, _ := slicesx.Find(running.VRRP, named)
		return !now.hasBlock(name) || !reflect.DeepEqual(was, is)
	}
	return slices.ContainsFunc(changed, wasDown) || slices.ContainsFunc(d.Services, serviceIsBack) ||
		slices.ContainsFunc(d.Blocks, blockIsAffected)
}
