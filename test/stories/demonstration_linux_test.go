package stories

import (
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Patterns for the client's line after the title of a scene.
const (
	costsNothing  = `: .*\n +client: +all \d+ requests answered, all 5 downloads kept going\n`
	costsRequests = `: .*\n +client: +\d+ requests lost in (an|a partial) outage of at most \d+ ms\n` +
		` +\((expected|tolerated): .*\)\n +`
	costsAMoment = `: .*\n +client: +.*\n( +\((expected|tolerated): .*\)\n)? +` // it may fit between two requests
)

func TestDemonstrationOfBalancing(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	expectDemo(t, lab.ForwardDR,
		`realserver apply`,
		`tcp 192.0.2.100:8000.* +-> +\S+:8000, \S+:8000`,
		`Real server dies`+costsRequests+`[23] of 5 downloads broke \(expected: .*\n.*1 of 2 real servers`,
		`Server returns`+costsNothing+` +status: +OK: d1`,
		`Master crashes`+costsRequests+`all 5 downloads kept going\n +status: +Not redundant: d2`,
	)
}

func TestDemonstrationOfAPair(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	expectDemo(t, lab.ForwardNone,
		`Planned handover`+costsNothing+` +status: +OK: d2`,
		`Handover back`+costsNothing+` +status: +OK: d1`,
		`Master freezes`+costsRequests+`all 5 downloads kept going`,
		`Master crashes`+costsRequests+`5 of 5 downloads broke \(expected: .*\n +status: +Not redundant: d2`,
		`Master returns`+costsNothing,
		`Proxy dies`+costsAMoment+`5 of 5 downloads broke \(expected: .*\n +status: +Not redundant: d2.*proxy-\d+ is down on d1`,
	)
}

// expectDemo runs a demonstration whose output must match the patterns, and agree with its web page.
func expectDemo(t *testing.T, forward string, patterns ...string) {
	t.Helper()
	var out, page strings.Builder
	var result report.Report
	o := lab.DemoOptions{Spec: forSlowMachine(lab.DefaultSpec(forward)), Out: &out, Report: &result}
	o.Haldir = haldirBinary(t)
	err := lab.Demo(timeoutContext(t, 2*lab.DemoTimeout), o)
	t.Log(out.String())
	testenv.Must(t, err)
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out.String()) {
			t.Errorf("the output lacks %q", pattern)
		}
	}
	maxLines := 32
	if forward == lab.ForwardNone {
		maxLines = 38 // it has twice as many scenes
	}
	if lines := strings.Count(out.String(), "\n"); lines > maxLines {
		t.Errorf("%d lines leave no room for the other part on two screens", lines)
	}
	if result.Result != report.Passed || len(result.Demo.Scenes) == 0 {
		t.Errorf("the report has %d scenes and the result %q: %s", len(result.Demo.Scenes), result.Result, result.Reason)
	}
	testenv.Must(t, result.HTML(&page))
	pageText := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page.String(), " ")
	for _, s := range result.Demo.Scenes {
		row := regexp.MustCompile(s.Title + ".* " + s.Lost + " [a-z ]*" + s.Within + " [a-z ]*" + s.Broken)
		if !row.MatchString(out.String()) || !row.MatchString(pageText) {
			t.Errorf("the table or the page lacks %q", row)
		}
	}
	if strings.Contains(strings.ToLower(pageText), "the fault") {
		t.Error("the page calls a step a fault")
	}
}
