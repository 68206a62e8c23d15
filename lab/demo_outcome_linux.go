package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/lab/traffic"
)

// outcome is what was measured in a scene.
type outcome struct {
	scene
	maxLate   time.Duration // see demo.maxLate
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

// noticed describes what the scene cost the client.
func (o outcome) noticed() string {
	requests := fmt.Sprintf("all %d requests answered", o.requests.Answered)
	if lost := o.requests.Failed(); lost > 0 {
		requests = fmt.Sprintf("%s lost within %s", phrase.Count(int(lost), "request"), formatOutage(o.disturbance()))
	}
	downloads := fmt.Sprintf("all %d downloads continue", o.downloads.Kept)
	if n := o.downloads; n.Kept < n.Opened {
		downloads = fmt.Sprintf("%d of %d downloads broken", n.Opened-n.Kept, n.Opened)
	}
	text := requests + ", " + downloads
	if o.problem() != "" && o.machineBusy() {
		text += fmt.Sprintf(" (the machine was busy: the client itself was %s late)", formatOutage(o.requests.Lateness.P99))
	}
	return text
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
	return fmt.Errorf("the cluster did not behave as expected: %w", errors.Join(faults...))
}

// row returns the outcome as the table and the web page show it.
func (o outcome) row() report.Scene {
	within := "-"
	if o.disturbance() > 0 {
		within = formatOutage(o.disturbance())
	}
	return report.Scene{
		Title:  o.title,
		Story:  o.story,
		Status: o.status,
		Lost:   fmt.Sprintf("%d of %d", o.requests.Failed(), o.requests.Sent),
		Within: within,
		Broken: fmt.Sprintf("%d of %d", o.downloads.Opened-o.downloads.Kept, o.downloads.Opened),
	}
}

// report completes the report about the demonstration.
func (d *demo) report(ctx context.Context, outcomes []outcome) (report.Report, error) {
	d.recorder.connections = slicesx.Map(outcomes, func(o outcome) report.Step {
		return report.Step{Name: o.title, Lasting: o.downloads, MustSurvive: !o.breaksDownloads}
	})
	requests := slicesx.Map(outcomes, func(o outcome) traffic.Report { return o.requests })
	result, err := d.recorder.finish(ctx, requests)
	result.Demo = report.Demo{Part: "One address", InGuest: d.inGuest, Scenes: slicesx.Map(outcomes, outcome.row)}
	if d.Spec.balances() {
		result.Demo.Part = "Balancing"
	}
	if fault := judge(outcomes); fault != nil { // the report itself has only one budget for all scenes
		result.Result = report.Failed
		result.Reason = report.Capital(fault.Error()) + "."
	}
	return result, err
}

// DemoTable formats the reports of demonstrations as one table of what each scene cost the client.
func DemoTable(parts ...report.Report) string {
	rows := [][]string{{"part", "scene", "lost requests", "within", "broken downloads"}}
	footnote := ""
	for _, part := range parts {
		name := part.Demo.Part
		mark := ""
		if part.Demo.InGuest {
			mark = " *"
			footnote = "  * In an emulated guest, by its own clock.\n"
		}
		for _, s := range part.Demo.Scenes {
			rows = append(rows, []string{name, s.Title + mark, s.Lost, s.Within, s.Broken})
			name = ""
		}
	}
	return table(rows) + footnote
}
