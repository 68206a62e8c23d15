package verdictwatch

import (
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
)

const (
	// loopFailures is how many failures, each too short to be reported, it takes to make a crash loop.
	loopFailures = 3
	// minCalm is the shortest time that a virtual router, service or node has to go without failing before we forget
	// its earlier failures.
	minCalm = 30 * time.Second
)

// levels are the two severities at which we count short failures: "not redundant" or worse (the backup is lost), and
// "not served" (an outage). They're counted separately because short outages can happen while the backup stays lost the
// whole time.
var levels = []api.PairState{api.PairNotRedundant, api.PairNotServed}

// crashLoops tracks the recent failures of each virtual router, service and node, to find those that keep failing but
// never for long enough to be reported. Only a failure that begins with a failed check counts, so that a few restarts
// of haldir don't look like a crash loop.
type crashLoops map[failure]*series

// failure identifies a series of failures by what failed (a pairverdict.Part.Name) and by severity (one of levels).
type failure struct {
	part  string
	level api.PairState
}

// series holds the recent failures of one virtual router, service or node, at one severity.
type series struct {
	failed pairverdict.Part // the verdict on it when we last saw it failing
	seen   time.Time        // when we last saw it failing
	began  time.Time        // when the current failure began; zero between failures
	count  int              // how many short failures have ended
	total  time.Duration    // how long those failures lasted in total
}

// hold records the parts' current states and makes a crash loop look like one long failure. It replaces each looping
// entry of parts with its last failed state, and does the same to the verdict v unless that's already worse. A failure
// is short if it lasts less than steady. reported holds the states that were already reported.
func (c crashLoops) hold(
	v *pairverdict.Verdict, parts []pairverdict.Part, reported Troubles, now time.Time, steady time.Duration,
) {
	calm := max(minCalm, 2*steady)
	maps.DeleteFunc(c, func(_ failure, s *series) bool { return now.Sub(s.seen) > calm })
	nodeIsOut := slices.ContainsFunc(parts, func(p pairverdict.Part) bool { return p.IsNode && p.State != api.PairOK })
	for i, p := range parts {
		for _, level := range levels {
			key := failure{p.Name, level}
			// If a node is in maintenance or its messages are lost, that explains the missing redundancy.
			noCrash := level == api.PairNotRedundant && nodeIsOut
			reportedAnyway := !level.Worse(reported.stateOf(p.Name)) && !c[key].loops(steady)
			if noCrash || reportedAnyway {
				delete(c, key)
				continue
			}
			s := c.record(p, level, now, steady)
			if !s.loops(steady) {
				continue
			}
			held := s.failed
			held.Text += " This comes and goes."
			parts[i] = held
			if !v.State.Worse(held.State) {
				v.State = held.State
				v.Cause = held.Cause
				v.Text = held.Text
				v.Remedy = held.Remedy
			}
		}
	}
}

// record updates the series of failures for p, which counts as failing while its state is level or worse. It returns
// that series, or nil if p hasn't failed recently.
func (c crashLoops) record(p pairverdict.Part, level api.PairState, now time.Time, steady time.Duration) *series {
	key := failure{p.Name, level}
	s := c[key]
	if level.Worse(p.State) {
		if s != nil && !s.began.IsZero() {
			s.end(now, steady)
		}
		return s
	}
	continues := s != nil && !s.began.IsZero()
	if !continues && !p.CheckFails {
		return s
	}
	if s == nil {
		s = &series{}
		c[key] = s
	}
	if !continues {
		s.began = now
	}
	s.failed = p
	s.seen = now
	if s.isLong(steady) {
		s.count = 0
		s.total = 0
	}
	return s
}

// loops reports whether the series is a crash loop: at least loopFailures short failures that add up to more than
// steady. s may be nil.
func (s *series) loops(steady time.Duration) bool {
	return s != nil && s.count >= loopFailures && s.total > steady
}

// isLong reports whether the current failure has lasted for steady. Such a failure is reported in the normal way, and
// so is its end, so it doesn't count toward a crash loop.
func (s *series) isLong(steady time.Duration) bool { return s.seen.Sub(s.began) >= steady }

// end records that the current failure is over, and counts it toward a crash loop if it was shorter than steady.
func (s *series) end(now time.Time, steady time.Duration) {
	if !s.isLong(steady) {
		s.count++
		s.total += now.Sub(s.began)
	}
	s.began = time.Time{}
}
