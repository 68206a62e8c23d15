package testsite

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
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
}

// New returns a site without hosts. It builds haldir, unless HALDIR_BINARY names it, and skips the test without root.
func New(t *testing.T) *Site {
	t.Helper()
	testenv.Root(t)
	s := &Site{T: t, Program: testenv.Haldir(t), Patience: testenv.Patience}
	s.Switches = s.Host("switches")
	return s
}

func (s *Site) hangTimeout() time.Duration { return 3 * s.Patience }
