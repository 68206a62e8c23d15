package process

import (
	"slices"
	"sync/atomic"
	"time"
)

// Applier is the part of the director that applies the desired state to the host. It has its own
// heartbeat, because a director can respond while the kernel does not.
const Applier Role = "applier"

// Pulse holds the heartbeats of a node's processes in memory that they share. A heartbeat needs no
// system call and wakes no process. A nil Pulse ignores heartbeats, and none is ever late.
type Pulse struct {
	beats *beats
	clock func() time.Duration
}

// beating has the roles with heartbeats, in the order of beats.
var beating = [...]Role{Speaker, Director, Checker, Applier}

// beats has the last heartbeat of each role. Only the process of the role writes it, and the
// supervisor when it starts that process.
type beats [len(beating)]beat

type beat struct {
	at, due atomic.Int64 // by the clock: of the last heartbeat, and when the next one is due; 0 before the first
}

// NewPulse returns a Pulse for the goroutines of this process. The clock must not start at 0.
func NewPulse(clock func() time.Duration) *Pulse { return &Pulse{beats: new(beats), clock: clock} }

func (p *Pulse) of(role Role) *beat { return &p.beats[slices.Index(beating[:], role)] }

// Beat records a heartbeat of a role, and that the next one follows within that time.
func (p *Pulse) Beat(role Role, within time.Duration) {
	if p == nil {
		return
	}
	now := p.clock()
	p.of(role).at.Store(int64(now))
	p.of(role).due.Store(int64(now + within))
}

// Every returns a channel that delivers a value whenever a heartbeat is due.
func (p *Pulse) Every(interval time.Duration) <-chan time.Time {
	if p == nil {
		return nil
	}
	return time.Tick(interval)
}

// Late returns for how long the heartbeat of a role has been overdue. It returns 0 if the heartbeat
// is not overdue, or if there never was one.
func (p *Pulse) Late(role Role) time.Duration {
	if p == nil || p.due(role) == 0 {
		return 0
	}
	return max(0, p.clock()-p.due(role))
}

// due returns when the next heartbeat is due, or 0 before the first.
func (p *Pulse) due(role Role) time.Duration { return time.Duration(p.of(role).due.Load()) }

// silent returns the time since the last heartbeat of a role.
func (p *Pulse) silent(role Role) time.Duration {
	return p.clock() - time.Duration(p.of(role).at.Load())
}
