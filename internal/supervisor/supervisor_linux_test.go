package supervisor

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestKilledProcessIsFollowedByAnotherOnTheSameLinks(t *testing.T) {
	for _, victim := range []Role{Speaker, Director, Checker} {
		t.Run(string(victim), func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.startAndAwait()
			before := s.startedPIDs(victim)
			kill(t, before[0])
			next := s.awaitSuccessor(victim, before...)
			for _, peer := range peers[victim] {
				if peer != Supervisor {
					s.awaitExchange(peer, victim)
				}
			}
			c := s.awaitChild("the director to be told of the successor", victim, hasPID(next))
			if c.Restarts != 1 || c.LastExit != "signal: killed" {
				t.Errorf("the director got %+v, want one restart after a kill", c)
			}
			if c.Down <= 0 || c.Since.IsZero() {
				t.Errorf("the director got %+v, want how long the role was down, and since when it runs", c)
			}
			for _, role := range []Role{Speaker, Director, Checker} {
				n := len(s.startedPIDs(role))
				if role != victim && n != 1 {
					t.Errorf("the %s was started %d times, want once", role, n)
				}
			}
			lost := s.matching(func(e event) bool { return e.What == "link ended" })
			if len(lost) > 0 {
				t.Errorf("the death of the %s was a hang-up for others: %v", victim, lost)
			}
		})
	}
}

func TestSuccessorKnowsHowLongItsRoleWasDown(t *testing.T) {
	s := newStage(t)
	speaker, _, _ := s.startAndAwait()
	if h := s.awaitHello(speaker); h.Down != 0 {
		t.Errorf("the first speaker reports that its role was down for %v", h.Down)
	}
	kill(t, speaker)
	successor := s.awaitSuccessor(Speaker, speaker)
	h := s.awaitHello(successor)
	if h.Down <= 0 || h.Down > patience {
		t.Errorf("the successor reports that its role was down for %v, want the time since the kill", h.Down)
	}
}

func TestDirectorGetsTheStateOfAllProcesses(t *testing.T) {
	s := newStage(t)
	began := time.Now()
	speaker, director, checker := s.startAndAwait()
	e := s.awaitEvent("the director to be told", func(e event) bool {
		allRunning := !strings.Contains(string(e.Body), `"pid":0`)
		return e.Kind == KindChildren && allRunning
	})
	told := childrenOf(t, e)
	earliest := began.Add(-patience)
	implausible := told.Since.Before(earliest) || told.Since.After(time.Now())
	if told.Supervisor != os.Getpid() || implausible {
		t.Errorf("the supervisor is reported as process %d since %v, want %d since %v",
			told.Supervisor, told.Since, os.Getpid(), began)
	}
	var pids []int
	for _, c := range told.Children {
		pids = append(pids, c.PID)
		// Ctrl-C in a terminal must reach only the supervisor.
		group, err := syscall.Getpgid(c.PID)
		if err != nil || group != c.PID {
			t.Errorf("the %s is in process group %d (%v), want one of its own", c.Role, group, err)
		}
		if c.Restarts != 0 || c.LastExit != "" {
			t.Errorf("a child that has just started is reported to have died before: %+v", c)
		}
		if c.Since.Before(began) || c.Scheduling == "" {
			t.Errorf("got a report about a child that has just started: %+v", c)
		}
	}
	if want := []int{speaker, director, checker}; !slices.Equal(pids, want) {
		t.Errorf("got the processes %v, want %v", pids, want)
	}
}

func TestDirectorStartsFirst(t *testing.T) {
	s := newStage(t)
	s.startAndAwait()
	s.requestStop()
	if err := s.awaitEnd(); err != nil {
		t.Fatal(err)
	}
	if want := []Role{Director, Speaker, Checker}; !slices.Equal(s.commanded, want) {
		t.Errorf("started in the order %v, want %v", s.commanded, want)
	}
}

func TestReloadReachesOnlyTheDirector(t *testing.T) {
	s := newStage(t)
	_, director, _ := s.startAndAwait()
	s.reload <- syscall.SIGHUP
	s.awaitEvent("the signal", func(e event) bool {
		return e.What == "hup" && e.PID == director
	})
	s.requestStop()
	if err := s.awaitEnd(); err != nil {
		t.Error(err)
	}
	all := s.matching(func(e event) bool { return e.What == "hup" })
	if len(all) != 1 {
		t.Errorf("the signal reached %v, want only the director", all)
	}
}

func TestReloadWaitsForADirectorThatListens(t *testing.T) {
	s := newStage(t)
	starts := 0
	s.commands[Director] = func() (*exec.Cmd, bool) {
		starts++
		first := starts == 1
		return exec.Command("sleep", "0.1"), first // the first director never listens
	}
	s.start()
	s.reload <- syscall.SIGHUP
	s.awaitEvent("the signal", func(e event) bool { return e.What == "hup" })
}

func TestEveryHelloOfTheDirectorIsAnswered(t *testing.T) {
	s := newStage(t)
	s.startAndAwait()
	countReports := func() int { return len(s.matching(isChildren)) }
	for range 8 { // more messages than the starts cause
		before := countReports()
		s.reload <- syscall.SIGHUP // makes the actor send hello again
		s.awaitEvent("an answer", func(e event) bool {
			return isChildren(e) && countReports() > before
		})
	}
}

// looping returns a command that exits at once with status 1.
func looping() (*exec.Cmd, bool) { return exec.Command("false"), true }

// missing returns a command that cannot be started.
func missing() (*exec.Cmd, bool) { return exec.Command("/nonexistent/haldir"), true }

func TestCrashLoopEndsTheNode(t *testing.T) {
	for _, victim := range []Role{Speaker, Director} {
		t.Run(string(victim), func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.commands[victim] = looping
			s.start()
			err := s.awaitEnd()
			if !errors.Is(err, ErrCrashLoop) {
				t.Errorf("the supervisor ended with %v, want %v", err, ErrCrashLoop)
			}
			for _, part := range []string{string(victim), "exit status 1"} {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("the supervisor ended with %q, which lacks %q", err, part)
				}
			}
			s.wantCleanup(true)
			s.wantNoProcesses("the supervisor ended")
		})
	}
}

// refusing returns a command that exits like a director that refuses to start.
func refusing() (*exec.Cmd, bool) {
	return exec.Command("sh", "-c", fmt.Sprint("exit ", Refused)), true
}

func TestRefusedStartIsNotACrashLoop(t *testing.T) {
	s := newStage(t)
	s.commands[Director] = refusing
	failOnWarning := onWarning(func(message string) {
		if message != "real-time scheduling refused" { // as it is without root
			t.Errorf("it warns: %s", message)
		}
	})
	s.supervisor.Log = slog.New(failOnWarning)
	s.start()
	if err := s.awaitEnd(); !errors.Is(err, ErrRefused) {
		t.Errorf("the supervisor ended with %v, want %v", err, ErrRefused)
	}
	s.wantCleanup(false)
	s.wantNoProcesses("the supervisor ended")
	if n := len(s.commanded); n != 3 {
		t.Errorf("%d processes were started, want each once", n)
	}
}

func TestDirectorThatRefusesLaterHasDied(t *testing.T) {
	s := newStage(t)
	starts := 0
	s.commands[Director] = func() (*exec.Cmd, bool) {
		starts++
		if starts == 1 {
			return nil, false
		}
		return refusing()
	}
	_, director, _ := s.startAndAwait()
	kill(t, director)
	if err := s.awaitEnd(); !errors.Is(err, ErrCrashLoop) {
		t.Errorf("the supervisor ended with %v, want %v", err, ErrCrashLoop)
	}
	s.wantCleanup(true)
}

func TestCrashLoopOfCheckerKeepsNodeRunning(t *testing.T) {
	s := newStage(t)
	s.commands[Checker] = looping
	s.start()
	s.awaitSuccessor(Speaker)
	s.awaitSuccessor(Director)
	s.awaitChild("more deaths than make a crash loop", Checker, func(c Child) bool {
		return c.Restarts > crashLoop
	})
	s.awaitChild("a checker that waits", Checker, func(c Child) bool {
		return c.PID == 0 && c.LastExit == "exit status 1"
	})
	s.requestStop()
	if err := s.awaitEnd(); err != nil {
		t.Errorf("the supervisor ended with %v, want a planned stop", err)
	}
	s.wantCleanup(false)
}

func TestStartThatFailsOnceIsMadeAgain(t *testing.T) {
	for _, victim := range []Role{Speaker, Director, Checker} {
		t.Run(string(victim), func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			var asked atomic.Int32
			const failing = 4 // some at once, some after a delay
			s.commands[victim] = func() (*exec.Cmd, bool) {
				restart := asked.Add(1) - 1 // 0 for the first start
				if restart >= 1 && restart <= failing {
					return missing()
				}
				return nil, false
			}
			s.startAndAwait()
			before := s.startedPIDs(victim)
			kill(t, before[0])
			next := s.awaitSuccessor(victim, before...)
			s.awaitChild("the successor", victim, func(c Child) bool {
				return c.PID == next && c.Restarts == 1
			})
			s.awaitChild("why there was none", victim, func(c Child) bool {
				notStarted := strings.Contains(c.LastExit, "starting the "+string(victim))
				return c.PID == 0 && notStarted && strings.Contains(c.LastExit, "no such file")
			})
			const want = failing + 2 // the first and the last start succeed
			if n := asked.Load(); n != want {
				t.Errorf("%d starts were tried, want %d", n, want)
			}
		})
	}
}

func TestRepeatedStartFailuresEndNode(t *testing.T) {
	s := newStage(t)
	var started atomic.Bool
	s.commands[Director] = func() (*exec.Cmd, bool) {
		if first := started.CompareAndSwap(false, true); first {
			return nil, false
		}
		return missing()
	}
	_, director, _ := s.startAndAwait()
	kill(t, director)
	if err := s.awaitEnd(); !errors.Is(err, ErrCrashLoop) {
		t.Errorf("the supervisor ended with %v, want %v", err, ErrCrashLoop)
	}
	s.wantCleanup(true)
}

func TestFirstStartThatFailsEndsTheNodeAtOnce(t *testing.T) {
	s := newStage(t)
	s.commands[Director] = missing
	s.start()
	err := s.awaitEnd()
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "starting the director") {
		t.Errorf("the supervisor ended with %v, want what kept the director from starting", err)
	}
	s.wantNoProcesses("the supervisor ended")
}

func TestSupervisorCallsAlive(t *testing.T) {
	testenv.Long(t) // it waits for the maximum time that a director may take to stop
	s := newStage(t)
	alive := make(chan struct{}, 1)
	s.supervisor.AliveEvery = time.Millisecond
	s.supervisor.Alive = func() {
		select {
		case alive <- struct{}{}:
		default: // never block the supervisor
		}
	}
	s.onTerm[Director] = "hang"
	s.startAndAwait()
	<-alive
	s.requestStop()
	s.awaitEvent("the director to be asked to end", func(e event) bool {
		return e.Role == Director && e.What == "term"
	})
	<-alive // this one may have been sent before SIGTERM
	<-alive // so this one was sent while the supervisor stops
	_ = s.awaitEnd()
}
