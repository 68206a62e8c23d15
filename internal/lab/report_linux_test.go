package lab

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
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
		{step: Step{Do: "crash", Node: "d1"}, outage: takeover, loses: true},
		{step: Step{Do: "partition"}, outage: takeover, loses: true},
		{step: Step{Do: "stop", Node: "d1"}},
		{step: Step{Do: "kill", Node: "d1", Process: "speaker"}},
		{step: Step{Do: "cut", Node: "rs1"}, outage: 50 * time.Millisecond, loses: true},
		{step: Step{Do: "restore", Node: "rs1"}},
	}
	for _, c := range tests {
		outage, lost := spec.allowed(c.step)
		loses := lost > 0
		if outage != c.outage || loses != c.loses {
			t.Errorf("%s may cost %v and %d requests, want %v, and some: %v", c.step, outage, lost, c.outage, c.loses)
		}
	}
	spec.Client = Requests{}
	outage, lost := spec.allowed(Step{Do: "crash", Node: "d1"})
	if outage != 0 || lost != 0 {
		t.Errorf("without requests %v and %d are allowed", outage, lost)
	}
}

func TestBudgetHasSlack(t *testing.T) {
	var r recorder
	const maxLost = 10
	for _, s := range []scene{{}, {timers: 302 * time.Millisecond}, {}} {
		r.step(s.title, s.step, s.timers, s.budget(), maxLost)
	}
	want := report.Budget{MaxOutage: 1302, MaxLost: 3 * maxLost}
	if r.report.Announced.Outage != 302 || r.report.Budget != want {
		t.Errorf("%+v is expected, and %+v allowed; want 302 ms and %+v", r.report.Announced, r.report.Budget, want)
	}
}

func TestUnrepairedFaults(t *testing.T) {
	d1 := func(do string) Step { return Step{Do: do, Node: "d1"} }
	tests := []struct{ steps, want []Step }{
		{
			steps: []Step{d1("crash"), d1("reboot"), d1("stop")},
			want:  []Step{d1("start")},
		},
		{
			steps: []Step{{Do: "partition"}, {Do: "cut", Node: "rs1"}, {Do: "heal"}},
			want:  []Step{{Do: "restore", Node: "rs1"}},
		},
		{
			steps: []Step{{Do: "pause", Node: "d1", Process: "speaker"}, {Do: "resume", Node: "d1", Process: "director"}},
			want:  []Step{{Do: "resume", Node: "d1", Process: "speaker"}},
		},
		{
			steps: []Step{d1("failover"), d1("stop"), d1("start")},
			want:  []Step{},
		},
	}
	for _, test := range tests {
		if got := unrepaired(test.steps); !slices.Equal(got, test.want) {
			t.Errorf("%v leave %v, want %v", test.steps, got, test.want)
		}
	}
}

func TestLateAnswersAreNotDrawnAsFailures(t *testing.T) {
	at := func(milliseconds int64) time.Time { return time.UnixMilli(milliseconds) }
	half := map[string]int{"d1": 50}
	ticks := []traffic.Tick{{At: at(0), Sent: 100, Answered: half}, {At: at(100), Sent: 100, Answered: half}}
	p := picture(ticks, []report.Trouble{{From: at(150), For: 50}})
	if !slices.Equal(p.Good, []int{100, 50}) || !slices.Equal(p.Bad, []int{0, 50}) {
		t.Errorf("%v are good and %v bad, want failures only during the outage", p.Good, p.Bad)
	}
}
