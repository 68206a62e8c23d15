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

// end waits until no actor is left.
func (a *audience) end() {
	a.once.Do(func() { _ = a.out.Close() })
	select {
	case <-a.read:
	case <-time.After(patience):
		a.t.Error("an actor is still there")
	}
}

// all returns the events so far that match.
func (a *audience) all(match func(event) bool) []event {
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

// wait waits for an event that matches, and returns the first one. It may be an earlier event.
func (a *audience) wait(what string, match func(event) bool) event {
	a.t.Helper()
	bound := time.After(patience)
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
		case <-bound:
			a.mu.Lock()
			defer a.mu.Unlock()
			a.t.Fatalf("waited in vain for %s; seen: %v", what, a.events)
		}
	}
}

// started returns the IDs of all processes that a role has had.
func (a *audience) started(role Role) []int {
	var pids []int
	isStart := func(e event) bool { return e.Role == role && e.What == "start" }
	for _, e := range a.all(isStart) {
		pids = append(pids, e.PID)
	}
	return pids
}

// latest returns the ID of the latest process of a role.
func (a *audience) latest(role Role) int {
	pids := a.started(role)
	return pids[len(pids)-1]
}

// successor waits for a process of a role with a different ID than these.
func (a *audience) successor(role Role, than ...int) int {
	a.t.Helper()
	start := a.wait("a new "+string(role), func(e event) bool {
		isStart := e.Role == role && e.What == "start"
		return isStart && !slices.Contains(than, e.PID)
	})
	return start.PID
}

// told waits until the supervisor has sent the director a state of a role that want accepts.
func (a *audience) told(what string, role Role, want func(Child) bool) Child {
	a.t.Helper()
	var found Child
	a.wait(what, func(e event) bool {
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

// hello waits for the hello of a speaker to the director.
func (a *audience) hello(speaker int) Hello {
	a.t.Helper()
	var h Hello
	a.wait("a hello", func(e event) bool {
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

// stage is a supervisor in the test's process, with actors as children.
type stage struct {
	*audience
	supervisor *supervisor
	reload     chan os.Signal
	stop       chan os.Signal
	result     chan error

	onTerm   map[Role]string                   // reaction of the actors to SIGTERM
	commands map[Role]func() (*exec.Cmd, bool) // their commands replace actors, if the second result is true
	// next replaces actors of the new program.
	next map[Role]func() (*exec.Cmd, bool)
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
		commands: make(map[Role]func() (*exec.Cmd, bool)),
		next:     make(map[Role]func() (*exec.Cmd, bool)),
		cleaned:  make(chan struct{}),
	}
	s.supervisor = newSupervisor(Config{
		RunDir:  t.TempDir(),
		Command: s.command,
		Become:  s.become,
		Cleanup: s.cleanup,
		Stop:    s.stop,
		Reload:  s.reload,
		Log:     quiet(),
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
	s.wantNobody("Cleanup was called")
	return s.refuse
}

func (s *stage) wantNobody(when string) {
	s.t.Helper()
	for _, role := range []Role{Speaker, Director, Checker} {
		for _, pid := range s.started(role) {
			if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
				s.t.Errorf("when %s, %s %d still exists, alive or as a zombie (%v)", when, role, pid, err)
			}
		}
	}
}

// ask requests a planned stop.
func (s *stage) ask() {
	select {
	case s.stop <- syscall.SIGTERM:
	default:
	}
}

// begin runs the supervisor until the test ends.
func (s *stage) begin() {
	go func() { s.result <- s.supervisor.run() }()
	s.t.Cleanup(func() {
		s.ask()
		select {
		case <-s.result:
		case <-time.After(patience):
			s.t.Error("the supervisor does not end")
		}
		s.end()
	})
}

// play calls begin, and waits until all processes have exchanged messages.
func (s *stage) play() (speaker, director, checker int) {
	s.t.Helper()
	s.begin()
	speaker = s.successor(Speaker)
	director = s.successor(Director)
	checker = s.successor(Checker)
	for _, role := range []Role{Speaker, Checker} {
		s.met(role, Director)
	}
	return speaker, director, checker
}

// met waits until the latest processes of two roles have answered each other.
func (s *stage) met(a, b Role) {
	s.t.Helper()
	s.heard(a, b)
	s.heard(b, a)
}

// heard waits until the latest process of receiver has learned the ID of the latest process of sender.
func (s *stage) heard(receiver, sender Role) {
	s.t.Helper()
	receiverPID := s.latest(receiver)
	senderPID := s.latest(sender)
	s.wait(string(receiver)+" to hear of "+string(sender), func(e event) bool {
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

// ended waits for the end of the supervisor and of all actors.
func (s *stage) ended() error {
	s.t.Helper()
	select {
	case err := <-s.result:
		s.result <- err
		s.end()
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
