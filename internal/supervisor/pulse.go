package supervisor

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
)

// Applier is the part of the director that applies the desired state to the host. It has its own heartbeat, because the
// director can stay responsive while the applier is stuck in the kernel.
const Applier Role = "applier"

// Pulse holds the heartbeats of a node's processes in memory that they share. A heartbeat wakes no other process.
// A nil Pulse ignores heartbeats, and never reports one as late.
type Pulse struct {
	beats *beats
	clock func() time.Duration
	timer func() alarm.Timer // creates a timer that runs on the same time as clock
}

// heartbeatRoles lists the roles with heartbeats, in the order of their entries in the beats array.
var heartbeatRoles = [...]Role{Speaker, Director, Checker, Applier}

// beats holds the last heartbeat of each role. An entry is written only by the role's process, and by the supervisor
// when it starts that process.
type beats [len(heartbeatRoles)]beat

type beat struct {
	at, due atomic.Int64 // clock times of the last heartbeat and of the deadline for the next; 0 before the first
}

// NewPulse returns a Pulse for the goroutines of this process. The clock must not start at 0.
func NewPulse(clock func() time.Duration) *Pulse {
	return &Pulse{beats: new(beats), clock: clock, timer: alarm.Runtime}
}

func (p *Pulse) of(role Role) *beat {
	i := slices.Index(heartbeatRoles[:], role)
	return &p.beats[i]
}

// Beat records a heartbeat of a role, and the time within which the next heartbeat is due.
func (p *Pulse) Beat(role Role, within time.Duration) {
	if p == nil {
		return
	}
	now := p.clock()
	due := now + within
	b := p.of(role)
	b.at.Store(int64(now))
	b.due.Store(int64(due))
}

// Timer returns a timer for a loop that sends or checks heartbeats. It fires at once, for the first heartbeat.
func (p *Pulse) Timer() alarm.Timer {
	newTimer := alarm.Runtime
	if p != nil {
		newTimer = p.timer
	}
	t := newTimer()
	t.Set(time.Now())
	return t
}

// Late returns how long the heartbeat of a role has been overdue. It returns 0 if the heartbeat is not overdue, or if
// there never was one.
func (p *Pulse) Late(role Role) time.Duration {
	if p == nil || p.due(role) == 0 {
		return 0
	}
	overdue := p.clock() - p.due(role)
	return max(0, overdue)
}

// due returns the time at which the next heartbeat is due, or 0 before the first heartbeat.
func (p *Pulse) due(role Role) time.Duration {
	b := p.of(role)
	return time.Duration(b.due.Load())
}

// sinceBeat returns the time since the last heartbeat of a role.
func (p *Pulse) sinceBeat(role Role) time.Duration {
	b := p.of(role)
	now := p.clock()
	last := time.Duration(b.at.Load())
	return now - last
}
