package stories

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// stalls records when the machine stalls. The directors share its processors with the client and the test.
type stalls struct{ testenv.Stalls }

func watchStalls(t *testing.T) *stalls {
	s := new(stalls)
	s.WatchThread(t)
	return s
}

func (s *stalls) add(from, to time.Time)                  { s.Add(from, to) }
func (s *stalls) within(from, to time.Time) time.Duration { return s.Within(from, to) }
