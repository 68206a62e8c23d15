package supervisor

import (
	"context"
	"errors"
	"log/slog"
	"os/exec"
	"slices"
	"testing"
	"time"
)

// terms returns the roles that got SIGTERM, in order.
func (a *audience) terms() []Role {
	var roles []Role
	isTerm := func(e event) bool { return e.What == "term" }
	for _, e := range a.matching(isTerm) {
		roles = append(roles, e.Role)
	}
	return roles
}

func TestPlannedStopLetsTheDirectorHandOverFirst(t *testing.T) {
	s := newStage(t)
	s.onTerm[Director] = "ask" // exits after an answer of the speaker
	s.startAndAwait()
	s.requestStop()
	if err := s.awaitEnd(); err != nil {
		t.Errorf("the supervisor ended with %v", err)
	}
	terms := s.terms()
	if len(terms) != 3 || terms[0] != Director {
		t.Errorf("asked to end were %v, want the director first, then the two others", terms)
	}
	answered := s.matching(func(e event) bool {
		return e.Role == Director && e.Kind == "answer"
	})
	if len(answered) != 1 {
		t.Error("the speaker was not there for the director's stop")
	}
	s.wantCleanup(false)
	s.wantNoProcesses("the supervisor ended")
}

func TestCleanupFollowsFailedStopOfDirector(t *testing.T) {
	refused := errors.New("the kernel refuses")
	tests := []struct {
		name, onTerm string
		stop         time.Duration
		killed       Role // after the director has got SIGTERM
		refuse       error
	}{
		{name: "it ends with an error", onTerm: "fail", stop: patience},
		{name: "it is killed", onTerm: "hang", stop: patience, killed: Director},
		{name: "it hangs", onTerm: "hang", stop: 10 * time.Millisecond},
		{name: "the speaker dies, who could hand over", onTerm: "hang", stop: 10 * patience, killed: Speaker},
		{name: "the cleanup fails", onTerm: "fail", stop: patience, refuse: refused},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.onTerm[Director] = test.onTerm
			s.supervisor.directorStopTimeout = test.stop
			s.refuse = test.refuse
			s.startAndAwait()
			s.requestStop()
			if test.killed != "" {
				s.awaitEvent("the director to be asked", func(e event) bool {
					return e.Role == Director && e.What == "term"
				})
				kill(t, s.firstPID(test.killed))
			}
			if err := s.awaitEnd(); !errors.Is(err, test.refuse) {
				t.Errorf("the supervisor ended with %v, want %v", err, test.refuse)
			}
			s.wantCleanup(true)
			for _, role := range []Role{Speaker, Director, Checker} {
				if n := len(s.startedPIDs(role)); n != 1 {
					t.Errorf("the %s was started %d times during a stop", role, n-1)
				}
			}
		})
	}
}

func TestHungProcessesAreKilledInAStop(t *testing.T) {
	s := newStage(t)
	s.onTerm[Speaker] = "hang"
	s.onTerm[Checker] = "hang"
	s.supervisor.othersStopTimeout = 10 * time.Millisecond
	s.startAndAwait()
	s.requestStop()
	if err := s.awaitEnd(); err != nil {
		t.Errorf("the supervisor ended with %v", err)
	}
	s.wantCleanup(false) // because the director exited normally
	s.wantNoProcesses("the supervisor ended")
}

func TestStopWhileAProcessWaitsForItsRestart(t *testing.T) {
	tests := []struct {
		victim  Role
		cleanup bool
	}{
		{Checker, false},
		{Director, true},
		{Speaker, true},
	}
	for _, test := range tests {
		t.Run(string(test.victim), func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			var starts, startsBeforeStop int
			s.commands[test.victim] = func() (*exec.Cmd, bool) {
				starts++
				if starts == 1 {
					return nil, false
				}
				return looping()
			}
			stopDuringDelay := onWarning(func(message string) {
				if message == "process keeps dying" {
					startsBeforeStop = starts
					s.requestStop() // before the delay has passed
				}
			})
			s.supervisor.Log = slog.New(stopDuringDelay)
			s.startAndAwait()
			kill(t, s.firstPID(test.victim))
			if err := s.awaitEnd(); err != nil {
				t.Errorf("the supervisor ended with %v, want a planned stop", err)
			}
			s.wantCleanup(test.cleanup)
			s.wantNoProcesses("the supervisor ended")
			if terms := s.terms(); slices.Contains(terms, test.victim) {
				t.Errorf("asked to end were %v, of which the %s was not running", terms, test.victim)
			}
			if starts != startsBeforeStop || startsBeforeStop < freeRestarts {
				t.Errorf("%d starts, of which %d before the stop", starts, startsBeforeStop)
			}
		})
	}
}

// onWarning is a log handler that calls a function for each warning.
type onWarning func(message string)

func (f onWarning) Enabled(context.Context, slog.Level) bool { return true }
func (f onWarning) WithAttrs([]slog.Attr) slog.Handler       { return f }
func (f onWarning) WithGroup(string) slog.Handler            { return f }
func (f onWarning) Handle(_ context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn {
		f(r.Message)
	}
	return nil
}

func TestStopBoundHasRoomForTheLongestHandOver(t *testing.T) {
	const longestInterval = 40950 * time.Millisecond
	handover := 3*longestInterval + time.Second
	if directorStopTimeout < handover+10*time.Second {
		t.Errorf("the director has %v to stop, but a handover may take %v and the rest another 10s",
			directorStopTimeout, handover)
	}
}
