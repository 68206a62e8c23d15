package lab

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

func TestADemonstrationNeedsAPairAndRealServers(t *testing.T) {
	spec := DefaultSpec(ForwardDR)
	spec.Lab.RealServers = 1
	err := Demo(t.Context(), DemoOptions{Spec: spec})
	if err == nil || !strings.Contains(err.Error(), "two real servers") {
		t.Errorf("error = %v, want it to ask for two real servers", err)
	}
}

// lossOf returns a report with ten requests that were lost within d.
func lossOf(d time.Duration) traffic.Report {
	return traffic.Report{
		Sent:     100,
		Answered: 90,
		Failures: ledger.Failures{Lost: 10},
		Episodes: []traffic.Episode{{Duration: d}},
	}
}

func TestDemoReportsUnexpectedLosses(t *testing.T) {
	pair := DefaultSpec(ForwardNone)
	balancer := DefaultSpec(ForwardDR)
	good := traffic.Report{Sent: 100, Answered: 100}
	short := lossOf(310 * time.Millisecond)
	long := lossOf(5 * time.Second)
	busy := short
	busy.Lateness.P99 = 200 * time.Millisecond
	tests := []struct {
		scene    scene
		requests traffic.Report
		kept     int
		noticed  string
		fault    string
	}{
		{scene: pair.handover(), requests: good, kept: 5, noticed: "all 100 requests answered, all 5 downloads kept going"},
		{scene: pair.handover(), requests: short, kept: 5, fault: "10 requests were lost, expected none"},
		{scene: pair.handover(), requests: good, kept: 4, fault: "4 of 5 downloads continued, expected all"},
		{scene: pair.handover(), requests: busy, kept: 5, noticed: "the client ran 200 ms late"},
		{scene: pair.handover(), kept: 5, fault: "no request was sent"},
		{scene: pair.masterReturns(), requests: busy, fault: "0 of 5 downloads continued"},
		{scene: pair.masterPauses(), requests: short, kept: 4, fault: "4 of 5 downloads continued"},
		{scene: pair.masterCrashes(), requests: short, noticed: "10 requests lost in an outage of at most 310 ms"},
		{scene: pair.masterCrashes(), requests: long, fault: "requests failed for 5000 ms, expected 302 ms"},
		{scene: balancer.masterCrashes(), requests: short, kept: 4, fault: "4 of 5 downloads continued"},
		{scene: balancer.serverDies(), requests: long, kept: 2, fault: "requests failed for 5000 ms, expected 1500 ms"},
	}
	for _, test := range tests {
		o := outcome{
			scene:     test.scene,
			maxLate:   pair.Lab.Interval,
			requests:  test.requests,
			downloads: report.Lasting{Opened: 5, Kept: test.kept},
		}
		if got := strings.Join(o.noticed(), " "); !strings.Contains(got, test.noticed) {
			t.Errorf("%s: the client noticed %q, want %q", o.title, got, test.noticed)
		}
		err := judge([]outcome{o})
		if err == nil && test.fault == "" {
			continue
		}
		if err == nil || test.fault == "" || !strings.Contains(err.Error(), test.fault) {
			t.Errorf("%s: judge = %v, want %q", o.title, err, test.fault)
		}
	}
}

func TestDemoCallsALossExpectedOnlyIfItsSceneExplainsIt(t *testing.T) {
	pair := DefaultSpec(ForwardNone)
	balancer := DefaultSpec(ForwardDR)
	good := traffic.Report{Sent: 100, Answered: 100}
	short := lossOf(310 * time.Millisecond)
	busy := short
	busy.Lateness.P99 = 200 * time.Millisecond
	tests := []struct {
		scene    scene
		requests traffic.Report
		kept     int
		want     report.Loss
	}{
		{pair.handover(), good, 5, report.NoLoss},
		{pair.handover(), traffic.Report{}, 5, report.Unexpected},
		{pair.handover(), short, 5, report.Unexpected},
		{pair.handover(), busy, 5, report.Tolerated},
		{pair.handover(), busy, 4, report.Unexpected},
		{pair.masterPauses(), short, 5, report.Expected},
		{pair.masterCrashes(), short, 0, report.Expected},
		{pair.masterCrashes(), lossOf(time.Second), 0, report.Tolerated},
		{pair.masterCrashes(), lossOf(5 * time.Second), 0, report.Unexpected},
		{balancer.masterCrashes(), short, 4, report.Unexpected},
		{balancer.serverDies(), short, 2, report.Expected},
		{balancer.serverDies(), short, 1, report.Tolerated},
	}
	for i, test := range tests {
		o := outcome{
			scene:     test.scene,
			maxLate:   pair.Lab.Interval,
			requests:  test.requests,
			downloads: report.Lasting{Opened: 5, Kept: test.kept},
		}
		row := o.row()
		if row.Loss() != test.want {
			t.Errorf("%d, %s: the loss is %s, want %s", i, o.title, row.Loss(), test.want)
		}
		for _, remark := range []report.Remark{row.Requests, row.Downloads} {
			if (remark.Why == "") != (remark.Loss == report.NoLoss) {
				t.Errorf("%d, %s: the loss is %s, with the reason %q", i, o.title, remark.Loss, remark.Why)
			}
		}
	}
}

func TestDemoTableMarksTheFiguresOfAGuest(t *testing.T) {
	crash := outcome{
		scene:     scene{title: "A crash"},
		requests:  lossOf(310 * time.Millisecond),
		downloads: report.Lasting{Opened: 5, Kept: 3},
	}
	scenes := []report.Scene{crash.row()}
	here := report.Report{Demo: report.Demo{Part: "One", Scenes: scenes}}
	inGuest := report.Report{Demo: report.Demo{Part: "Two", Scenes: scenes, InGuest: true}}
	const want = `
One
  A crash  10 of 100      at most 310 ms  2 of 5            unexpected
Two (in an emulated VM, timed by the VM's clock)
  A crash  10 of 100      at most 310 ms  2 of 5            unexpected
`
	if got := DemoTable(here, inGuest); !strings.HasSuffix(got, want) {
		t.Errorf("the table is\n%swant it to end in%s", got, want)
	}
	if got := DemoTable(here); strings.Contains(got, "VM") {
		t.Errorf("a mark without a guest:\n%s", got)
	}
}

func TestDemoChoosesARateThatTheMachineCanHold(t *testing.T) {
	for achieved, want := range map[float64]int{990: 1000, 900: 200, 128: 20, 0: 10} {
		if got := sustainable(1000, achieved); got != want {
			t.Errorf("after a trial with %v requests a second: %d, want %d", achieved, got, want)
		}
	}
}

func TestCalmPeriodNeedsAnswersOfAllServersAndNoLoss(t *testing.T) {
	byOne := traffic.Tick{Sent: 1, Answered: map[string]int{"r1": 1}}
	byTwo := traffic.Tick{Sent: 1, Answered: map[string]int{"r2": 1}}
	byStranger := traffic.Tick{Sent: 1, Answered: map[string]int{"d1": 1}}
	lost := traffic.Tick{Sent: 1}
	inTurn := slices.Repeat([]traffic.Tick{byOne, byTwo}, 5)
	tests := []struct {
		name  string
		ticks []traffic.Tick
		want  bool
	}{
		{"the servers answer in turn", inTurn, true},
		{"too short", inTurn[1:], false},
		{"one server is silent", slices.Repeat([]traffic.Tick{byOne}, 30), false},
		{"a loss starts it again", slices.Concat(inTurn, []traffic.Tick{lost}, inTurn[1:]), false},
		{"so does another server", slices.Concat(inTurn, []traffic.Tick{byStranger}, inTurn[1:]), false},
	}
	for _, c := range tests {
		period := calmPeriod{servers: []string{"r1", "r2"}}
		calm := false
		for _, tick := range c.ticks {
			calm = period.add(tick)
		}
		if calm != c.want {
			t.Errorf("%s: calm = %v, want %v", c.name, calm, c.want)
		}
	}
}
