package render

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestDetailsNameARoleAsTheOverviewDoes(t *testing.T) {
	for want, role := range map[string]api.NodeRole{
		"maintenance": {Maintenance: true},
		"stopped":     {Hindrance: "stopped", HindranceKind: "stopped"},
		"replica":     {Hindrance: "not the leader", HindranceKind: "not-leader"},
		"starting":    {},
		"ineligible":  {Hindrance: "link down"},
	} {
		role.Node = "lvs1"
		role.State = "init"
		s := api.Status{Node: "lvs1", Routers: []api.RouterStatus{{Name: "edge", State: "init", Nodes: []api.NodeRole{role}}}}
		overview, details := Overview(s, noColour), Status(s, noColour)
		if !strings.Contains(overview, want) || !strings.Contains(details, "edge "+strings.ToUpper(want)) {
			t.Errorf("want %s in both\n%s\n%s", want, overview, details)
		}
	}
}
