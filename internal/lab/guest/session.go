package guest

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// stepGrace is the additional time after a step's timeout in which the VM must end the step and report that. After that
// the host ends the VM.
const stepGrace = 30 * time.Second

// session is one boot: it reads the VM's frames and ends a VM that is silent for too long.
type session struct {
	options Options
	steps   iter.Seq[Step]
	kernel  Kernel
	end     context.CancelCauseFunc // ends the VM
	ended   <-chan struct{}         // closed by end
	begin   func()                  // gives QEMU normal priority after Options.Begin

	bootDeadline func() time.Time // the first call of any attempt starts Options.BootTimeout
	booted       func()           // called before the first step

	started time.Time // taken before QEMU starts, so the VM's clock cannot be older
	ready   bool      // the VM has booted
	results []Result
}

// run boots the VM and returns when it has ended.
func (s *session) run(parent context.Context, initrd *os.File) ([]Result, error) {
	ctx, end := context.WithCancelCause(parent)
	s.end = end
	defer end(nil)
	m := &machine{argv: s.options.qemuCommand(s.kernel), initrd: initrd, kernelLog: s.options.KernelLog}
	s.ended = ctx.Done()
	s.begin = func() { foreground(m.process.Pid) }

	s.options.Progress.begin("booting Linux " + s.kernel.Release + " under QEMU")
	s.started = time.Now()
	err := m.run(ctx, s.converse)
	if err == nil {
		return s.results, nil
	}
	if parent.Err() != nil {
		return s.results, fmt.Errorf("running the VM: %w", context.Cause(parent))
	}
	cause := cmp.Or(context.Cause(ctx), err)
	return s.results, fmt.Errorf("%w\n%s", m.explain(cause, s.ready), qemuVersion(parent))
}

// converse waits for the VM to boot, and makes it run each step. It returns io.EOF if the VM ends too early.
func (s *session) converse(to io.Writer, from io.Reader) error {
	steps := gob.NewEncoder(to)
	frames := gob.NewDecoder(from)
	if err := s.waitForBegin(); err != nil { // with the lowest priority, a boot can take any time
		return err
	}
	if err := s.awaitBoot(frames); err != nil {
		return err
	}

	for step := range s.steps {
		step.Env = slices.Concat(s.options.Env, step.Env)
		step.Timeout = cmp.Or(step.Timeout, s.options.Timeout)
		s.options.OnStart(step) // first, so that the caller knows each step that has left its sequence
		if err := steps.Encode(step); err != nil {
			return fmt.Errorf("%w: sending it a program: %w", ErrStopped, err)
		}

		timeout := step.Timeout
		if timeout > 0 {
			timeout += stepGrace
		}
		hung := fmt.Errorf("%w: %s has not ended %v after its start", ErrHung, step.Args[0], timeout)
		last, err := s.awaitFrame(frames, timeout, hung)
		if err != nil {
			return err
		}

		s.results = append(s.results, last.Result)
		if !s.options.InstructionClock {
			if err := checkClock(time.Since(s.started), last.Clock); err != nil {
				return err
			}
		}
		s.options.OnResult(last.Result)
	}
	return nil
}

// awaitFrame passes on the VM's output, and returns the next frame without output. After the timeout, it ends the VM
// with the error in hung as the cause. A timeout of zero means no limit. Only time spent waiting for the VM counts.
// Time spent handling a frame does not count, because the host might be busy.
func (s *session) awaitFrame(frames *gob.Decoder, timeout time.Duration, hung error) (wire.Frame, error) {
	remaining := timeout
	if timeout == 0 {
		remaining = math.MaxInt64
	}
	for {
		var f wire.Frame
		started := time.Now()
		deadline := time.AfterFunc(remaining, func() { s.end(hung) })
		err := frames.Decode(&f)
		deadline.Stop()
		remaining -= time.Since(started)
		if err != nil {
			return f, err
		}

		switch {
		case f.Stdout != nil:
			_, err = s.options.Stdout.Write(f.Stdout)
		case f.Stderr != nil:
			_, err = s.options.Stderr.Write(f.Stderr)
		default:
			return f, nil
		}
		if err != nil {
			return f, err
		}
	}
}

// awaitBoot waits for the first frame.
func (s *session) awaitBoot(frames *gob.Decoder) error {
	late := fmt.Errorf("%w %v", errBootTimeout, s.options.BootTimeout)
	remaining := max(time.Until(s.bootDeadline()), time.Nanosecond) // zero would mean no limit
	if _, err := s.awaitFrame(frames, remaining, late); err != nil {
		return err
	}
	s.ready = true
	s.booted()
	return nil
}

// waitForBegin waits for Options.Begin, if there is one.
func (s *session) waitForBegin() error {
	if s.options.Begin == nil {
		return nil
	}
	select {
	case <-s.options.Begin:
		s.begin()
		return nil
	case <-s.ended:
		return context.Canceled
	}
}

// checkClock returns an error if the VM's clock is faster than the host's. A slower one is normal, because it begins
// later, and frames can arrive late.
func checkClock(host, guest time.Duration) error {
	const slack = 500 * time.Millisecond
	tolerance := host/10 + slack
	if guest > host+tolerance {
		return fmt.Errorf("%w: it advanced %v in %v", ErrClock, guest.Round(time.Millisecond), host.Round(time.Millisecond))
	}
	return nil
}

// explain adds the reason for the VM's failure and the end of its log.
func (m *machine) explain(err error, ready bool) error {
	_, message, panicked := strings.Cut(m.log.String(), "Kernel panic - not syncing: ")
	message, _, _ = strings.Cut(message, "\n")
	switch {
	case panicked:
		err = fmt.Errorf("%w: %s", ErrPanic, strings.TrimSpace(message))
	case errors.Is(err, io.EOF) && !ready:
		err = fmt.Errorf("%w: QEMU ended", ErrBoot)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		err = ErrStopped
	}
	text := quote(m.stderr.String(), logLines)
	if log := quote(m.log.String(), logLines); log != "" {
		text += "\nthe end of its kernel log:" + log
	} else {
		text += "\nits kernel has printed nothing"
	}
	return fmt.Errorf("%w%s", err, text)
}
