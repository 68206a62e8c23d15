package condition

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// pair returns a healthy pair as lvs1 sees it. lvs1 is master of each router.
func pair(routers ...string) api.Status {
	s := api.Status{Node: "lvs1", Pair: api.PairStatus{State: api.PairOK}}
	for _, name := range routers {
		nodes := []api.NodeRole{{Node: "lvs1", State: "master"}, {Node: "lvs2", State: "backup"}}
		s.Routers = append(s.Routers, api.RouterStatus{Name: name, Nodes: nodes})
	}
	return s
}

func describe(c Condition) string { return []string{"", "amber ", "red "}[c.Level] + c.Label() }

// looks describes all rows, as in "master, red backup (can't serve)".
func looks(s api.Status) string {
	var routers []string
	for _, nodes := range OfRouters(s) {
		var rows []string
		for _, n := range nodes {
			rows = append(rows, describe(n.Condition))
		}
		routers = append(routers, strings.Join(rows, ", "))
	}
	return strings.Join(routers, "; ")
}

// The rows report nothing themselves here, as with an older partner, so the verdict alone has to mark them.
func TestEveryCauseMarksTheRowThatItBlames(t *testing.T) {
	const (
		badMaster   = "red master (can't serve), backup"
		badBackup   = "master, red backup (can't serve)"
		amberBackup = "master, amber backup (degraded)"
	)
	tests := []struct {
		cause      api.Cause
		state      api.PairState
		node, want string
	}{
		{api.CauseMaintenance, api.PairNotRedundant, "lvs2", amberBackup},
		{api.CauseStopped, api.PairNotRedundant, "lvs2", badBackup},
		{api.CauseStarting, api.PairNotRedundant, "lvs2", "master, amber backup (starting)"},
		{api.CauseSilent, api.PairUnknown, "lvs1", "master, backup"}, // names the master if no other node is known
		{api.CauseTracker, api.PairNotRedundant, "lvs2", badBackup},
		{api.CauseTracker, api.PairUnknown, "lvs2", amberBackup},
		{api.CauseLeader, api.PairNotRedundant, "lvs2", amberBackup},
		{api.CauseRealServers, api.PairNotServed, "lvs1", badMaster},
		{api.CauseTraffic, api.PairNotServed, "lvs1", badMaster},
		{api.CauseAnswers, api.PairNotRedundant, "lvs2", badBackup},
		{api.CauseAnswers, api.PairNotServed, "lvs1", badMaster},
		{api.CauseResource, api.PairNotServed, "lvs1", badMaster},
		{api.CauseHost, api.PairNotServed, "lvs1", badMaster},
		{api.CauseHost, api.PairDiffers, "lvs2", amberBackup},
		{api.CauseNetwork, api.PairNotRedundant, "lvs1", "amber master (degraded), backup"},
		{api.CauseFirewall, api.PairNotRedundant, "lvs2", badBackup},
		{api.CauseFirewall, api.PairDiffers, "lvs2", amberBackup},
		{api.CauseConfiguration, api.PairDiffers, "lvs2", amberBackup},
		{api.CauseSplitBrain, api.PairTwoMasters, "lvs2", "master, red backup (split brain)"},
		{api.CauseAddressConflict, api.PairTwoMasters, "lvs1", "red master (VIP conflict), backup"},
		{"from-a-newer-release", api.PairNotRedundant, "lvs2", badBackup},
	}
	tested := make(map[api.Cause]bool)
	for _, test := range tests {
		tested[test.cause] = true
		s := pair("web")
		s.Pair = api.PairStatus{State: test.state, Cause: test.cause, CauseNode: test.node}
		s.Pair.CauseRouters = []string{"web"}
		if got := looks(s); got != test.want {
			t.Errorf("%s, %s: got %q, want %q", test.state, test.cause, got, test.want)
		}
	}

	source, err := os.ReadFile("../causes.go")
	declared := regexp.MustCompile(`= "(.*)"`).FindAllStringSubmatch(string(source), -1)
	if len(declared) == 0 {
		t.Fatalf("found no causes: %v", err)
	}
	for _, match := range declared {
		if _, listed := faults[api.Cause(match[1])]; !listed || !tested[api.Cause(match[1])] {
			t.Errorf("the cause %s needs an entry in faults, and a case here", match[1])
		}
	}
}

func TestARowShowsItsOwnHindrance(t *testing.T) {
	hindered := func(state vrrpstate.State, kind string) api.NodeRole {
		return api.NodeRole{State: state, Hindrance: "why", HindranceKind: kind}
	}
	tests := []struct {
		node api.NodeRole
		want string
	}{
		{api.NodeRole{State: "backup", AwaitsFailback: true, Wait: &api.Wait{}}, "backup"},
		{api.NodeRole{State: "leaving"}, "leaving"},
		{hindered("init", "not-leader"), "replica"},
		{hindered("backup", "server-down"), "red backup (can't serve)"},
		{hindered("master", "server-down"), "red master (can't serve)"},
		{hindered("backup", "from-a-newer-release"), "red backup (can't serve)"},
		{hindered("backup", "tracker-down"), "amber backup (degraded)"},
		{hindered("init", "tracker"), "red ineligible"},
		{hindered("init", "starting"), "amber ineligible"},
		{hindered("unknown", "stopped"), "red stopped"},
		{api.NodeRole{State: "init", Maintenance: true}, "amber maintenance"},
		{api.NodeRole{State: "master", Maintenance: true}, "amber master (degraded)"},
		{api.NodeRole{State: "unknown"}, "amber unknown"},
		{api.NodeRole{State: "unknown", Silent: 9000}, "red unknown"},
		{api.NodeRole{State: "unknown", Silent: 9000, Maintenance: true}, "amber unknown"},
	}
	for _, test := range tests {
		s := api.Status{Routers: []api.RouterStatus{{Nodes: []api.NodeRole{test.node}}}}
		if got := looks(s); got != test.want {
			t.Errorf("%+v: got %q, want %q", test.node, got, test.want)
		}
	}
}

func TestOnlyTheAffectedRouterLooksWrong(t *testing.T) {
	const healthy = "master, backup; "
	traffic := api.PairStatus{State: api.PairNotServed, Cause: api.CauseTraffic, CauseNode: "lvs1"}
	traffic.CauseRouters = []string{"db"}
	tests := map[string]struct {
		change func(s *api.Status, db []api.NodeRole)
		want   string
	}{
		"its own hindrance": {func(s *api.Status, db []api.NodeRole) {
			db[1].Hindrance, db[1].HindranceKind = "down", "server-down"
			s.Pair = api.PairStatus{State: api.PairNotRedundant, Cause: api.CauseTracker, CauseNode: "lvs2"}
		}, healthy + "master, red backup (can't serve)"},
		"two masters": {func(_ *api.Status, db []api.NodeRole) { db[1].State = "master" },
			healthy + "red master (split brain), red master (split brain)"},
		"a missing VIP": {func(s *api.Status, _ []api.NodeRole) {
			s.Routers[1].Addresses = []api.AddressStatus{{Address: "192.0.2.1/24", Present: new(false)}}
		}, healthy + "red master (can't serve), backup"},
		"no real servers": {func(s *api.Status, _ []api.NodeRole) {
			s.Services = []api.ServiceStatus{{Name: "sql", Router: "db", Pool: api.PoolStatus{State: api.PoolBelow}}}
			s.Directors = []api.DirectorStatus{{Node: "lvs2", SameConfig: true, Unserved: []string{"sql"}}}
		}, healthy + "red master (can't serve), red backup (can't serve)"},
		"failing clients": {func(s *api.Status, _ []api.NodeRole) { s.Pair = traffic },
			healthy + "red master (can't serve), backup"},
		"only its master": {func(s *api.Status, db []api.NodeRole) {
			s.Pair = traffic
			s.Pair.CauseNode = "lvs2"
			db[0].State, db[1].State = "backup", "master"
		}, healthy + "backup, red master (can't serve)"},
		"next to another fault": {func(s *api.Status, db []api.NodeRole) {
			s.Pair = traffic
			s.Pair.CauseRouters = []string{"web"}
			db[0].State, db[0].Hindrance, db[1].State = "init", "link down", "master"
		}, "red master (can't serve), backup; red ineligible, master"},
		"a backup that can't test the VIP": {func(s *api.Status, _ []api.NodeRole) {
			s.Services = []api.ServiceStatus{{Router: "db", Pool: api.PoolStatus{State: api.PoolUnreached}}}
			s.Routers[1].State = "backup"
			s.Routers[1].Nodes = []api.NodeRole{{Node: "lvs1", State: "backup"}}
		}, healthy + "backup"},
	}
	for name, test := range tests {
		s := pair("web", "db")
		test.change(&s, s.Routers[1].Nodes)
		if got := looks(s); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestAnycastIsRedOnlyAfterAFailure(t *testing.T) {
	tests := []struct {
		verdict      api.PairState
		state        api.AnycastState
		reason, want string
	}{
		{api.PairOK, api.AnycastOffered, "", "offered"},
		{api.PairWithdrawn, api.AnycastWithdrawn, "maintenance", "amber withdrawn"},
		{api.PairNotServed, api.AnycastWithdrawn, "bird is down", "red withdrawn (can't serve)"},
		{api.PairNotServed, api.AnycastOffered, "", "red offered (can't serve)"},
	}
	for _, test := range tests {
		s := api.Status{
			Pair:    api.PairStatus{State: test.verdict},
			Anycast: []api.AnycastStatus{{State: test.state, Reason: test.reason}},
		}
		if got := describe(OfAnycast(s)[0]); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
