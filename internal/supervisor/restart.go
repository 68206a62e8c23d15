package supervisor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

// child is the supervisor's record of one role.
type child struct {
	Child
	process       *os.Process
	program       int  // the program that the process runs, numbered as in upgrade.program
	replaced      bool // killed, so that its successor runs a different program
	knowsRoles    bool // only for director and speaker: the process knows the roles of the virtual routers
	handlesReload bool // only for the director: the process has sent its hello, so it handles SIGHUP
	hang          hangDetector
	hung          bool // killed because it hung
	backoff       backoff
	retry         <-chan time.Time // when the next start is due; nil if none is planned
	died          time.Time        // the last death; zero before the first
}

// exit is the end of a process.
type exit struct {
	role Role
	err  error // nil for the exit status 0
	at   time.Time
}

// launch starts a process for a role. If the kernel denies the process real-time scheduling, the result realtimeErr
// holds that error.
func (s *supervisor) launch(role Role, environment []string) (cmd *exec.Cmd, realtimeErr, err error) {
	cmd = s.Command(role, s.upgrading())
	cmd.ExtraFiles = []*os.File{s.lifeline}
	cmd.Env = append(cmd.Environ(), roleVariable+"="+string(role))
	cmd.Env = append(cmd.Env, environment...)

	var inherited []descriptor // they follow the lifeline
	for _, peer := range peers[role] {
		inherited = append(inherited, s.ends[role][peer])
	}
	// These descriptors may be missing, so they come last.
	pass := func(variable string, d descriptor) {
		if d != 0 {
			inherited = append(inherited, d)
			numberInChild := firstDescriptor + len(inherited)
			cmd.Env = append(cmd.Env, variable+"="+strconv.Itoa(numberInChild))
		}
	}
	pass(pulseVariable, s.pulseFile)
	switch role {
	case Speaker:
		if ours, theirs, pairErr := socketPair(); pairErr == nil {
			pass(depositVariable, theirs)
			defer s.replaceDeposit(ours)
			defer theirs.close()
		}
	case Director:
		pass(memoryVariable, s.openMemory())
	}
	for _, d := range inherited {
		f, fileErr := d.file()
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
		err = errors.Join(err, fileErr)
		defer f.Close() // does nothing if f is nil
	}

	// Ctrl-C in a terminal must reach only the supervisor, which stops the node in order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	switch {
	case err != nil: // a descriptor is missing, so the process must not start
	case role == Speaker:
		realtimeErr, err = startSpeaker(cmd)
	default:
		err = cmd.Start()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("starting the %s process: %w", role, err)
	}
	return cmd, realtimeErr, nil
}

// start starts a process for a role, for the first time or again.
func (s *supervisor) start(role Role) error {
	c := s.children[role]
	c.retry = nil
	var environment []string
	if !c.died.IsZero() {
		environment = append(environment, DiedEnvironment(c.died))
	}
	if c.replaced {
		environment = append(environment, replacedVariable+"=1")
	}
	cmd, realtimeErr, err := s.launch(role, environment)
	if err != nil {
		if s.upgrading() {
			s.undoUpgrade(err)
		}
		return err
	}

	s.pulse.Beat(role, startTimeout)
	now := time.Now()
	if !c.died.IsZero() {
		c.Down = now.Sub(c.died)
		if !c.replaced {
			c.Restarts++
		}
	}
	c.process = cmd.Process
	c.PID = cmd.Process.Pid
	c.Since = now
	c.program = s.program
	c.replaced = false
	s.trialEnd = nil // the trial period of an upgrade starts again
	c.Scheduling = scheduling(c.PID)
	if realtimeErr != nil {
		c.Scheduling += fmt.Sprintf(" (real-time scheduling refused: %v)", realtimeErr)
		s.Log.Warn("real-time scheduling refused", "role", role, "error", realtimeErr)
	}
	s.Log.Debug("process started", "role", role, "pid", c.PID, "restarts", c.Restarts)
	s.await(role, cmd.Wait)
	s.sendChildren()
	return nil
}

// await waits for a process in the background, and sends its exit to s.exits.
func (s *supervisor) await(role Role, wait func() error) {
	go func() {
		err := wait()
		s.exits <- exit{role, err, time.Now()}
	}()
}

// handleExit starts a successor for a process that ended.
func (s *supervisor) handleExit(e exit) error {
	c := s.children[e.role]
	c.knowsRoles = false
	c.handlesReload = false
	if c.replaced {
		c.PID = 0
		c.Since = e.at
		return s.startAgain(e.role)
	}
	status, exited := errors.AsType[*exec.ExitError](e.err)
	refused := exited && status.ExitCode() == Refused
	firstDirector := e.role == Director && c.died.IsZero()
	if refused && firstDirector {
		c.PID = 0
		return ErrRefused
	}
	life := s.recordExit(e)
	ranNewProgram := c.program != 0 && c.program == s.program
	if ranNewProgram {
		s.undoUpgrade(fmt.Errorf("the %s process of the new program died: %s", c.Role, c.LastExit))
	}
	return s.restart(c, life)
}

// recordExit records a death and returns how long the process lived.
func (s *supervisor) recordExit(e exit) time.Duration {
	c := s.children[e.role]
	life := e.at.Sub(c.Since)
	c.PID = 0
	c.Since = e.at
	c.died = e.at
	c.LastExit = "exit status 0"
	if e.err != nil {
		c.LastExit = e.err.Error()
	}
	if c.hung { // it has done nothing since its last heartbeat
		silent := s.pulse.sinceBeat(e.role)
		c.died = e.at.Add(-silent)
		c.LastExit = "killed: it hung"
		c.hung = false
	}
	s.Log.Warn("process died", "role", e.role, "exit", c.LastExit, "lived", life.Round(time.Millisecond))
	return life
}

// restart starts a role again after a life of the given length. The restart is immediate unless the process keeps
// dying.
func (s *supervisor) restart(c *child, life time.Duration) error {
	delay, looping := c.backoff.died(life)
	if looping && c.Role != Checker {
		return fmt.Errorf("the %s process died %d times in a row (last: %s): %w",
			c.Role, c.backoff.unsettledLives, c.LastExit, ErrCrashLoop)
	}
	if delay > 0 {
		s.Log.Warn("process keeps dying", "role", c.Role, "restart_in", delay)
		c.retry = time.After(delay)
		s.sendChildren()
		return nil
	}
	return s.startAgain(c.Role)
}

// startAgain starts a role now. A failure counts as a life of zero length, so that the start is retried. The missing
// descriptors, memory or file might be available in a moment.
func (s *supervisor) startAgain(role Role) error {
	err := s.start(role)
	if err == nil {
		return nil
	}
	c := s.children[role]
	s.Log.Warn("restarting a process failed", "error", err)
	c.LastExit = err.Error()
	return s.restart(c, 0)
}

func (s *supervisor) signal(role Role, sig syscall.Signal) {
	if c := s.children[role]; c.PID != 0 {
		err := c.process.Signal(sig)
		if err != nil && !errors.Is(err, os.ErrProcessDone) {
			s.Log.Warn("signalling a process failed", "role", role, "signal", sig, "error", err)
		}
	}
}
