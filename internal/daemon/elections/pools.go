package elections

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// unready returns the routers that prefer this node, but must not preempt yet: this node does not reach enough real
// servers of a service, and another node last reported that it does. Without a master they still take over.
func unready(v nodeview.View) (routers []string) {
	waits := func(r config.VRRP) bool {
		return !v.Roles[r.Name].Holds() && desired.Favourite(r.Priorities) == v.Config.Node
	}
	if len(v.Config.Services) == 0 || !slices.ContainsFunc(v.Routers, waits) {
		return nil
	}
	lacking := slices.Concat(desired.Unserved(v.Config, v.Pools, v.Roles), desired.Unchecked(v.Config, v.Pools))
	blocks := make(map[string]bool)
	for i := range v.Config.Services {
		s := &v.Config.Services[i]
		serves := func(p peermsg.Peer) bool {
			return !slices.Contains(p.Unserved, s.Name) && !slices.Contains(p.Unchecked, s.Name)
		}
		if slices.Contains(lacking, s.Name) && slices.ContainsFunc(v.Peers, serves) {
			blocks[s.VRRP] = true
		}
	}
	for _, r := range v.Routers {
		lacksService := func(block string) bool { return blocks[block] }
		if waits(r) && slices.ContainsFunc(v.MovingWith(r), lacksService) {
			routers = append(routers, r.Name)
		}
	}
	return routers
}
