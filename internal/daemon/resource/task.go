package resource

import (
	"cmp"
	"time"
)

const (
	// firstPause and maxPause are the shortest and longest delay before a failed attempt is retried.
	firstPause = time.Second
	maxPause   = time.Minute
	// checkInterval is the default time between two Checks. For a resource that another node can take away, it doubles
	// after each loss, up to maxCheckInterval. Otherwise two nodes that can't hear each other would keep taking a cloud
	// address from each other. The count of losses is reset after lossMemory without one.
	checkInterval    = time.Minute
	maxCheckInterval = time.Hour
	lossMemory       = 2 * maxCheckInterval
	// maxDoublings is enough to get from checkInterval to maxCheckInterval, and prevents an overflow.
	maxDoublings = 6
	// probationInterval is the time between two Checks while a resource is newly acquired; see Spec.Probation.
	probationInterval = time.Second
	// recheckAfter is the delay before the second Check that task.Doubt asks for. One isn't enough, because another
	// node's request may still have been in flight, and a cloud's answers lag behind.
	recheckAfter = 10 * time.Second
)

// Goal is the state that a resource should be in on this node, given the node's VRRP role.
type Goal uint8

// The states that a resource can be asked to be in.
const (
	Unknown Goal = iota // the role isn't known yet
	Away                // this node must not have the resource
	Here                // this node must have the resource
	Kept                // leave the resource as it is, for example while the successor takes it
)

// Action is what a Job asks its Driver to do with a resource.
type Action uint8

// The things that a Driver can be asked to do.
const (
	None  Action = iota
	Apply        // acquire or release the resource, as the Goal requires
	Check        // find out whether the resource is still in the state that the Goal requires
)

// task decides when to acquire, release, check and retry one resource, such as a [[vrrp]] block's cloud addresses. It
// isn't safe for concurrent use.
type task struct {
	Checks   bool          // the driver supports the Check action
	Removes  bool          // reaching the goal Away takes an action, such as stopping a unit
	Interval time.Duration // the time between two Checks; zero means a minute
	// Probation is how long the resource must stay after an Apply. If it's lost sooner, the Apply counts as failed.
	Probation time.Duration

	// Since is when the current goal was reached, or zero if it hasn't been.
	Since time.Time
	// Err is why the last action failed, or nil.
	Err error
	// Due is when the next action should start, or zero if none is scheduled.
	Due time.Time
	// Running is the action in progress, or None.
	Running Action

	goal         Goal
	outdated     bool          // Running was started for a different goal, so its result is ignored
	pause        time.Duration // the delay before retrying a failure; it doubles each time
	losses       int           // how often a Check has found that another node took the resource
	lostAt       time.Time     // the time of the last such loss
	doubted      bool          // Doubt was called, so a second Check must follow after recheckAfter
	checked      bool          // a Check has passed since the last Apply
	probationErr error         // why the resource was last lost within Probation; nil once it lasts that long
}

// Goal returns the state that the resource should be in, as last passed to Set.
func (t *task) Goal() Goal { return t.goal }

// mayHave reports whether the goal allows this node to have the resource.
func (t *task) mayHave() bool { return t.goal == Here || t.goal == Kept }

// Reached reports whether this node has the resource, as far as the last action showed. It's always false if the goal
// is Away, even after the resource has been released.
func (t *task) Reached() bool { return t.mayHave() && !t.Since.IsZero() }

// Set changes the goal and schedules whatever action it needs. It returns true if an action for the old goal is still
// running, which the caller should then cancel.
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

// Resume restores the state of a resource that the previous director process acquired at the time since, so that it
// isn't acquired again. If the driver supports Check, one is due immediately.
func (t *task) Resume(since, now time.Time) {
	t.goal = Here
	t.Since = since
	t.pause = firstPause
	if t.Checks {
		t.Due = now
	}
}

// Doubt is for when another node may have taken a resource that this node should have. It schedules a Check immediately
// and another a little later. If the driver doesn't support Check, it schedules an Apply instead.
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

// Retake schedules acquiring the resource again, because another node has probably taken it. Unlike Doubt, it doesn't
// check first, since the cloud may still claim that the address is here.
func (t *task) Retake(now time.Time) {
	t.Doubt(now)
	if t.goal == Here {
		t.Since = time.Time{}
	}
}

// OnProbation reports whether this node acquired the resource less than Probation ago, so that losing it would still
// count as a failed attempt.
func (t *task) OnProbation(now time.Time) bool { return t.Reached() && now.Sub(t.Since) < t.Probation }

// Failing reports whether this node should have the resource but can't get it or can't keep it.
func (t *task) Failing() bool {
	if t.goal != Here || t.Err == nil {
		return false
	}
	return !t.Reached() || t.probationErr != nil
}

// Settled reports whether this node has the resource and, if it has a Probation period, at least one Check has
// confirmed that.
func (t *task) Settled() bool {
	awaitsCheck := t.Probation != 0 && !t.checked
	return t.Reached() && !awaitsCheck
}

// Next returns the action that's due and marks it as running, or returns None. The caller must call Done when the
// action ends.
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

// Done records the result of the running action and schedules the next one. err must be a Lost error if a Check found
// that the resource is no longer in the state that the goal requires.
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

// lose handles a Check that found the resource in the wrong state, by scheduling another Apply. The Apply is immediate
// unless the resource was lost during its Probation period, which counts as a failed attempt.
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

// backOff schedules a retry after a failure, and doubles the delay for the next one, up to maxPause.
func (t *task) backOff(now time.Time) {
	t.Due = now.Add(t.pause)
	t.pause = min(2*t.pause, maxPause)
}

// schedule sets the time of the next Check, if any, after an action that left the resource in the right state.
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
