package resource

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

var noon = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

const errGone = Lost("gone")

func succeed(Action) error { return nil }

// play runs a task until a time. Each action ends at once with the result of end. It returns when each action began.
func play(task *task, from, until time.Duration, end func(Action) error) (applied, checked []time.Duration) {
	for at := from; at <= until; at += 100 * time.Millisecond {
		now := noon.Add(at)
		for action := task.Next(now); action != None; action = task.Next(now) {
			if action == Apply {
				applied = append(applied, at)
			} else {
				checked = append(checked, at)
			}
			result := end(action)
			task.Done(result, now)
		}
	}
	return applied, checked
}

func wantTimes(t *testing.T, what string, got []time.Duration, seconds ...float64) {
	t.Helper()
	var all []time.Duration
	for _, s := range seconds {
		at := time.Duration(s * float64(time.Second))
		all = append(all, at)
	}
	if !slices.Equal(got, all) {
		t.Errorf("%s: %v, want %v", what, got, all)
	}
}

func TestFailedAttemptsAreRepeated(t *testing.T) {
	var task task
	task.Set(Here, noon)
	refuse := func(Action) error { return errors.New("429") }
	applied, _ := play(&task, 0, 4*time.Minute, refuse)
	wantTimes(t, "attempts", applied, 0, 1, 3, 7, 15, 31, 63, 123, 183)
	if task.Reached() || fmt.Sprint(task.Err) != "429" {
		t.Errorf("after the failures: %+v", task)
	}
	if next := noon.Add(243 * time.Second); !task.Due.Equal(next) {
		t.Errorf("the next attempt is at %v, want %v", task.Due, next)
	}
	applied, checked := play(&task, 4*time.Minute, time.Hour, succeed)
	wantTimes(t, "after a success", applied, 243)
	if !task.Reached() || task.Err != nil || len(checked) > 0 {
		t.Errorf("after a success: %+v, checks %v", task, checked)
	}
}

func TestBackupDoesNotAct(t *testing.T) {
	var task task
	task.Set(Away, noon)
	task.Doubt(noon)
	action := task.Next(noon.Add(time.Hour))
	if action != None || task.Reached() {
		t.Errorf("action %v on a backup, reached %v", action, task.Reached())
	}
	task.Removes = true
	task.Set(Here, noon)
	task.Set(Away, noon)
	if action := task.Next(noon); action != Apply {
		t.Errorf("action %v, want that it is removed", action)
	}
}

func TestLostThingReturns(t *testing.T) {
	task := task{Checks: true}
	task.Set(Here, noon)
	checks := 0
	applied, checked := play(&task, 0, 3*time.Minute, func(a Action) error {
		if a != Check {
			return nil
		}
		checks++
		if checks%2 == 0 { // every second check finds it gone
			return errGone
		}
		return nil
	})
	wantTimes(t, "checks", checked, 60, 120)
	wantTimes(t, "attempts", applied, 0, 120)
	nextCheck := noon.Add(4 * time.Minute)
	if !task.Due.Equal(nextCheck) {
		t.Errorf("after a loss the next check is at %v, want twice the time", task.Due)
	}
	task.Next(task.Due)
	task.Done(errors.New("no answer"), nextCheck)
	if !task.Reached() || fmt.Sprint(task.Err) != "no answer" {
		t.Errorf("a check without a result changed the state: %+v", task)
	}
}

func TestLossesSlowDownChecks(t *testing.T) {
	task := task{Checks: true}
	task.Set(Here, noon)
	_, checked := play(&task, 0, 10*time.Hour, func(a Action) error {
		if a == Check {
			return errGone
		}
		return nil
	})
	if n := len(checked); n < 12 || n > 18 {
		t.Errorf("%d checks in 10 hours of which each found a loss, want about one an hour", n)
	}
}

func TestAbandonedHandoverIsDoubted(t *testing.T) {
	for checks, want := range map[bool]Action{false: Apply, true: Check} {
		task := task{Checks: checks}
		task.Set(Here, noon)
		play(&task, 0, 0, succeed)
		task.Set(Kept, noon)
		applied, checked := play(&task, 0, time.Hour, nil)
		acted := len(applied) > 0 || len(checked) > 0
		if acted || !task.Reached() {
			t.Errorf("checks %v: it acts while its successor takes over", checks)
		}
		task.Set(Here, noon.Add(time.Hour))
		action := task.Next(noon.Add(time.Hour))
		if action != want {
			t.Errorf("checks %v: action %v after an abandoned handover, want %v", checks, action, want)
		}
	}
}

func TestOutdatedResultIsIgnored(t *testing.T) {
	var task task
	task.Set(Here, noon)
	task.Next(noon)
	if interrupt := task.Set(Away, noon); !interrupt {
		t.Error("the running action is not interrupted")
	}
	task.Set(Here, noon)
	if action := task.Next(noon); action != None {
		t.Errorf("action %v while the previous one still runs", action)
	}
	task.Done(errors.New("killed"), noon)
	if action := task.Next(noon); action != Apply || task.Err != nil {
		t.Errorf("action %v, problem %q, want a new attempt", action, task.Err)
	}
}

func TestNextProcessContinues(t *testing.T) {
	for checks, want := range map[bool]Action{false: None, true: Check} {
		task := task{Checks: checks}
		task.Resume(noon.Add(-time.Hour), noon)
		if !task.Reached() {
			t.Errorf("checks %v: %+v, want reached", checks, task)
		}
		if action := task.Next(noon); action != want {
			t.Errorf("checks %v: action %v, want %v", checks, action, want)
		}
	}
}
