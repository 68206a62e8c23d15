package drill

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

var begin = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// healthyStatus returns the status of lvs1, the master of a healthy pair.
func healthyStatus() api.Status {
	return api.Status{
		At:        begin,
		Node:      "lvs1",
		Pair:      api.PairStatus{State: "ok", Text: "OK: lvs1 serves, lvs2 can take over.", By: []string{"lvs1"}},
		Config:    api.ConfigStatus{Digest: "1"},
		Processes: []api.ProcessStatus{{Role: "director", PID: 7, Since: begin.Add(-time.Hour)}},
		Directors: []api.DirectorStatus{{Node: "lvs2", Known: api.MillisecondsOf(time.Hour)}},
		Routers: []api.RouterStatus{
			{Name: "edge", State: "master", Trackers: []api.TrackerStatus{{Name: "uplink", State: "up"}}},
		},
	}
}

// defaultPlan is NewPlan for an operator who names neither a target nor a duration.
func defaultPlan(f Fault, timers Timers, s api.Status) (Plan, error) {
	return NewPlan(f, nil, 0, timers, s)
}

func TestPlanRefusesUnhealthyPair(t *testing.T) {
	if _, err := defaultPlan(failoverFault, Timers{}, healthyStatus()); err != nil {
		t.Fatalf("a pair that is well: %v", err)
	}
	tests := map[string]struct {
		change func(*api.Status)
		want   string // what to do
	}{
		"in maintenance": {func(s *api.Status) { s.Maintenance = &api.Maintenance{} }, "haldir maintenance off"},
		"not redundant": {func(s *api.Status) {
			s.Pair = api.PairStatus{State: "not redundant", Lines: []string{"lvs2 is silent"}}
		}, "lvs2 is silent"},
		"alone":               {func(s *api.Status) { s.Directors = nil }, "needs a pair"},
		"the other is silent": {func(s *api.Status) { s.Directors[0].Silent = true }, "needs a pair"},
		"to be confirmed":     {func(s *api.Status) { s.Config.Until = &begin }, "haldir confirm"},
		"rolled back":         {func(s *api.Status) { s.Config.RolledBack = &begin }, "haldir reload"},
		"partly unknown":      {func(s *api.Status) { s.Unknown = []string{"the IPVS table"} }, "the IPVS table"},
		"without a director":  {func(s *api.Status) { s.Processes[0].PID = 0 }, "the director process is not running"},
		"backup": {func(s *api.Status) {
			s.Routers[0].State = "backup"
			s.Pair.By = []string{"lvs2"}
		}, "on lvs2, which is master"},
	}
	for name, test := range tests {
		s := healthyStatus()
		test.change(&s)
		_, err := defaultPlan(failoverFault, Timers{}, s)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

func TestPlanRefusesWhilePreferredNodeIsBackup(t *testing.T) {
	s := healthyStatus()
	s.Routers[0].Priority = 100
	s.Directors[0].Routers = []api.PeerRouter{{Name: "edge", State: "backup", Priority: 150}}
	preempting := Timers{Preempts: map[string]bool{"edge": true}}
	_, err := defaultPlan(failoverFault, preempting, s)
	if err == nil || !strings.Contains(err.Error(), "lvs2 has the higher priority") {
		t.Errorf("the preferred node is backup: %v", err)
	}
	if _, err := defaultPlan(failoverFault, Timers{}, s); err != nil {
		t.Errorf("without preemption: %v", err)
	}
}

// A script may only express a preference, and a drill cannot be forced.
func TestPlanAcceptsABackupWhoseScriptFails(t *testing.T) {
	s := healthyStatus()
	s.Routers[0].Nodes = []api.NodeRole{{Node: "lvs2", Hindrance: "script primary is down", HindranceKind: "tracker-down"}}
	if _, err := defaultPlan(failoverFault, Timers{}, s); err != nil {
		t.Error(err)
	}
}

func TestPreferredNodeReturnsFromSomeFaultsWithoutPreemption(t *testing.T) {
	edge := map[string]bool{"edge": true}
	timers := Timers{Stays: edge, Preferred: edge, Pause: 2 * time.Second}
	linkFault := Fault{Moves: true, Deafens: true}
	for name, tt := range map[string]struct {
		fault   Fault
		lasts   time.Duration
		returns bool
	}{
		"a handover":              {failoverFault, 6 * time.Second, true},
		"a link fault in a pause": {linkFault, time.Second, true},
		"a longer link fault":     {linkFault, 6 * time.Second, false},
		"a crash":                 {Fault{Moves: true}, time.Second, false},
	} {
		p, err := NewPlan(tt.fault, nil, tt.lasts, timers, healthyStatus())
		if returns := len(p.Stays) == 0; err != nil || returns != tt.returns {
			t.Errorf("%s: the plan is %+v, %v", name, p, err)
		}
	}
}

func TestAnyMasterReturnsFromAPause(t *testing.T) {
	timers := Timers{Stays: map[string]bool{"edge": true}, Pause: 2 * time.Second}
	p, err := NewPlan(Fault{Moves: true, Deafens: true}, nil, time.Second, timers, healthyStatus())
	if err != nil || len(p.Stays) > 0 {
		t.Errorf("the plan is %+v, %v", p, err)
	}
}

func TestPlanWithoutPreemption(t *testing.T) {
	notPreempting := Timers{Stays: map[string]bool{"edge": true}}
	p, err := defaultPlan(failoverFault, notPreempting, healthyStatus())
	if err != nil || len(p.Stays) != 1 {
		t.Errorf("without preemption the plan is %+v, %v", p, err)
	}
	after := healthyStatus()
	after.Routers[0].State = "backup"
	if unrestored := Left(p, healthyStatus(), after); unrestored != "" {
		t.Errorf("the other node stays master as planned, but Left returns %q", unrestored)
	}
	unrestored := Left(Plan{}, healthyStatus(), after)
	if !strings.Contains(unrestored, "lvs1 is backup for edge, but should be master") {
		t.Errorf("the role did not return, and Left returns %q", unrestored)
	}
}

func TestDisturbance(t *testing.T) {
	tests := map[string]struct {
		change func(*api.Status)
		want   string
	}{
		"nothing":                 {func(*api.Status) {}, ""},
		"the other fell silent":   {func(s *api.Status) { s.Directors[0].Silent = true }, "lvs2 fell silent"},
		"the other is gone":       {func(s *api.Status) { s.Directors = nil }, "lvs2 fell silent"},
		"the other was restarted": {func(s *api.Status) { s.Directors[0].Known = 1 }, "lvs2 was restarted"},
		"this director is another": {func(s *api.Status) {
			s.Directors[0].Known = 1
			s.Processes[0].Since = begin
		}, ""},
		"a tracker": {func(s *api.Status) { s.Routers[0].Trackers[0].State = "down" }, "uplink"},
		"a reload":  {func(s *api.Status) { s.Config.Digest = "2" }, "the configuration was changed"},
	}
	for name, test := range tests {
		s := healthyStatus()
		s.At = begin.Add(time.Minute)
		test.change(&s)
		got := Disturbance(healthyStatus(), s)
		if test.want == "" && got != "" {
			t.Errorf("%s: %q, want no disturbance", name, got)
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
