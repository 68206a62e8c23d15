package report

import (
	"strings"
	"testing"
)

func TestReportShowsConnectionsOfEachStep(t *testing.T) {
	r := sample()
	r.Clients.Steps = []Step{{Name: StepReturn, Opened: 10, Kept: 5, Broken: 5, Reset: 3, Hanging: 2}}
	var page strings.Builder
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(r.Summary()), " ")
	wanted := []string{
		"Connections 15 kept of 20; 3 reset, 2 hanging",
		"the fault 10 kept of 10; 0 reset, 0 hanging the return 5 kept of 10; 3 reset, 2 hanging",
	}
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("the summary lacks %q:\n%s", want, r.Summary())
		}
	}
	if want := "of 10; 3 reset, 2 hanging"; !strings.Contains(page.String(), want) {
		t.Errorf("the page lacks %q", want)
	}
}

func TestOnlyConnectionsThatMustSurviveFailADrill(t *testing.T) {
	results := map[bool]Result{false: Passed, true: Failed}
	for mustSurvive, want := range results {
		r := goodReport()
		r.Clients.Steps = []Step{{Opened: 1, Broken: 1, Reset: 1, MustSurvive: mustSurvive}}
		if got, reason := r.Judge(); got != want {
			t.Errorf("must survive: %v: %s (%s), want %s", mustSurvive, got, reason, want)
		}
	}
}

func TestOlderProbeReportsOnlyBrokenConnections(t *testing.T) {
	onlySum := Lasting{Opened: 5, Kept: 1, Broken: 4}
	got := onlySum.fact("").Note
	if want := "of 5; 4 broken"; got != want {
		t.Errorf("note = %q, want %q", got, want)
	}
}
