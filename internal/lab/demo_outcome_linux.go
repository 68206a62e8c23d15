package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// outcome is what was measured in a scene.
type outcome struct {
	scene
	maxLate   time.Duration // see demo.maxLate
	interval  time.Duration // between two requests
	requests  traffic.Report
	downloads report.Lasting
	status    string // the first line of haldir status on the master
}

// disturbance returns for how long requests failed. Others may have been answered in that time.
func (o outcome) disturbance() (sum time.Duration) {
	for _, e := range o.requests.Episodes {
		sum += e.Duration
	}
	return sum
}

// noticed describes what the scene cost the client, and whether that was expected. It returns lines.
func (o outcome) noticed() []string {
	requests := fmt.Sprintf("all %d requests answered", o.requests.Answered)
	if lost := o.requests.Failed(); lost > 0 {
		outage := "an outage"
		if o.partial() {
			outage = "a partial outage"
		}
		requests = fmt.Sprintf("%s lost in %s of %s", phrase.Count(int(lost), "request"), outage, o.outage())
	}
	downloads := fmt.Sprintf("all %d downloads kept going", o.downloads.Kept)
	if o.broken() > 0 {
		downloads = fmt.Sprintf("%d of %d downloads broke", o.broken(), o.downloads.Opened)
	}

	onRequests, onDownloads := o.judgeRequests(), o.judgeDownloads()
	if onDownloads.Loss != report.NoLoss {
		downloads += fmt.Sprintf(" (%s: %s)", onDownloads.Loss, onDownloads.Why)
	}
	switch {
	case onRequests.Loss != report.NoLoss:
		return []string{requests, fmt.Sprintf("(%s: %s)", onRequests.Loss, onRequests.Why), downloads}
	case onDownloads.Loss != report.NoLoss:
		return []string{requests, downloads}
	}
	return []string{requests + ", " + downloads}
}

// outage formats the disturbance. It's an upper bound, because it runs from one answered request to the next.
func (o outcome) outage() string {
	if o.disturbance() == 0 {
		return "none"
	}
	return "at most " + formatOutage(o.disturbance())
}

// partial reports whether some requests were still answered during the disturbance.
func (o outcome) partial() bool {
	return slices.ContainsFunc(o.requests.Episodes, func(e traffic.Episode) bool { return e.Answered > 0 })
}

// broken returns how many downloads didn't survive the scene.
func (o outcome) broken() int { return o.downloads.Opened - o.downloads.Kept }

// judgeRequests compares the lost requests with what the scene expects.
func (o outcome) judgeRequests() report.Remark {
	const takeoverTime = 100 * time.Millisecond // to act once the timers have expired
	explained := o.timers + takeoverTime + 2*o.interval
	switch {
	case o.problem() != "" && o.machineBusy():
		why := fmt.Sprintf("this machine was so busy that the client ran %s late", formatOutage(o.requests.Lateness.P99))
		return report.Remark{Loss: report.Tolerated, Why: why}
	case o.problem() != "":
		return report.Remark{Loss: report.Unexpected, Why: o.problem()}
	case o.requests.Failed() == 0:
		return report.Remark{Loss: report.NoLoss}
	case o.disturbance() > explained:
		why := fmt.Sprintf("the timers explain %s, and the demo allows %v more", formatOutage(o.timers), demoAllowance)
		return report.Remark{Loss: report.Tolerated, Why: why}
	}
	return report.Remark{Loss: report.Expected, Why: o.whyOutage}
}

// judgeDownloads compares the broken downloads with what the scene expects.
func (o outcome) judgeDownloads() report.Remark {
	share := o.downloads.Opened // of the server that dies
	if o.pool > 0 {
		share = (share + o.pool - 1) / o.pool
	}
	switch {
	case o.broken() == 0:
		return report.Remark{Loss: report.NoLoss}
	case !o.breaksDownloads:
		return report.Remark{Loss: report.Unexpected, Why: "every download should have survived"}
	case o.broken() > share:
		return report.Remark{Loss: report.Tolerated, Why: "more downloads broke than one server's share"}
	}
	return report.Remark{Loss: report.Expected, Why: o.whyBroken}
}

// problem describes the unexpected result of the requests. It returns an empty string if there is none.
func (o outcome) problem() string {
	switch {
	case o.requests.Sent == 0:
		return "no request was sent"
	case o.timers == 0 && o.requests.Failed() > 0:
		return fmt.Sprintf("%d requests were lost, expected none", o.requests.Failed())
	case o.disturbance() > o.budget():
		return fmt.Sprintf("requests failed for %s, expected %s from the timers",
			formatOutage(o.disturbance()), formatOutage(o.timers))
	}
	return ""
}

// maxLate returns how late the client may be before the machine counts as too busy for punctual adverts.
func (d *demo) maxLate() time.Duration {
	if d.inGuest { // the nodes themselves delay the client on its one slow processor, which is no excuse
		return max(d.Spec.Lab.Interval, 500*time.Millisecond)
	}
	return d.Spec.Lab.Interval
}

func (o outcome) machineBusy() bool { return o.requests.Lateness.P99 > o.maxLate }

// judge returns the unexpected losses as an error. A busy machine excuses unanswered requests, but no lost download.
func judge(outcomes []outcome) error {
	var faults []error
	for _, o := range outcomes {
		if n := o.downloads; !o.breaksDownloads && n.Kept < n.Opened {
			faults = append(faults, fmt.Errorf("%s: %d of %d downloads continued, expected all", o.title, n.Kept, n.Opened))
		}
		if problem := o.problem(); problem != "" && !o.machineBusy() {
			faults = append(faults, fmt.Errorf("%s: %s", o.title, problem))
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return fmt.Errorf("the cluster didn't behave as expected: %w", errors.Join(faults...))
}

// row returns the outcome as the table and the web page show it.
func (o outcome) row() report.Scene {
	return report.Scene{
		Title:     o.title,
		Story:     o.story,
		Status:    o.status,
		Lost:      fmt.Sprintf("%d of %d", o.requests.Failed(), o.requests.Sent),
		Within:    o.outage(),
		Partial:   o.partial(),
		Broken:    fmt.Sprintf("%d of %d", o.broken(), o.downloads.Opened),
		Requests:  o.judgeRequests(),
		Downloads: o.judgeDownloads(),
	}
}

// report completes the report about the demonstration.
func (d *demo) report(ctx context.Context, outcomes []outcome) (report.Report, error) {
	d.recorder.connections = slicesx.Map(outcomes, func(o outcome) report.Step {
		return report.Step{Name: o.title, Lasting: o.downloads, MustSurvive: !o.breaksDownloads}
	})
	requests := slicesx.Map(outcomes, func(o outcome) traffic.Report { return o.requests })
	result, err := d.recorder.finish(ctx, requests)
	result.Demo = report.Demo{Part: "Failover", InGuest: d.inGuest, Scenes: slicesx.Map(outcomes, outcome.row)}
	if d.Spec.Balances() {
		result.Demo.Part = "Load balancing"
	}
	if fault := judge(outcomes); fault != nil { // the report itself has only one budget for all scenes
		result.Result = report.Failed
		result.Reason = report.Capital(fault.Error()) + "."
	}
	return result, err
}

// DemoTable formats the reports of demonstrations as one table of what each scene cost the client.
func DemoTable(parts ...report.Report) string {
	rows := [][]string{{"step", "lost requests", "outage", "broken downloads", "losses"}}
	for _, part := range parts {
		for _, s := range part.Demo.Scenes {
			rows = append(rows, []string{s.Title, s.Lost, s.Within, s.Broken, s.Loss().String()})
		}
	}
	lines := slices.Collect(strings.Lines(table(rows)))

	// Each part gets a heading between the rows, where it doesn't widen a column.
	next := 2 // below the column names and their rule
	for _, part := range parts {
		heading := part.Demo.Part
		if part.Demo.InGuest {
			heading += " (in an emulated VM, timed by the VM's clock)"
		}
		if len(parts) > 1 || part.Demo.InGuest {
			lines = slices.Insert(lines, next, heading+"\n")
			next++
		}
		next += len(part.Demo.Scenes)
	}
	return strings.Join(lines, "")
}
