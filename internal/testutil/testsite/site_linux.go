package testsite

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/retry"
)

// Site is a set of hosts that are connected by switches.
type Site struct {
	*testing.T
	// Program is installed as haldir on each host that boots.
	Program string
	// Patience is how long the test waits for a condition. A script or a daemon hangs after three times as long.
	Patience time.Duration
	// Switches has a bridge for each switch. Their ports are called HOST.INTERFACE.
	Switches *Host

	env []string // of all scripts and daemons
}

// New returns a site without hosts. It builds haldir, unless HALDIR_BINARY names it, and skips the test without root.
func New(t *testing.T) *Site {
	t.Helper()
	testenv.Root(t)
	return NewWith(t, testenv.Haldir(t))
}

// NewWith is like New with a given program as haldir, and further variables for all scripts and daemons.
func NewWith(t *testing.T, program string, env ...string) *Site {
	t.Helper()
	const path = "PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
	env = append([]string{path, testenv.RaceEnvironment()}, env...)
	s := &Site{T: t, Program: program, Patience: testenv.Patience, env: env}
	s.Switches = s.Host("switches")
	return s
}

// Await waits until a condition is met. The condition also describes what it has found, for the case that it never is.
func (s *Site) Await(what string, met func() (found string, ok bool)) {
	s.Helper()
	began := time.Now()
	for {
		looked := time.Now()
		found, ok := met()
		if ok {
			return
		}
		if time.Since(began) > s.Patience {
			s.Fatalf("waited %v for %s, but found\n%s", s.Patience, what, found)
		}
		// Leave the processor to the daemons at least half of the time.
		took := time.Since(looked)
		<-time.After(max(50*time.Millisecond, took, retry.PollPause(took, time.Since(began))))
	}
}

func (s *Site) hangTimeout() time.Duration { return 3 * s.Patience }
