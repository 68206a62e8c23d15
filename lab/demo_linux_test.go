package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/lab/traffic"
)

func TestDemonstrationOfBalancing(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	var page report.Report
	spec := forSlowMachine(DefaultSpec(ForwardDR))
	terminal := runDemo(t, DemoOptions{Spec: spec, Report: &page},
		"Election. d1 becomes master", "All real servers answer",
		"The master crashes.", "d2 is master, and all requests are answered again", "d1 is master again",
		"what happened", "d1 crashes", "a backup waits 3 x 500ms and a skew of 12ms",
	)
	if !regexp.MustCompile(`d1 comes back +5 +0 +0 *\n`).MatchString(terminal) {
		t.Error("the table of open connections does not show that the return keeps them")
	}
	isCrash := func(m report.Moment) bool { return m.Text == "Step: crash d1." }
	if !slices.ContainsFunc(page.Timeline, isCrash) {
		t.Error("the report does not mention the crash")
	}
	if page.Result != report.Passed || page.Title != spec.title() {
		t.Errorf("the report %q has the result %q: %s", page.Title, page.Result, page.Reason)
	}
}

func TestDemonstrationOfAPair(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	var page strings.Builder
	spec := forSlowMachine(DefaultSpec(ForwardNone))
	terminal := runDemo(t, DemoOptions{Spec: spec, HTML: &page},
		"Election. d1 becomes master", "d1 answers all of them", "A process dies.", "The master crashes.",
		"d2 is master, and all requests are answered again", "d1 is master again",
		"d2 is master, and d1 has removed the address",
	)
	rows := []string{ // regular expressions for the step, and the connections that are kept, reset and hanging
		"is killed +5 +0 +0",
		"d1 crashes +0 +5 +0",
		"d1 comes back +5 +0 +0",
		"d1 is stopped +5 +0 +0",
	}
	for _, row := range rows {
		pattern := regexp.MustCompile(row + ` *\n`)
		if !pattern.MatchString(terminal) {
			t.Errorf("the table of open connections lacks the row %q", row)
		}
	}
	wanted := []string{
		"<html", spec.title(), "Step: crash d1.", "of 5; 5 reset, 0 hanging", ">Passed</h1>",
	}
	for _, want := range wanted {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	summary := regexp.MustCompile(`(?s)The whole run +(\d+ ms) +(\d+ ms) +(\d+) +(\d+).*The budget is (\d+ ms)`)
	figures := summary.FindStringSubmatch(terminal)
	if figures == nil {
		t.Fatal("the output lacks the figures of the whole run")
	}
	gap, timers := figures[1], figures[2]
	lost, sent := figures[3], figures[4]
	budget := figures[5]
	withoutTags := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page.String(), " ")
	text := strings.Join(strings.Fields(withoutTags), " ")
	want := fmt.Sprintf("Outage %s of %s allowed Lost %s of %s requests", gap, budget, lost, sent)
	if !strings.Contains(text, "No answer for up to "+timers+", by the timers") {
		t.Errorf("the page lacks the time that the timers allow, %s", timers)
	}
	if !strings.Contains(text, want) {
		got := regexp.MustCompile(`Outage .{0,120}`).FindString(text)
		t.Errorf("the page lacks the figures of the terminal, %q: %s", want, got)
	}
}

// runDemo runs a demonstration whose output must have these texts.
func runDemo(t *testing.T, o DemoOptions, wanted ...string) string {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = out.Close() }()
	o.Haldir = haldirBinary(t)
	o.Out = out
	o.Kernel = "a test"
	if err := Demo(timeoutContext(t, 2*demoTimeout), o); err != nil {
		t.Error(err)
	}
	text, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s", text)
	for _, want := range wanted {
		if !strings.Contains(string(text), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
	if strings.Contains(string(text), "\x1b") {
		t.Error("escape codes in a file")
	}
	return string(text)
}

func TestADemonstrationNeedsAPairAndRealServers(t *testing.T) {
	spec := DefaultSpec(ForwardDR)
	spec.Lab.RealServers = 1
	err := Demo(t.Context(), DemoOptions{Spec: spec})
	if err == nil || !strings.Contains(err.Error(), "two real servers") {
		t.Errorf("error = %v, want it to ask for two real servers", err)
	}
}

func TestDemoReportsUnexpectedLosses(t *testing.T) {
	good := traffic.Report{Stream: "udp", Sent: 100, Answered: 100}
	lossy := traffic.Report{
		Stream:   "udp",
		Sent:     100,
		Answered: 90,
		Failures: ledger.Failures{Lost: 10},
	}
	long := lossy
	long.Gap.Duration = 5 * time.Second
	busy := lossy
	busy.Lateness.P99 = 200 * time.Millisecond
	short := lossy
	short.Gap.Duration = 310 * time.Millisecond
	tests := []struct {
		name   string
		act    act
		report traffic.Report
		want   string
		note   string
	}{
		{
			name:   "well",
			act:    act{spotless: true},
			report: good,
			want:   "",
		},
		{
			name:   "losses where none may be",
			act:    act{title: "t", spotless: true},
			report: lossy,
			want:   "t: 10 requests were lost, expected none",
		},
		{
			name:   "an outage by the timers",
			act:    act{floor: 302 * time.Millisecond},
			report: short,
			want:   "",
		},
		{
			name:   "an outage beyond",
			act:    act{title: "t", floor: 302 * time.Millisecond},
			report: long,
			want:   "t: the outage was 5s, expected 302ms from the timers",
		},
		{
			name:   "a broken download",
			act:    act{title: "t", spotless: true, downloads: report.Lasting{Opened: 5, Kept: 4}},
			report: good,
			want:   "t: 4 of 5 downloads continued, expected all",
		},
		{
			name:   "a broken download on a busy machine",
			act:    act{title: "t", spotless: true, downloads: report.Lasting{Opened: 5, Reset: 5}},
			report: busy,
			want:   "t: 0 of 5 downloads continued, expected all",
			note:   "t: 10 requests were lost, expected none, but the machine was busy: the client itself was 200ms late",
		},
		{
			name:   "nothing sent",
			act:    act{title: "t"},
			report: traffic.Report{Stream: "udp"},
			want:   "t: no request was sent",
		},
		{
			name:   "losses on a busy machine",
			act:    act{title: "t", spotless: true},
			report: busy,
			want:   "",
			note:   "t: 10 requests were lost, expected none, but the machine was busy: the client itself was 200ms late",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			d := &demo{spec: DefaultSpec(ForwardDR), acts: []act{test.act}}
			notes, err := d.judge([]traffic.Report{test.report})
			if got := strings.Join(notes, "\n"); got != test.note {
				t.Errorf("notes = %q, want %q", got, test.note)
			}
			if test.want == "" {
				if err != nil {
					t.Errorf("judge = %v, want no error", err)
				}
				return
			}
			if err == nil || err.Error() != test.want {
				t.Errorf("judge = %v, want %q", err, test.want)
			}
		})
	}
}

func TestDemoReportsTheRateOfItsClient(t *testing.T) {
	tests := []struct {
		sent, skipped uint64
		want          string
	}{
		{sent: 5000, skipped: 0, want: "The client sent 1000 requests a second."},
		{sent: 1000, skipped: 4000, want: "the client sent only 200 a second"},
	}
	for _, c := range tests {
		if got := describeRate(1000, c.sent, c.skipped); !strings.Contains(got, c.want) {
			t.Errorf("sent %d, skipped %d: %q, want %q", c.sent, c.skipped, got, c.want)
		}
	}
}

func TestDemoChoosesARateThatTheMachineCanHold(t *testing.T) {
	wanted := Requests{UDP: 1000, TCP: 20, Timeout: time.Second}
	tests := []struct {
		achieved float64
		udp, tcp int
	}{
		{achieved: 990, udp: 1000, tcp: 20},
		{achieved: 900, udp: 200, tcp: 4},
		{achieved: 128, udp: 20, tcp: 1},
		{achieved: 0, udp: 10, tcp: 1},
	}
	for _, c := range tests {
		want := Requests{UDP: c.udp, TCP: c.tcp, Timeout: time.Second}
		if got := wanted.sustainable(c.achieved); got != want {
			t.Errorf("after a trial with %v requests a second: %+v, want %+v", c.achieved, got, want)
		}
	}
}

func TestCalmPeriodNeedsAnswersOfAllServersAndNoLoss(t *testing.T) {
	byOne := traffic.Tick{Sent: 1, Answered: map[string]int{"r1": 1}}
	byTwo := traffic.Tick{Sent: 1, Answered: map[string]int{"r2": 1}}
	byStranger := traffic.Tick{Sent: 1, Answered: map[string]int{"d1": 1}}
	lost := traffic.Tick{Sent: 1}
	inTurn := slices.Repeat([]traffic.Tick{byOne, byTwo}, 10)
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
