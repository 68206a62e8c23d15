package pairverdict

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestPlannedWorkHidesNoFault(t *testing.T) {
	tests := map[string]func(*eligibility.Facts){
		"a second backup": func(f *eligibility.Facts) {
			f.Routers[0].Members = append(f.Routers[0].Members, eligibility.Member{Node: "lvs3"})
		},
		"the backup of another router": func(f *eligibility.Facts) { f.Routers[1].Members[1].Node = "lvs3" },
		"no master": func(f *eligibility.Facts) {
			f.Routers[0].Members = []eligibility.Member{{Node: "lvs2"}, {Node: "lvs3"}}
		},
	}
	for name, change := range tests {
		f := healthyFacts()
		f.Nodes[1].Maintenance = true
		f.Nodes = append(f.Nodes, eligibility.Node{Name: "lvs3", LastMessage: now.Add(-time.Minute)})
		change(&f)
		if v := Judge(f); v.Cause.Name != api.CauseSilent || v.Cause.Node != "lvs3" {
			t.Errorf("%s: %q has the cause %+v", name, v.Text, v.Cause)
		}
	}
}

func TestAReplicaIsNotBlamedForADeadLeader(t *testing.T) {
	f := healthyFacts()
	f.Nodes[1].LastMessage = now.Add(-time.Minute)
	f.Routers[0].Members[0] = eligibility.Member{Node: "lvs1", Ineligible: hindrance.Of(hindrance.NotLeader)}
	if v := Judge(f); v.Cause.Name != api.CauseSilent || v.Cause.Node != "lvs2" {
		t.Errorf("%q has the cause %+v", v.Text, v.Cause)
	}
}

func TestWhatOutlastsAMaintenance(t *testing.T) {
	tests := []struct {
		cause api.Cause
		after time.Duration
		want  bool
	}{
		{api.CauseTracker, returnTime - time.Second, false},
		{api.CauseTracker, returnTime, true},
		{api.CauseStarting, returnTime, false},
		{api.CauseStarting, startTime, true},
		{api.CauseMaintenance, time.Hour, false},
		{"", time.Hour, false},
	}
	for _, test := range tests {
		m := make(Maintenances)
		m.Record("edge", api.CauseMaintenance, now.Add(-time.Hour))
		m.Record("edge", test.cause, now)
		if _, got := m.Record("edge", test.cause, now.Add(test.after)); got != test.want {
			t.Errorf("%q after %v: %v, want %v", test.cause, test.after, got, test.want)
		}
	}
}
