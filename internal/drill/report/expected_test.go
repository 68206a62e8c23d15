package report

import (
	"strings"
	"testing"
	"time"
)

func TestOutageIsExpectedOnlyIfTheTimersExplainIt(t *testing.T) {
	tests := map[string]struct {
		change   func(*Report, *Trouble)
		value    string
		expected bool
	}{
		"a takeover":     {func(*Report, *Trouble) {}, "at most 350 ms", true},
		"none predicted": {func(r *Report, _ *Trouble) { r.Announced.Outage = 0 }, "at most 350 ms", false},
		"over the limit": {func(r *Report, _ *Trouble) { r.Budget.MaxOutage = 100 }, "at most 350 ms", false},
		"only within a raised limit": {func(r *Report, o *Trouble) {
			r.Budget.MaxOutage = 5000
			o.For, o.Outage = 2000, 2000
		}, "at most 2000 ms", false},
		"long after the fault": {func(_ *Report, o *Trouble) { o.From = o.From.Add(time.Second) }, "at most 350 ms", false},
		"before the fault":     {func(_ *Report, o *Trouble) { o.From = o.From.Add(-time.Second) }, "at most 350 ms", false},
		"still going on":       {func(_ *Report, o *Trouble) { o.Open = true }, "at least 348 ms", false},
		"partly unmeasured":    {func(r *Report, _ *Trouble) { r.Clients.Streams[0].Unmeasured = 1 }, "at least 348 ms", false},
	}
	for name, test := range tests {
		r := sample()
		test.change(&r, &r.Clients.Streams[0].Troubles[0])
		r.Result, r.Reason = r.Judge()
		if got := r.Headline()[0].Value; got != test.value {
			t.Errorf("%s: the outage is %q, want %q", name, got, test.value)
		}
		checkExpected(t, name, r, "the timers allow", test.expected)
	}
}

func TestBrokenConnectionsAreExpectedOnlyIfThePlanSaysSo(t *testing.T) {
	all := Lasting{Opened: 5, Broken: 5, Reset: 5}
	some := Lasting{Opened: 5, Kept: 3, Broken: 2, Reset: 2}
	tests := map[string]struct {
		fault        string
		announced    bool
		first, later Lasting
		expected     bool
	}{
		"announced":                  {"node", true, all, Lasting{}, true},
		"not announced":              {"node", false, all, Lasting{}, false},
		"unannounced, at the return": {"failover", false, Lasting{}, all, false},
		"none broke":                 {"node", true, Lasting{Opened: 5, Kept: 5}, Lasting{}, false},
		"one real server's share":    {"server", true, some, Lasting{}, true},
		"those of all real servers":  {"server", true, all, Lasting{}, false},
	}
	for name, test := range tests {
		r := sample()
		r.Fault.Name = test.fault
		r.Announced = Announced{Breaks: test.announced}
		r.Clients.Streams[0].Lasting = &test.first
		r.Clients.Steps = []Step{{Name: StepReturn, Lasting: test.later}}
		r.Result, r.Reason = r.Judge()
		checkExpected(t, name, r, "", test.expected)
	}
}

// checkExpected checks whether the text and the page mark a loss as expected, with a reason that starts with why.
func checkExpected(t *testing.T, name string, r Report, why string, want bool) {
	t.Helper()
	var page strings.Builder
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	inText := strings.Contains(r.Summary(), "expected: "+why)
	onPage := strings.Contains(page.String(), "Expected:</b> "+why)
	if inText != want || onPage != want {
		t.Errorf("%s: marked as expected in the text: %t, on the page: %t, want %t", name, inText, onPage, want)
	}
}

func TestDemoPageSaysWhichLossesWereExpected(t *testing.T) {
	r := sample()
	r.Demo.Scenes = []Scene{{
		Requests:  Remark{Loss: NoLoss},
		Downloads: Remark{Loss: Expected, Why: "their server died"},
	}}
	var page strings.Builder
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Expected loss of downloads:</b> their server died.", "Every loss below was expected"} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	r.Demo.Scenes = append(r.Demo.Scenes, Scene{})
	if got := r.Demo.Outcome(); !strings.Contains(got, "more than expected") {
		t.Errorf("with an unclassified loss, the outcome is %q", got)
	}
}
