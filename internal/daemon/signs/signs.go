// Package signs distinguishes a hung server on this host from a busy one, using the kernel's view of its
// connections and processes. Both keep new clients waiting, but a busy server attends to the ones it has.
package signs

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// LongWait is how long a client has to wait for a server before that means something.
const LongWait = time.Second

// Server says what a server's processes and connections show about it.
type Server struct {
	hasConnections bool // it has open connections, so it may be at its limit
	// Works is true if it has recently sent or read data.
	Works    bool
	neglects bool // it leaves a client's data unread
	stopped  bool // one of its processes is suspended
}

// Hangs reports whether a server that keeps new clients waiting has no excuse for it.
func (s Server) Hangs() bool { return !s.Works && (s.stopped || s.neglects || !s.hasConnections) }

// Of returns the signs of the server that owns a listener. They cover all of its ports, since those may share a
// connection limit. If none of the processes owns it, all listeners in loads count as its own. Server.Works covers the
// period recently.
func Of(
	listener tcpconn.Listener, loads map[tcpconn.Listener]*tcpconn.Load, processes []facts.Process, recently time.Duration,
) (s Server) {
	own := make(map[tcpconn.Listener]bool)
	for _, p := range processes {
		listeners := slicesx.Map(p.Listens, tcpconn.ListenerAt)
		if !slices.Contains(listeners, listener) {
			continue
		}
		s.stopped = s.stopped || p.Stopped
		for _, l := range listeners {
			own[l] = true
		}
	}
	for l, load := range loads {
		if len(own) > 0 && !own[l] {
			continue
		}
		s.hasConnections = s.hasConnections || load.Accepted > 0
		s.Works = s.Works || load.Idle < recently
		s.neglects = s.neglects || ((own[l] || l == listener) && load.Unread >= LongWait)
	}
	return s
}
