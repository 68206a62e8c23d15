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

func TestBothViewsShowATrackerThatIsDownOnTheBackup(t *testing.T) {
	const down = "script proxy is down"
	s := healthyPair(2)
	s.Directors[0].Routers = []api.PeerRouter{{Name: s.Routers[0].Name, State: "backup", Priority: 40}}
	backup := &s.Routers[0].Nodes[1]
	backup.Hindrance = down
	backup.HindranceKind = "tracker-down"
	backup.AwaitsFailback = true
	overview, details := Overview(s, noColour), Status(s, noColour)
	if !strings.Contains(overview, down+", waits for haldir failback") || !strings.Contains(details, down) {
		t.Errorf("want %q in both\n%s\n%s", down, overview, details)
	}
}
