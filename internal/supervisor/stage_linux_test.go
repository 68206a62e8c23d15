package supervisor

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// audience collects the events of actors.
type audience struct {
	t    *testing.T
	out  *os.File // where actors write
	once sync.Once
	read chan struct{} // closed when no actor is left

	mu      sync.Mutex
	events  []event
	changed chan struct{} // closed and replaced with each event
}

func newAudience(t *testing.T) *audience {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	a := &audience{t: t, out: w, read: make(chan struct{}), changed: make(chan struct{})}
	go func() {
		defer close(a.read)
		defer r.Close()
		lines := bufio.NewScanner(r)
		for lines.Scan() {
			var e event
			if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
				t.Errorf("an actor wrote %q", lines.Bytes())
				continue
			}
			a.mu.Lock()
			a.events = append(a.events, e)
			close(a.changed)
			a.changed = make(chan struct{})
			a.mu.Unlock()
		}
	}()
	return a
}

// awaitNoActors waits until no actor is left.
func (a *audience) awaitNoActors() {
	a.once.Do(func() { _ = a.out.Close() })
	select {
	case <-a.read:
	case <-time.After(patience):
		a.t.Error("an actor is still there")
	}
}

// matching returns the events so far that match.
func (a *audience) matching(match func(event) bool) []event {
	a.mu.Lock()
	defer a.mu.Unlock()
	var found []event
	for _, e := range a.events {
		if match(e) {
			found = append(found, e)
		}
	}
	return found
}

// awaitEvent waits for an event that matches, and returns the first one. It may be an earlier event.
func (a *audience) awaitEvent(what string, match func(event) bool) event {
	a.t.Helper()
	timeout := time.After(patience)
	for {
		a.mu.Lock()
		events := a.events
		changed := a.changed
		a.mu.Unlock()
		if i := slices.IndexFunc(events, match); i >= 0 {
			return events[i]
		}
		select {
		case <-changed:
		case <-timeout:
			a.mu.Lock()
			defer a.mu.Unlock()
			a.t.Fatalf("waited in vain for %s; seen: %v", what, a.events)
		}
	}
}

// startedPIDs returns the IDs of all processes that a role has had.
func (a *audience) startedPIDs(role Role) []int {
	var pids []int
	isStart := func(e event) bool { return e.Role == role && e.What == "start" }
	for _, e := range a.matching(isStart) {
		pids = append(pids, e.PID)
	}
	return pids
}

// firstPID returns the ID of the first process of a role.
func (a *audience) firstPID(role Role) int {
	pids := a.startedPIDs(role)
	return pids[0]
}

// latestPID returns the ID of the latest process of a role.
func (a *audience) latestPID(role Role) int {
	pids := a.startedPIDs(role)
	return pids[len(pids)-1]
}

// awaitSuccessor waits for a process of a role with a different ID than these.
func (a *audience) awaitSuccessor(role Role, than ...int) int {
	a.t.Helper()
	start := a.awaitEvent("a new "+string(role), func(e event) bool {
		isStart := e.Role == role && e.What == "start"
		return isStart && !slices.Contains(than, e.PID)
	})
	return start.PID
}

// awaitChild waits until the supervisor has sent the director a state of a role that want accepts.
func (a *audience) awaitChild(what string, role Role, want func(Child) bool) Child {
	a.t.Helper()
	var found Child
	a.awaitEvent(what, func(e event) bool {
		if e.Kind != KindChildren {
			return false
		}
		for _, c := range childrenOf(a.t, e).Children {
			if c.Role == role && want(c) {
				found = c
				return true
			}
		}
		return false
	})
	return found
}

// hasPID returns a condition for awaitChild.
func hasPID(pid int) func(Child) bool {
	return func(c Child) bool { return c.PID == pid }
}

func isRunning(c Child) bool { return c.PID != 0 }

// awaitHello waits for the hello of a speaker to the director.
func (a *audience) awaitHello(speaker int) Hello {
	a.t.Helper()
	var h Hello
	a.awaitEvent("a hello", func(e event) bool {
		speakerToDirector := e.Role == Director && e.Peer == Speaker
		if !speakerToDirector || e.Kind != KindHello {
			return false
		}
		err := json.Unmarshal(e.Body, &h)
		return err == nil && h.PID == speaker
	})
	return h
}

func isChildren(e event) bool { return e.Kind == KindChildren }

func childrenOf(t *testing.T, e event) Children {
	t.Helper()
	var c Children
	if err := json.Unmarshal(e.Body, &c); err != nil {
		t.Fatalf("the director got %s: %v", e.Body, err)
	}
	return c
}

// substitute returns a command to start instead of an actor. If use is false, the actor starts as usual.
type substitute func() (cmd *exec.Cmd, use bool)

// stage is a supervisor in the test's process, with actors as children.
type stage struct {
	*audience
	supervisor *supervisor
	reload     chan os.Signal
	stop       chan os.Signal
	result     chan error

	onTerm   map[Role]string     // reaction of the actors to SIGTERM
	commands map[Role]substitute // replace actors of any program
	// next replaces actors of the new program.
	next map[Role]substitute
	// commanded has the roles in the order of their starts. The supervisor owns it until it ends.
	commanded []Role
	became    atomic.Int32  // number of attempts to become the new program
	cleaned   chan struct{} // closed by Cleanup
	refuse    error         // the error of Cleanup
}

func newStage(t *testing.T) *stage {
	s := &stage{
		audience: newAudience(t),
		reload:   make(chan os.Signal),
		stop:     make(chan os.Signal, 1),
		result:   make(chan error, 1),
		onTerm:   make(map[Role]string),
		commands: make(map[Role]substitute),
		next:     make(map[Role]substitute),
		cleaned:  make(chan struct{}),
	}
	s.supervisor = newSupervisor(Config{
		RunDir:  t.TempDir(),
		Command: s.command,
		Become:  s.become,
		Cleanup: s.cleanup,
		Stop:    s.stop,
		Reload:  s.reload,
		Log:     discardLog(),
	})
	s.supervisor.directorStopTimeout = patience / 4
	s.supervisor.othersStopTimeout = patience / 4
	s.supervisor.trialPeriod = 10 * time.Millisecond
	s.supervisor.speakerTimeout = patience
	return s
}

func (s *stage) command(role Role, next bool) *exec.Cmd {
	s.commanded = append(s.commanded, role)
	if other := s.next[role]; next && other != nil {
		if cmd, ok := other(); ok {
			return cmd
		}
	}
	if other := s.commands[role]; other != nil {
		if cmd, ok := other(); ok {
			return cmd
		}
	}
	cmd := actor(role, s.out, s.onTerm[role])
	if next {
		cmd.Env = append(cmd.Env, nextVariable+"=next")
	}
	return cmd
}

var errCannotBecome = errors.New("no such program")

func (s *stage) become(string) error {
	s.became.Add(1)
	return errCannotBecome
}

// cleanup checks that no process is left.
func (s *stage) cleanup(context.Context) error {
	close(s.cleaned)
	s.wantNoProcesses("Cleanup was called")
	return s.refuse
}

func (s *stage) wantNoProcesses(when string) {
	s.t.Helper()
	for _, role := range []Role{Speaker, Director, Checker} {
		for _, pid := range s.startedPIDs(role) {
			if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
				s.t.Errorf("when %s, %s %d still exists, alive or as a zombie (%v)", when, role, pid, err)
			}
		}
	}
}

// requestStop requests a planned stop.
func (s *stage) requestStop() {
	select {
	case s.stop <- syscall.SIGTERM:
	default: // a request is already waiting
	}
}

// start runs the supervisor until the test ends.
func (s *stage) start() {
	go func() { s.result <- s.supervisor.run() }()
	s.t.Cleanup(func() {
		s.requestStop()
		select {
		case <-s.result:
		case <-time.After(patience):
			s.t.Error("the supervisor does not end")
		}
		s.awaitNoActors()
	})
}

// startAndAwait calls start, and waits until all processes have exchanged messages.
func (s *stage) startAndAwait() (speaker, director, checker int) {
	s.t.Helper()
	s.start()
	speaker = s.awaitSuccessor(Speaker)
	director = s.awaitSuccessor(Director)
	checker = s.awaitSuccessor(Checker)
	for _, role := range []Role{Speaker, Checker} {
		s.awaitExchange(role, Director)
	}
	return speaker, director, checker
}

// awaitExchange waits until the latest processes of two roles have answered each other.
func (s *stage) awaitExchange(a, b Role) {
	s.t.Helper()
	s.awaitHeard(a, b)
	s.awaitHeard(b, a)
}

// awaitHeard waits until the latest process of receiver has learned the ID of the latest process of sender.
func (s *stage) awaitHeard(receiver, sender Role) {
	s.t.Helper()
	receiverPID := s.latestPID(receiver)
	senderPID := s.latestPID(sender)
	s.awaitEvent(string(receiver)+" to hear of "+string(sender), func(e event) bool {
		atReceiver := e.Role == receiver && e.PID == receiverPID
		if !atReceiver || e.Peer != sender {
			return false
		}
		switch e.Kind {
		case "known":
			return string(e.Body) == jsonOf(s.t, senderPID)
		case KindHello:
			var h Hello
			err := json.Unmarshal(e.Body, &h)
			return err == nil && h.PID == senderPID
		}
		return false
	})
}

func jsonOf(t *testing.T, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// awaitEnd waits for the end of the supervisor and of all actors.
func (s *stage) awaitEnd() error {
	s.t.Helper()
	select {
	case err := <-s.result:
		s.result <- err // the cleanup of the test waits for it too
		s.awaitNoActors()
		return err
	case <-time.After(patience):
		s.t.Fatal("the supervisor does not end")
	}
	return nil
}

func (s *stage) wantCleanup(want bool) {
	s.t.Helper()
	select {
	case <-s.cleaned:
		if !want {
			s.t.Error("Cleanup was called")
		}
	default:
		if want {
			s.t.Error("Cleanup was not called")
		}
	}
}

func kill(t *testing.T, pid int) {
	t.Helper()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}
