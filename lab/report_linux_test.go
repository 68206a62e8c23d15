package lab

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
)

func TestAllowedFollowsFromTheTimers(t *testing.T) {
	spec := DefaultSpec(ForwardDR)
	spec.Client.UDP = 1000
	spec.Client.TCP = 100
	takeover := spec.MasterDown()*11/10 + 20*time.Millisecond // two connections are 10 ms apart
	tests := []struct {
		step   Step
		outage time.Duration
		loses  bool
	}{
		{Step{Do: "crash", Node: "d1"}, takeover, true},
		{Step{Do: "partition"}, takeover, true},
		{Step{Do: "stop", Node: "d1"}, 0, false},
		{Step{Do: "kill", Node: "d1", Process: "speaker"}, 0, false},
		{Step{Do: "cut", Node: "rs1"}, 50 * time.Millisecond, true},
		{Step{Do: "restore", Node: "rs1"}, 0, false},
	}
	for _, c := range tests {
		if outage, lost := spec.allowed(c.step); outage != c.outage || (lost > 0) != c.loses {
			t.Errorf("%s may cost %v and %d requests, want %v, and some: %v", c.step, outage, lost, c.outage, c.loses)
		}
	}
	spec.Client = Requests{}
	if outage, lost := spec.allowed(Step{Do: "crash", Node: "d1"}); outage != 0 || lost != 0 {
		t.Errorf("without requests %v and %d are allowed", outage, lost)
	}
}

func TestBudgetHasSlack(t *testing.T) {
	var r recorder
	for _, a := range []act{{spotless: true}, {floor: 302 * time.Millisecond}, {}} {
		r.step(a.step, a.floor, a.budget(), 10)
	}
	want := (report.Budget{MaxOutage: 1302, MaxLost: 30})
	if r.report.Announced.Outage != 302 || r.report.Budget != want {
		t.Errorf("%+v is expected, and %+v allowed; want 302 ms and %+v", r.report.Announced, r.report.Budget, want)
	}
}

func TestUnrepairedFaults(t *testing.T) {
	d1 := func(do string) Step { return Step{Do: do, Node: "d1"} }
	tests := []struct{ steps, want []Step }{
		{[]Step{d1("crash"), d1("reboot"), d1("stop")}, []Step{d1("start")}},
		{[]Step{{Do: "partition"}, {Do: "cut", Node: "rs1"}, {Do: "heal"}}, []Step{{Do: "restore", Node: "rs1"}}},
		{
			[]Step{{Do: "pause", Node: "d1", Process: "speaker"}, {Do: "resume", Node: "d1", Process: "director"}},
			[]Step{{Do: "resume", Node: "d1", Process: "speaker"}},
		},
		{[]Step{d1("failover"), d1("stop"), d1("start")}, []Step{}},
	}
	for _, test := range tests {
		if got := unrepaired(test.steps); !slices.Equal(got, test.want) {
			t.Errorf("%v leave %v, want %v", test.steps, got, test.want)
		}
	}
}
