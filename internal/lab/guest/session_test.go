package guest

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// encodeFrames returns the bytes that a guest sends for these frames.
func encodeFrames(t *testing.T, frames ...wire.Frame) *bytes.Buffer {
	t.Helper()
	var b bytes.Buffer
	encoder := gob.NewEncoder(&b)
	for _, f := range frames {
		if err := encoder.Encode(f); err != nil {
			t.Fatal(err)
		}
	}
	return &b
}

func resultFrame(clock time.Duration, r Result) wire.Frame {
	return wire.Frame{Result: r, Clock: clock}
}

var ready = wire.Frame{}

func newSession(t *testing.T, stdout, stderr io.Writer) *session {
	t.Helper()
	o, err := Options{Stdout: stdout, Stderr: stderr}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	steps := []Step{{Args: []string{"first"}}, {Args: []string{"second"}, Timeout: time.Second}}
	return &session{
		options:      o,
		steps:        slices.Values(steps),
		end:          func(error) {},
		bootDeadline: func() time.Time { return time.Now().Add(o.BootTimeout) },
		booted:       func() {},
		started:      time.Now(),
	}
}

func TestConverseCollectsOutputAndResults(t *testing.T) {
	want := []Result{{Name: "first", Status: 3}, {Name: "second", Signal: 9, TimedOut: true, Took: 2 * time.Second}}
	frames := encodeFrames(t,
		ready,
		wire.Frame{Stdout: []byte("\x1b[1mone\r")},
		wire.Frame{Stderr: []byte("two\n")},
		resultFrame(0, want[0]),
		wire.Frame{Stdout: []byte("three")},
		resultFrame(0, want[1]),
	)
	var steps, stdout, stderr bytes.Buffer
	s := newSession(t, &stdout, &stderr)
	if err := s.converse(&steps, frames); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, s.results); diff != "" {
		t.Errorf("unexpected results (-want +got)\n%s", diff)
	}
	received := gob.NewDecoder(&steps)
	for want := range s.steps {
		var got Step
		err := received.Decode(&got)
		if err != nil || !cmp.Equal(want, got) {
			t.Errorf("the guest received %+v, %v, want %+v", got, err, want)
		}
	}
	got := stdout.String() + "|" + stderr.String()
	if got != "\x1b[1mone\rthree|two\n" {
		t.Errorf("output %q", got)
	}
}

func TestConverseRefuses(t *testing.T) {
	cut := encodeFrames(t, ready)
	cut.Truncate(20)
	tooFast := encodeFrames(t, wire.Frame{Clock: time.Second}, resultFrame(11*time.Second, Result{}))
	tests := map[string]struct {
		frames *bytes.Buffer
		want   error
	}{
		"an early end":         {encodeFrames(t, ready), io.EOF},
		"a cut frame":          {cut, io.ErrUnexpectedEOF},
		"a clock that is fast": {tooFast, ErrClock},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := newSession(t, nil, nil)
			if err := s.converse(io.Discard, test.frames); !errors.Is(err, test.want) {
				t.Errorf("converse = %v, want %v", err, test.want)
			}
		})
	}
}

// A busy host may read the frame about the boot seconds after the guest has sent it.
func TestLateFirstFrameIsNoFastClock(t *testing.T) {
	s := newSession(t, nil, nil)
	s.started = time.Now().Add(-10 * time.Second)
	frames := encodeFrames(t,
		wire.Frame{Clock: 5 * time.Second},
		resultFrame(8*time.Second, Result{}),
		resultFrame(9*time.Second, Result{}),
	)
	if err := s.converse(io.Discard, frames); err != nil {
		t.Errorf("converse = %v, want no error", err)
	}
}

func TestClockMayBeSlowButNotFast(t *testing.T) {
	tests := []struct {
		host, guest time.Duration
		want        error
	}{
		{10 * time.Second, 10 * time.Second, nil},
		{10 * time.Second, 4 * time.Second, nil},
		{10 * time.Second, 11500 * time.Millisecond, nil},
		{10 * time.Second, 11600 * time.Millisecond, ErrClock},
		{0, 400 * time.Millisecond, nil},
	}
	for _, test := range tests {
		if err := checkClock(test.host, test.guest); !errors.Is(err, test.want) {
			t.Errorf("checkClock(%v, %v) = %v, want %v", test.host, test.guest, err, test.want)
		}
	}
}

func TestExplainNamesTheReasonAndQuotesTheLog(t *testing.T) {
	tests := map[string]struct {
		log   string
		err   error
		ready bool
		want  error
		text  string
	}{
		"panic": {
			log:   "[1.0] one\r\n[2.0] Kernel panic - not syncing: sysrq triggered crash\r\n",
			err:   io.EOF,
			ready: true,
			want:  ErrPanic,
			text:  "the VM's kernel panicked: sysrq triggered crash",
		},
		"QEMU ended": {
			log:   "",
			err:   io.EOF,
			ready: false,
			want:  ErrBoot,
			text:  "the VM didn't boot: QEMU ended",
		},
		"stopped": {
			log:   "last\n",
			err:   io.ErrUnexpectedEOF,
			ready: true,
			want:  ErrStopped,
			text:  ErrStopped.Error(),
		},
		"other failures": {
			log:   "",
			err:   ErrHung,
			ready: true,
			want:  ErrHung,
			text:  ErrHung.Error(),
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := &machine{}
			_, _ = m.log.Write([]byte(test.log))
			_, _ = m.stderr.Write([]byte("qemu: a word\n"))
			want := test.text + "\n\tqemu: a word"
			if test.log == "" {
				want += "\nits kernel has printed nothing"
			} else {
				want += "\nthe end of its kernel log:"
				endsLine := func(r rune) bool { return r == '\n' || r == '\r' }
				for line := range strings.FieldsFuncSeq(test.log, endsLine) {
					want += "\n\t" + line
				}
			}
			err := m.explain(test.err, test.ready)
			if !errors.Is(err, test.want) || err.Error() != want {
				t.Errorf("explain = %q\nwant %q", err, want)
			}
		})
	}
}

// newSilentGuest returns a session whose guest sends these frames and then nothing more.
// Reading from it fails once the session has ended the guest.
func newSilentGuest(t *testing.T, frames ...wire.Frame) (*session, io.Reader) {
	s := newSession(t, nil, nil)
	ctx, end := context.WithCancelCause(t.Context())
	silence, writeEnd := io.Pipe()
	s.end = end
	context.AfterFunc(ctx, func() { writeEnd.CloseWithError(context.Cause(ctx)) })
	return s, io.MultiReader(encodeFrames(t, frames...), silence)
}

func TestSilentGuestIsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, frames := newSilentGuest(t, ready, resultFrame(0, Result{}))
		started := time.Now()
		if err := s.converse(io.Discard, frames); !errors.Is(err, ErrHung) {
			t.Errorf("converse = %v, want ErrHung", err)
		}
		if took := time.Since(started); took != time.Second+stepGrace {
			t.Errorf("ended after %v, want %v", took, time.Second+stepGrace)
		}
	})
}

func TestGuestThatDoesNotBootIsEndedWithinTwoMinutesOfBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, frames := newSilentGuest(t)
		begin := make(chan struct{})
		time.AfterFunc(time.Hour, func() { close(begin) })
		s.options.Begin = begin
		var begun time.Time
		s.begin = func() { begun = time.Now() }
		if err := s.converse(io.Discard, frames); !errors.Is(err, errBootTimeout) {
			t.Errorf("converse = %v, want a timeout of the boot", err)
		}
		if took := time.Since(begun); took < time.Minute || took >= 2*time.Minute {
			t.Errorf("ended %v after Begin", took)
		}
	})
}

func TestBusyHostDoesNotCountAgainstTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, frames := newSilentGuest(t, ready, resultFrame(0, Result{}))
		const busy = 2 * stepGrace
		const silence = time.Second + stepGrace
		s.options.OnResult = func(Result) { time.Sleep(busy) }
		started := time.Now()
		if err := s.converse(io.Discard, frames); !errors.Is(err, ErrHung) {
			t.Errorf("converse = %v, want ErrHung", err)
		}
		if took := time.Since(started); took != busy+silence {
			t.Errorf("ended after %v, want the host's %v and then %v of silence", took, busy, silence)
		}
	})
}

func TestGuestWaitsForBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := make(chan struct{})
		ended := make(chan struct{})
		started := false
		s := newSession(t, io.Discard, io.Discard)
		s.options.Begin = begin
		s.ended = ended
		s.begin = func() { started = true }
		result := make(chan error)
		var steps bytes.Buffer
		boot := func() {
			frames := encodeFrames(t, ready, wire.Frame{}, wire.Frame{})
			result <- s.converse(&steps, frames)
		}
		go boot()
		synctest.Wait()
		if started || steps.Len() > 0 {
			t.Error("the first program started before Begin was closed")
		}
		close(begin)
		if err := <-result; err != nil || !started {
			t.Errorf("after Begin was closed: started %v, error %v", started, err)
		}
		s.options.Begin = make(chan struct{})
		close(ended)
		go boot()
		if err := <-result; !errors.Is(err, context.Canceled) {
			t.Errorf("a guest that was ended while it waited returned %v, want %v", err, context.Canceled)
		}
	})
}
