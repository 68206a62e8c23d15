package guest

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/lab/guest/internal/wire"
)

// grace is the additional time after a step's timeout in which the guest must end the step and
// report that. After that the host ends the guest.
const grace = 30 * time.Second

// session is one boot: it reads the guest's frames and ends a guest that is silent for too long.
type session struct {
	options Options
	plan    wire.Plan
	kernel  Kernel
	end     context.CancelCauseFunc // ends the guest
	ended   <-chan struct{}         // closed by end
	begin   func() error            // starts the first program after Options.Begin

	ready   bool
	readyAt time.Time     // on the host's clock
	guestAt time.Duration // the same time on the guest's clock
	results []Result

	patience time.Duration // how much longer to wait for the guest; zero means without limit
	hung     error         // the reason for ending the guest after that
}

// run boots the guest and returns when it has ended.
func (s *session) run(parent context.Context, initrd *os.File) ([]Result, error) {
	ctx, end := context.WithCancelCause(parent)
	s.end = end
	defer end(nil)
	m := &machine{argv: s.options.qemu(s.kernel), initrd: initrd, kernelLog: s.options.KernelLog}
	s.ended, s.begin = ctx.Done(), m.begin
	s.options.Progress.begin("booting Linux " + s.kernel.Release + " under QEMU")
	s.within(s.options.BootTimeout, fmt.Errorf("%w within %v", ErrBoot, s.options.BootTimeout))
	err := m.run(ctx, s.converse)
	switch {
	case err == nil:
		return s.results, nil
	case parent.Err() != nil:
		err = fmt.Errorf("running the guest: %w", context.Cause(parent))
	default:
		err = m.explain(cmp.Or(context.Cause(ctx), err), s.ready)
	}
	return s.results, err
}

// within sets how long to wait for the guest from now on, and the reason for ending it
// after that. Zero means without limit.
func (s *session) within(d time.Duration, reason error) { s.patience, s.hung = d, reason }

// read waits for the next frame. Only this time counts against the guest, not the time
// that the host takes for a frame, as it may be busy.
func (s *session) read(frames *gob.Decoder) (f wire.Frame, err error) {
	if s.patience > 0 {
		started := time.Now()
		deadline := time.AfterFunc(s.patience, func() { s.end(s.hung) })
		defer func() {
			deadline.Stop()
			s.patience = max(1, s.patience-time.Since(started))
		}()
	}
	err = frames.Decode(&f)
	return f, err
}

// converse reads frames until the guest is done. It returns io.EOF if the guest ends too early.
func (s *session) converse(from io.Reader) error {
	frames := gob.NewDecoder(from)
	for {
		f, err := s.read(frames)
		switch {
		case err != nil || f.Done:
			return err
		case f.Ready:
			err = s.onReady(f.Clock)
		case f.Start:
			s.onStart()
		case f.Stdout != nil:
			_, err = s.options.Stdout.Write(f.Stdout)
		case f.Stderr != nil:
			_, err = s.options.Stderr.Write(f.Stderr)
		case f.Exit != nil:
			err = s.onExit(*f.Exit, f.Clock)
		}
		if err != nil {
			return err
		}
	}
}

func (s *session) onReady(clock time.Duration) error {
	s.ready, s.readyAt, s.guestAt = true, time.Now(), clock
	s.within(grace, fmt.Errorf("%w before its first program", ErrHung))
	if s.options.Begin == nil {
		return nil
	}
	select {
	case <-s.options.Begin:
		return s.begin()
	case <-s.ended:
		return context.Canceled
	}
}

func (s *session) onStart() {
	step := s.plan.Steps[len(s.results)]
	timeout := step.Timeout
	if timeout > 0 {
		timeout += grace
	}
	s.within(timeout, fmt.Errorf("%w: %s has not ended %v after its start", ErrHung, step.Args[0], timeout))
	s.options.OnStart(step)
}

func (s *session) onExit(r Result, clock time.Duration) error {
	s.results = append(s.results, r)
	if err := checkClock(time.Since(s.readyAt), clock-s.guestAt); err != nil {
		return err
	}
	s.within(grace, fmt.Errorf("%w after the end of a program", ErrHung))
	s.options.OnResult(r)
	return nil
}

// checkClock returns an error if the guest's clock is faster than the host's. A slower one is
// normal, because frames can arrive late.
func checkClock(host, guest time.Duration) error {
	const slack = 500 * time.Millisecond
	if guest > host+host/10+slack {
		return fmt.Errorf("%w: it advanced %v in %v", ErrClock, guest.Round(time.Millisecond), host.Round(time.Millisecond))
	}
	return nil
}

// explain adds the reason for the guest's failure and the end of its log.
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
	text := quote(m.said.String(), logLines)
	if log := quote(m.log.String(), logLines); log != "" {
		text += "\nthe end of its kernel log:" + log
	}
	return fmt.Errorf("%w%s", err, text)
}
