package track

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

const (
	// AcceptTimeout is how long a server may keep clients waiting without accepting any of them. After that it's an
	// outage, whether the server hangs or is at its connection limit.
	AcceptTimeout = 3 * time.Second
	// A queue is read at this interval, or less often if it's expensive, so that it takes a tenth of the time.
	shortestPause, longestPause = 250 * time.Millisecond, time.Second
	readShare                   = 10
	// fewestReadings keeps a pause of the whole host, which uses up the time, from counting against the server.
	fewestReadings = 3
)

// Servers is what the checks of this host's servers know together. It's safe for concurrent use.
type Servers struct {
	// Publishes reports whether docker-proxy listens on a port. It looks at every process, so it's slow.
	Publishes func(port uint16) bool

	mu sync.Mutex
	// movedAt is when a queue last moved while more clients were waiting in it. Ports that share a connection limit
	// compete for each free slot, so a server that's working through one queue isn't blamed for its others.
	movedAt time.Time
	vips    VIPs
}

// VIPs tells the checks where this host's clients are.
type VIPs struct {
	All []netip.Addr `json:"all,omitempty"`
	// Exposed lists those whose connections couldn't linger if they moved now.
	Exposed []netip.Addr `json:"exposed,omitempty"`
}

// SetVIPs replaces the VIPs. It doesn't block.
func (s *Servers) SetVIPs(vips VIPs) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.vips = vips
}

func (s *Servers) currentVIPs() VIPs {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.vips
}

// HasClients reports whether this host is serving connections to one of its VIPs.
func (s *Servers) HasClients(ctx context.Context) bool {
	return tcpconn.Serves(ctx, s.currentVIPs().All)
}

// SparedDetail explains a check that passes because its queue is Spared.
const SparedDetail = "the server accepts nobody, but a move would cut the connections that it's serving"

// Queue is the result of watching a port's accept queue.
type Queue uint8

// The results.
const (
	Empty Queue = iota // nobody was waiting
	Moved              // the server has accepted a waiting client
	Stuck              // it hasn't
	// Spared is like Stuck, but the server keeps the VIP, because it's serving connections that couldn't linger. They'd
	// be cut, and their clients would fill the other node in turn.
	Spared
)

// AwaitAccept watches the accept queue of a port until the server accepts a client, or until the time is up.
func (s *Servers) AwaitAccept(ctx context.Context, port uint16, until time.Time) (Queue, error) {
	began := time.Now()
	backlog, err := tcpconn.ReadBacklog(ctx, port)
	if err != nil || backlog.Length == 0 {
		return Empty, err
	}
	pause := shortestPause
	for readings := 0; readings < fewestReadings || time.Now().Before(until); readings++ {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return Empty, ctx.Err()
		}
		readAt := time.Now()
		var accepted bool
		if backlog, accepted, err = backlog.Next(ctx, port); err != nil {
			return Empty, err
		}
		if s.noteMove(accepted && backlog.Length > 0).After(began) || accepted {
			return Moved, nil
		}
		pause = min(max(shortestPause, readShare*time.Since(readAt)), longestPause)
	}
	if tcpconn.Serves(ctx, s.currentVIPs().Exposed) {
		return Spared, nil
	}
	return Stuck, nil
}

// noteMove updates movedAt if moved is true, and returns it.
func (s *Servers) noteMove(moved bool) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if moved {
		s.movedAt = time.Now()
	}
	return s.movedAt
}
