package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/lab/traffic"
)

// demoAllowance is how far an outage may exceed the time that the timers cause before it counts as a fault of the
// cluster. An emulated guest on a busy machine is slow.
const demoAllowance = time.Second

// result formats the result of the demonstration.
func (d *demo) result(reports []traffic.Report, remarks []string) string {
	rows := [][]string{{"what happened", "outage", "timers allow", "lost", "of", "answered by"}}
	var late, longest, timers, budget time.Duration // the maximum of all acts
	var connections, failedConnections uint64       // the sums for TCP
	var sent, lost, skipped uint64                  // the sums for UDP
	var notes []string
	for _, a := range d.acts {
		udp, _ := Find(reports, "udp", a.phase)
		tcp, _ := Find(reports, "tcp", a.phase)
		late = max(late, udp.Lateness.P99)
		connections += tcp.Sent
		failedConnections += tcp.Failed()
		sent += udp.Sent
		lost += udp.Failed()
		longest = max(longest, udp.Gap.Duration)
		timers = max(timers, a.floor)
		budget = max(budget, a.budget())
		skipped += udp.Skipped
		rows = append(rows, []string{
			a.title,
			formatOutage(udp.Gap.Duration),
			formatOutage(a.floor),
			fmt.Sprint(udp.Failed()),
			fmt.Sprint(udp.Sent),
			formatServers(udp),
		})
		if a.floor > 0 {
			notes = append(notes, formatOutage(a.floor)+": "+a.floorReason+".")
		}
	}
	rows = append(rows, []string{
		"The whole run", formatOutage(longest), formatOutage(timers), fmt.Sprint(lost), fmt.Sprint(sent), "",
	})
	notes = append(notes, fmt.Sprintf("The budget is %s: a busy machine may add %v to the timers.",
		formatOutage(budget), demoAllowance))

	lines := []string{
		"Outage: from the last answered UDP request to the next one.",
		describeRate(d.spec.Client.UDP, sent, skipped),
	}
	lines = append(lines, notes...)
	if connections > 0 {
		lines = append(lines, fmt.Sprintf("TCP: %d connections, %d without an answer.", connections, failedConnections))
	}
	for _, remark := range remarks {
		lines = append(lines, remark+".")
	}
	lines = append(lines, fmt.Sprintf("Of the client's requests, 99 %% were sent within %v of their planned time.",
		late.Round(100*time.Microsecond)))
	legend := strings.Join(lines, "\n  ")
	return fmt.Sprintf("%s\n  %s\n%s", table(rows), legend, d.downloadsTable())
}

// describeRate describes the actual rate of requests.
func describeRate(wanted int, sent, skipped uint64) string {
	if skipped == 0 {
		return fmt.Sprintf("The client sent %d requests a second.", wanted)
	}
	planned := sent + skipped
	achieved := uint64(wanted) * sent / planned
	return fmt.Sprintf("This machine was too slow for %d requests a second: "+
		"the client sent only %d a second, and skipped the rest.",
		wanted, achieved)
}

// formatOutage formats the duration of an outage.
func formatOutage(d time.Duration) string {
	if d == 0 {
		return "none"
	}
	milliseconds := float64(d) / float64(time.Millisecond)
	return fmt.Sprintf("%.0f ms", milliseconds)
}

// formatServers lists how many requests each server has answered.
func formatServers(r traffic.Report) string {
	describe := func(s traffic.Server) string { return fmt.Sprintf("%s %d", s.Name, s.Answered) }
	return strings.Join(slicesx.Map(r.Servers, describe), ", ")
}

// judge returns the unexpected losses and outages as an error. If the client itself was late by more than an advert
// interval, unanswered requests are only notes, because on such a slow machine adverts are late too. Nothing excuses
// a lost download.
func (d *demo) judge(reports []traffic.Report) (notes []string, fault error) {
	var faults []error
	for _, a := range d.acts {
		if n := a.downloads; a.spotless && n.Kept < n.Opened {
			faults = append(faults, fmt.Errorf("%s: %d of %d downloads continued, expected all", a.title, n.Kept, n.Opened))
		}
		r, _ := Find(reports, "udp", a.phase)
		problem := a.problem(r)
		if problem == "" {
			continue
		}
		machineBusy := r.Sent > 0 && r.Lateness.P99 > d.spec.Lab.Interval
		if machineBusy {
			notes = append(notes, fmt.Sprintf("%s: %s, but the machine was busy: the client itself was %v late",
				a.title, problem, r.Lateness.P99.Round(time.Millisecond)))
		} else {
			faults = append(faults, fmt.Errorf("%s: %s", a.title, problem))
		}
	}
	return notes, errors.Join(faults...)
}

// problem describes the unexpected result of an act's requests. It returns an empty string if there is none.
func (a act) problem(r traffic.Report) string {
	switch {
	case r.Sent == 0:
		return "no request was sent"
	case a.spotless && r.Failed() > 0:
		return fmt.Sprintf("%d requests were lost, expected none", r.Failed())
	case r.Gap.Duration > a.floor+demoAllowance:
		return fmt.Sprintf("the outage was %v, expected %v from the timers",
			r.Gap.Duration.Round(time.Millisecond), a.floor.Round(time.Millisecond))
	}
	return ""
}

// explain adds the last lines of the directors' logs to an error, unless the user interrupted the demonstration.
func (d *demo) explain(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), context.Canceled) {
		return err
	}
	for _, n := range d.cluster.Nodes(KindDirector) {
		path := n.LogPath("haldir")
		text, readErr := os.ReadFile(path)
		if readErr != nil {
			continue
		}
		const tail = 12
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(lines) > tail {
			lines = lines[len(lines)-tail:]
		}
		err = fmt.Errorf("%w\n%s of %s ends in:\n%s", err, filepath.Base(path), n.Name, strings.Join(lines, "\n"))
	}
	return err
}
