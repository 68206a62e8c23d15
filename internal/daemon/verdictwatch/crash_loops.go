package verdictwatch

import (
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
)

const (
	// loopFailures is how many short failures make a crash loop.
	loopFailures = 3
	// minCalm is how long a part must be without a failure, until the earlier ones are forgotten.
	minCalm = 30 * time.Second
)

// levels are the best states that count as a lost backup, and as an outage. They are counted separately, because short
// outages can happen while the backup is lost for good.
var levels = []api.PairState{api.PairNotRedundant, api.PairNotServed}

// crashLoops finds crash loops, in which each failure is too short to be reported. A failure begins with a failed
// check.
type crashLoops map[failure]*series

type failure struct {
	part  string
	level api.PairState
}

// series has the recent failures of one part.
type series struct {
	failed pairverdict.Part // as it was last seen in a failure
	seen   time.Time        // when that was
	began  time.Time        // of the present failure; zero between two
	count  int              // of the short failures that have ended
	total  time.Duration    // their sum
}

// hold makes a crash loop look like one lasting failure, in the parts and in the verdict. A failure is short if it
// lasts less than steady.
func (c crashLoops) hold(
	v *pairverdict.Verdict, parts []pairverdict.Part, reported Troubles, now time.Time, steady time.Duration,
) {
	calm := max(minCalm, 2*steady)
	maps.DeleteFunc(c, func(_ failure, s *series) bool { return now.Sub(s.seen) > calm })
	nodeIsOut := slices.ContainsFunc(parts, func(p pairverdict.Part) bool { return p.IsNode && p.State != api.PairOK })
	for i, p := range parts {
		for _, level := range levels {
			key := failure{p.Name, level}
			noCrash := level == api.PairNotRedundant && nodeIsOut // a maintenance or a lost message explains it
			reportedAnyway := !api.Worse(level, reported.stateOf(p.Name)) && !c[key].loops(steady)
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
			if !api.Worse(v.State, held.State) {
				v.State = held.State
				v.Cause = held.Cause
				v.Text = held.Text
				v.Remedy = held.Remedy
			}
		}
	}
}

// record adds the present state of a part to its series. It returns nil if the part has not failed recently.
func (c crashLoops) record(p pairverdict.Part, level api.PairState, now time.Time, steady time.Duration) *series {
	key := failure{p.Name, level}
	s := c[key]
	if api.Worse(level, p.State) {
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

// loops reports whether the failures make a crash loop. The series may be nil.
func (s *series) loops(steady time.Duration) bool {
	return s != nil && s.count >= loopFailures && s.total > steady
}

// isLong reports whether the present failure is reported in the ordinary way. Its end then is too.
func (s *series) isLong(steady time.Duration) bool { return s.seen.Sub(s.began) >= steady }

// end ends the present failure.
func (s *series) end(now time.Time, steady time.Duration) {
	if !s.isLong(steady) {
		s.count++
		s.total += now.Sub(s.began)
	}
	s.began = time.Time{}
}
