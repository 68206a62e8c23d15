package vrrpbench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const (
	pauseStep   = 5 * time.Millisecond  // a pause may begin that much before the probe is late
	pauseListed = 20 * time.Millisecond // stop lists only longer ones
)

// pauses records when the host took a processor away from this virtual machine. With an interval of
// 10 ms, a backup cannot distinguish such a pause from a dead master.
type pauses struct {
	processors []*testenv.Stalls
	end        func()
}

// watchPauses records pauses until stop is called.
func watchPauses(b *testing.B) *pauses {
	probe := testenv.StallProbe{Step: pauseStep, Least: 3 * time.Millisecond, RealTime: true}
	processors, end := probe.Watch(b)
	return &pauses{processors: processors, end: end}
}

// pausedBetween reports whether there was a pause between two times.
func (p *pauses) pausedBetween(from, to time.Time) bool {
	return slices.ContainsFunc(p.processors, func(s *testenv.Stalls) bool {
		return s.Within(from, to.Add(pauseStep)) > 0
	})
}

// stop ends the recording and lists the long pauses.
func (p *pauses) stop() string {
	p.end()
	var long []string
	for _, stalls := range p.processors {
		for _, late := range stalls.Lengths() {
			if length := pauseStep + late; length > pauseListed {
				long = append(long, fmt.Sprintf("%.0f ms", ms(length)))
			}
		}
	}
	return cmp.Or(strings.Join(long, ", "), "none")
}
