package resource

import (
	"cmp"
	"time"
)

const (
	// The first and the longest pause between attempts.
	firstPause = time.Second
	maxPause   = time.Minute
	// checkInterval is how often Check is due. For a thing that another node can take, the time doubles at each loss,
	// up to maxCheckInterval. Otherwise two nodes that do not hear each other would take an address from each other all
	// the time. The count of losses is reset if none occurs for lossMemory.
	checkInterval    = time.Minute
	maxCheckInterval = time.Hour
	lossMemory       = 2 * maxCheckInterval
	// maxDoublings is enough to get from checkInterval to maxCheckInterval, and prevents an overflow.
	maxDoublings = 6
	// probationInterval is how often Check is due during a probation.
	probationInterval = time.Second
	// recheckAfter is how soon Check is repeated after a doubt. Another node may have had a request under way, and
	// the answers of a cloud lag behind.
	recheckAfter = 10 * time.Second
)

// Goal is what the role of the virtual router asks for.
type Goal uint8

// The goals.
const (
	Unknown Goal = iota // before the first role
	Away                // this node must not have the thing
	Here                // this node must have it
	Kept                // this node changes nothing, because its successor takes the thing
)

// Action is something to do now.
type Action uint8

// The actions.
const (
	None  Action = iota
	Apply        // reach the goal
	Check        // find out whether the goal is still reached
)

// task schedules the actions for one thing, such as the addresses of one block. It is not safe for concurrent use.
type task struct {
	Checks   bool          // the action Check is available
	Removes  bool          // the goal Away needs an action, such as stopping a unit
	Interval time.Duration // between two Checks; zero means a minute
	// Probation is how long the thing must stay after Apply. If it is lost earlier, Apply counts as failed.
	Probation time.Duration

	// Since is when the goal was reached; zero if it is not reached.
	Since time.Time
	// Err is why the last action failed, or nil.
	Err error
	// Due is when to act next; zero if never.
	Due time.Time
	// Running is the action that was started and has not ended.
	Running Action

	goal         Goal
	outdated     bool          // Running was started for a different goal, so its result is ignored
	pause        time.Duration // before the next attempt after a failure; it doubles each time
	losses       int           // how often a Check has found that another node has taken the thing
	lostAt       time.Time     // the time of the last such loss
	doubted      bool          // one more Check has to follow soon
	checked      bool          // a Check has passed since the last Apply
	probationErr error         // why the last probation failed; nil once one is passed
}

// Goal returns the latest goal.
func (t *task) Goal() Goal { return t.goal }

// mayHave reports whether the goal allows this node to have the thing.
func (t *task) mayHave() bool { return t.goal == Here || t.goal == Kept }

// Reached reports whether this node has the thing, according to the last action.
func (t *task) Reached() bool { return t.mayHave() && !t.Since.IsZero() }

// Set changes the goal. It reports whether to interrupt the running action.
func (t *task) Set(goal Goal, now time.Time) (interrupt bool) {
	before := t.goal
	if goal == before {
		return false
	}
	t.goal = goal
	t.pause = firstPause
	t.Due = now
	if goal != Kept {
		t.Err = nil
		t.probationErr = nil
		t.doubted = false
	}
	switch {
	case goal == Kept && before == Here:
		t.Due = time.Time{}
	case goal == Here && before == Kept:
		t.Doubt(now) // the successor may have taken it
	default:
		t.Since = time.Time{}
		t.losses = 0
		if goal == Away && !t.Removes {
			t.Since = now
			t.Due = time.Time{}
		}
	}
	t.outdated = t.Running != None
	return t.outdated
}

// Resume continues the task of a previous process that had reached the goal Here.
func (t *task) Resume(since, now time.Time) {
	t.goal = Here
	t.Since = since
	t.pause = firstPause
	if t.Checks {
		t.Due = now
	}
}

// Doubt makes the task find out at once whether its goal is still reached, and again a little later. If the task has
// no Check, it runs Apply again.
func (t *task) Doubt(now time.Time) {
	if t.goal != Here {
		return
	}
	t.Due = now
	t.doubted = t.Checks
	if !t.Checks {
		t.Since = time.Time{}
	}
}

// Retake makes the task acquire its resource again, because another node has probably taken it. Unlike Doubt, it does
// not check first: a cloud may still answer that the address is here.
func (t *task) Retake(now time.Time) {
	t.Doubt(now)
	if t.goal == Here {
		t.Since = time.Time{}
	}
}

// OnProbation reports whether the thing was applied so recently that it may still turn out not to stay.
func (t *task) OnProbation(now time.Time) bool { return t.Reached() && now.Sub(t.Since) < t.Probation }

// Failing reports whether this node should have the thing, and cannot get it or keep it.
func (t *task) Failing() bool {
	if t.goal != Here || t.Err == nil {
		return false
	}
	return !t.Reached() || t.probationErr != nil
}

// Settled reports whether this node has the thing, and a first Check of its probation has passed.
func (t *task) Settled() bool {
	awaitsCheck := t.Probation != 0 && !t.checked
	return t.Reached() && !awaitsCheck
}

// Next returns the action to start now. The caller reports its end to Done.
func (t *task) Next(now time.Time) Action {
	due := !t.Due.IsZero() && !now.Before(t.Due)
	switch {
	case t.Running != None || !due:
		return None
	case t.Since.IsZero():
		t.Running = Apply
	default:
		t.Running = Check
	}
	return t.Running
}

// Done records the end of an action. A Check that finds that the goal is no longer reached ends with a Lost error.
func (t *task) Done(err error, now time.Time) {
	ran := t.Running
	t.Running = None
	switch {
	case t.outdated:
		t.outdated = false
	case isLost(err):
		t.lose(err, now)
	case ran == Apply && err != nil:
		t.Err = err
		t.backOff(now)
	case ran == Apply:
		t.Err = t.probationErr
		t.Since = now
		t.checked = false
		t.schedule(now)
	default: // a Check has passed, or its result is unknown
		if err == nil {
			t.checked = true
			if !t.OnProbation(now) {
				t.probationErr = nil
			}
		}
		t.Err = cmp.Or(err, t.probationErr)
		t.schedule(now)
	}
}

// lose records that a Check has not found the goal reached.
func (t *task) lose(err error, now time.Time) {
	failedProbation := t.OnProbation(now) || t.probationErr != nil
	t.Since = time.Time{}
	t.Due = now
	t.Err = nil
	switch {
	case failedProbation:
		t.Err = err
		t.probationErr = err
		t.backOff(now)
	case t.Removes:
		if t.goal != Away {
			t.Err = err
		}
	default:
		if now.Sub(t.lostAt) > lossMemory {
			t.losses = 0
		}
		t.losses++
		t.lostAt = now
	}
}

func (t *task) backOff(now time.Time) {
	t.Due = now.Add(t.pause)
	t.pause = min(2*t.pause, maxPause)
}

// schedule sets the time of the next action while the goal is reached.
func (t *task) schedule(now time.Time) {
	interval := cmp.Or(t.Interval, checkInterval)
	switch {
	case t.OnProbation(now):
		t.Due = now.Add(probationInterval)
	case t.doubted:
		t.Due = now.Add(min(recheckAfter, interval))
		t.doubted = false
	case t.Checks:
		doublings := min(t.losses, maxDoublings)
		slowedInterval := min(interval<<doublings, maxCheckInterval)
		t.Due = now.Add(slowedInterval)
		t.pause = firstPause
	default:
		t.Due = time.Time{}
		t.pause = firstPause
	}
}
