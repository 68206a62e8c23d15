package supervisor

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// actVariable makes the test binary act as a process of a node.
const actVariable = "HALDIR_TEST_ACT"

// onTermVariable selects how an actor reacts to SIGTERM: it ignores it ("hang"), exits with an error ("fail"), exits
// after an answer of the speaker ("ask"), or exits at once (default).
const onTermVariable = "HALDIR_TEST_ON_TERM"

// nextVariable is set for the actors of the new program.
const nextVariable = "HALDIR_TEST_NEXT"

// stopVariable makes a supervisor send itself SIGTERM just before it becomes the new program.
const stopVariable = "HALDIR_TEST_STOP"

// runDirVariable has the run directory of a supervisor that runs as a separate process.
const runDirVariable = "HALDIR_TEST_RUN_DIR"

func TestMain(m *testing.M) {
	switch role := Role(os.Getenv(actVariable)); role {
	case "":
		goleak.VerifyTestMain(testenv.WatchRaces(m))
	case Supervisor:
		os.Exit(actSupervisor())
	default:
		os.Exit(act(role))
	}
}

// event is a report of an actor, a line of JSON on its standard output.
type event struct {
	Role Role            `json:"role"`
	PID  int             `json:"pid"`
	What string          `json:"what"` // start, term, hup, orphaned, message, link ended
	Peer Role            `json:"peer,omitempty"`
	Kind string          `json:"kind,omitempty"`
	Body json.RawMessage `json:"body,omitempty"`
}

func (e event) String() string { return fmt.Sprintf("%s %s %s %s", e.Role, e.What, e.Peer, e.Kind) }

// act runs an actor: it sends hello, answers messages, and reports events.
func act(role Role) int {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1)
	report := func(e event) {
		e.Role = role
		e.PID = os.Getpid()
		line, _ := json.Marshal(e)
		_, _ = os.Stdout.Write(append(line, '\n'))
	}
	in, err := Inherit(role, discardLog())
	if err != nil {
		report(event{What: err.Error()})
		return 3
	}
	report(event{What: "start", Kind: os.Getenv(nextVariable)})

	type arrival struct {
		peer Role
		m    Message
		ok   bool
	}
	arrivals := make(chan arrival)
	ready := Ready{Director: os.Getpid()}
	sendReady := func(speaker int) {
		ready.Speaker = speaker
		_ = in.Links[Supervisor].Send(KindReady, "", ready)
	}
	for peer, link := range in.Links {
		_ = link.Send(KindHello, "", NewHello())
		go func() {
			for m := range link.Receive() {
				arrivals <- arrival{peer: peer, m: m, ok: true}
			}
			arrivals <- arrival{peer: peer}
		}()
	}
	in.Pulse.Beat(role, 250*time.Millisecond)
	beat := time.NewTicker(50 * time.Millisecond)
	defer beat.Stop()
	for {
		select {
		case <-beat.C:
			in.Pulse.Beat(role, 250*time.Millisecond)
		case <-in.Orphaned:
			report(event{What: "orphaned"})
			return 0
		case s := <-signals:
			if s == syscall.SIGUSR1 {
				_ = in.Links[Supervisor].Send(KindUpgrade, "", nil)
				continue
			}
			if s == syscall.SIGHUP {
				report(event{What: "hup"})
				if supervisor := in.Links[Supervisor]; supervisor != nil {
					_ = supervisor.Send(KindHello, "", NewHello())
				}
				continue
			}
			report(event{What: "term"})
			switch os.Getenv(onTermVariable) {
			case "hang": // keep running
			case "fail":
				return 1
			case "ask":
				_ = in.Links[Speaker].Send("question", "", nil)
			default:
				return 0
			}
		case a := <-arrivals:
			if !a.ok {
				report(event{What: "link ended", Peer: a.peer})
				continue
			}
			report(event{What: "message", Peer: a.peer, Kind: a.m.Kind, Body: a.m.Body})
			speakerToDirector := role == Director && a.peer == Speaker
			switch a.m.Kind {
			case KindHello:
				_ = in.Links[a.peer].Send("known", "", os.Getpid())
				var from Hello
				err := a.m.Decode(&from)
				if err == nil && speakerToDirector {
					sendReady(from.PID)
				}
			case "known":
				var pid int
				err := a.m.Decode(&pid)
				if err == nil && speakerToDirector {
					sendReady(pid)
				}
			case "question":
				_ = in.Links[a.peer].Send("answer", "", nil)
			case "answer":
				return 0
			}
		}
	}
}

// actSupervisor runs a supervisor of actors.
func actSupervisor() int {
	signals := Listen()
	s := newSupervisor(Config{
		RunDir:  os.Getenv(runDirVariable),
		Command: func(role Role, _ bool) *exec.Cmd { return actor(role, os.Stdout, "") },
		Become: func(variable string) error {
			if os.Getenv(stopVariable) != "" {
				_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
				for len(signals.Stop) == 0 {
					runtime.Gosched() // wait for the signal
				}
			}
			return signals.Exec("/proc/self/exe", os.Args, append(os.Environ(), variable))
		},
		Stop:   signals.Stop,
		Reload: signals.Reload,
		Log:    discardLog(),
	})
	s.trialPeriod = 10 * time.Millisecond
	s.speakerTimeout = patience
	if err := s.run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// actor returns the command for an actor that reports to out.
func actor(role Role, out *os.File, onTerm string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(),
		actVariable+"="+string(role),
		onTermVariable+"="+onTerm,
	)
	cmd.Stdout = out
	cmd.Stderr = os.Stderr
	return cmd
}
