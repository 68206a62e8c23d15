package render

import (
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// roleOf returns how the overview names the VRRP state of a node. Only init has other names, one for each cause.
func roleOf(r api.RouterStatus, node string, state vrrpstate.State) string {
	n, known := slicesx.Find(r.Nodes, func(n api.NodeRole) bool { return n.Node == node })
	switch {
	case !known || state != vrrpstate.Init:
		return state
	case n.Maintenance:
		return "maintenance"
	case n.HindranceKind == string(hindrance.Stopped):
		return "stopped"
	case n.HindranceKind == string(hindrance.NotLeader):
		return "replica"
	case n.Hindrance == "":
		return "starting"
	}
	return "ineligible"
}
