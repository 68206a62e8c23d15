package report

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
)

// outageText describes the longest outage. The probe only samples the service, so the figure is a bound. It's an upper
// bound unless an outage outlasted the probe, or the probe may have missed part of one.
func (r Report) outageText() string {
	c := r.Clients
	if c.Outage() == 0 {
		return Duration(0)
	}
	all := troubles(c.Streams)
	outlasted := slices.ContainsFunc(all, func(t Trouble) bool { return t.Open })
	mayHaveMissed := r.Result != Passed && len(r.doubts()) > 0
	if !outlasted && !mayHaveMissed {
		return "at most " + Duration(c.Outage())
	}
	var atLeast api.Milliseconds
	for _, t := range all {
		atLeast = max(atLeast, t.AtLeast)
	}
	return "at least " + Duration(atLeast)
}

// text describes how long the outage lasted; see Report.outageText.
func (t Trouble) text() string {
	gap := "at most " + Duration(t.Outage)
	if t.Open {
		gap = "at least " + Duration(t.AtLeast)
	}
	if !t.partial() {
		return gap
	}
	return fmt.Sprintf("%s, partial (%s without any answer)", Duration(t.For), gap)
}

// partial reports whether some requests were still answered, as when one of several real servers has died.
func (t Trouble) partial() bool { return t.For > t.Outage }

// whyOutage returns why the outage was expected, or "" if there was none or the plan doesn't explain it. Passing isn't
// enough, because an operator can raise the budget far above what the timers predict.
func (r Report) whyOutage() string {
	timers := r.Announced.Outage
	if r.Result != Passed || timers == 0 || r.Clients.Outage() == 0 || len(r.faultMoments()) != 1 {
		return ""
	}
	for _, s := range r.Clients.Streams {
		// An outage is measured from one good request to the next, which adds up to one interval at each end.
		interval := api.Milliseconds(1000 / float64(max(s.Rate, 1)))
		takenOver := r.Fault.At.Add((timers*1.1 + 2*interval).Duration())
		for _, t := range s.Troubles {
			beforeFault := t.From.Before(r.Fault.At.Add(-clockTolerance - interval.Duration()))
			if t.Open || beforeFault || t.end().After(takenOver) {
				return ""
			}
		}
	}
	return "the timers allow " + Duration(timers) + " for a takeover"
}

// whyBroken returns why the connections were expected to break, or "" if none broke or the plan doesn't explain it.
func (r Report) whyBroken(l Lasting) string {
	switch {
	case r.Result != Passed || !r.Announced.Breaks || l.Broken == 0:
		return ""
	case r.Fault.Name != "server":
		return "the new master can't continue these connections"
	case l.Kept == 0: // the other real servers should have kept theirs
		return ""
	}
	return "disabling a real server cuts its connections"
}
