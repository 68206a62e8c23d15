package judge

import (
	"slices"
	"time"
)

// harmedClients finds the exchanges that have failed without an excuse, or have taken too long.
func (r Record) harmedClients() (found []Breach) {
	excuses := r.excuses()
	for _, e := range r.Exchanges {
		lastAttempt := e.Began
		mayFail := e.InFlow && r.stepAt(e.Began).Cost.MovesFlows
		for _, x := range excuses {
			if x.covers(e) {
				lastAttempt = max(lastAttempt, x.lastAttempt(e))
				mayFail = mayFail || !x.spares(e)
			}
		}
		during := Period{From: e.Since, Until: e.Ended}
		rule := r.ruleAt(e.Ended)
		step := r.stepAt(e.Ended).Name
		switch {
		case e.failed() && !mayFail:
			found = append(found, breach(rule, during, "after %q, %s: %s", step, e.Client, e.Err))
		case e.Ended > r.Machine.due(lastAttempt, Notice+r.delayIn(during)):
			waited := rounded(e.Ended - e.Began)
			found = append(found, breach(rule, during, "after %q, %s has waited for %v", step, e.Client, waited))
		}
	}
	return found
}

// gaps returns the periods between the answers to the steady client.
func (r Record) gaps() (gaps []Period) {
	answers := []Moment{r.Watched.From, r.Watched.Until}
	for _, e := range r.Exchanges {
		if e.Client == Steady && !e.failed() && r.Watched.has(e.Ended) {
			answers = append(answers, e.Ended)
		}
	}
	slices.Sort(answers)
	for i, at := range answers[1:] {
		gaps = append(gaps, Period{From: answers[i], Until: at})
	}
	return gaps
}

// LongestGap returns the longest time for which a steady client got no answer.
func (r Record) LongestGap() (longest time.Duration) {
	for _, f := range r.families() {
		for _, gap := range f.gaps() {
			longest = max(longest, gap.length())
		}
	}
	return longest
}

// longGaps finds the gaps that exceed the times of the manual.
func (r Record) longGaps() (found []Breach) {
	excuses := r.excuses()
	for _, gap := range r.gaps() {
		var allowed time.Duration
		for _, x := range excuses {
			if x.overlaps(gap) {
				allowed = max(allowed, x.outage)
			}
		}
		allowed += r.delayIn(gap)
		if gap.Until > r.Machine.due(gap.From, allowed) {
			const text = "after %q, no new connection is answered for %v; the manual allows %v"
			step := r.stepAt(gap.Until).Name
			found = append(found, breach(r.ruleAt(gap.Until), gap, text, step, rounded(gap.length()), rounded(allowed)))
		}
	}
	return found
}

func rounded(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
