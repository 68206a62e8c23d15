package resource

import (
	"cmp"
	"time"
)

const (
	// The first and the longest pause between attempts.
	firstPause = time.Second
	lastPause  = time.Minute
	// checkInterval is how often Check is due. The time doubles each time that a Check finds the goal lost, up to
	// rareCheck. Otherwise two nodes that do not hear each other would take an address from each other all the time.
	// The count of losses is reset if none occurs for the duration calm.
	checkInterval = time.Minute
	rareCheck     = time.Hour
	calm          = 2 * rareCheck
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

	// Since is when the goal was reached; zero if it is not reached.
	Since time.Time
	// Err is why the last action failed, or nil.
	Err error
	// Due is when to act next; zero if never.
	Due time.Time
	// Running is the action that was started and has not ended.
	Running Action

	goal     Goal
	outdated bool // Running was for a different goal
	pause    time.Duration
	losses   int
	lostAt   time.Time
}

// Goal returns the latest goal.
func (t *task) Goal() Goal { return t.goal }

// Reached reports whether this node has the thing, according to the last action.
func (t *task) Reached() bool { return t.goal >= Here && !t.Since.IsZero() }

// Set changes the goal. It reports whether to interrupt the running action.
func (t *task) Set(goal Goal, now time.Time) (interrupt bool) {
	before := t.goal
	if goal == before {
		return false
	}
	t.goal, t.pause, t.Due = goal, firstPause, now
	if goal != Kept {
		t.Err = nil
	}
	switch {
	case goal == Kept && before == Here:
		t.Due = time.Time{}
	case goal == Here && before == Kept:
		t.Doubt(now) // the successor may have taken it
	default:
		t.Since, t.losses = time.Time{}, 0
		if goal == Away && !t.Removes {
			t.Since, t.Due = now, time.Time{}
		}
	}
	t.outdated = t.Running != None
	return t.outdated
}

// Resume continues the task of a previous process that had reached the goal Here.
func (t *task) Resume(since, now time.Time) {
	t.goal, t.Since, t.pause = Here, since, firstPause
	if t.Checks {
		t.Due = now
	}
}

// Doubt makes the task find out at once whether its goal is still reached. If the task has no Check, it runs Apply again.
func (t *task) Doubt(now time.Time) {
	if t.goal != Here {
		return
	}
	if t.Due = now; !t.Checks {
		t.Since = time.Time{}
	}
}

// Next returns the action to start now. The caller reports its end to Done.
func (t *task) Next(now time.Time) Action {
	switch {
	case t.Running != None || t.Due.IsZero() || now.Before(t.Due):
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
	if t.outdated {
		t.outdated = false
		return
	}
	t.Err = err
	switch {
	case isLost(err):
		t.Err = nil
		if now.Sub(t.lostAt) > calm {
			t.losses = 0
		}
		t.losses++
		t.Since, t.lostAt, t.Due = time.Time{}, now, now
	case ran == Apply && err != nil:
		t.Due = now.Add(t.pause)
		t.pause = min(2*t.pause, lastPause)
	default:
		if ran == Apply {
			t.Since, t.pause = now, firstPause
		}
		t.Due = time.Time{}
		if t.Checks {
			t.Due = now.Add(min(cmp.Or(t.Interval, checkInterval)<<min(t.losses, 6), rareCheck))
		}
	}
}
