package vrrp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// ErrStopped is the error, possibly wrapped, of Speaker methods that wait for an answer after Run has returned.
var ErrStopped = errors.New("the VRRP speaker has stopped")

// Speaker runs the virtual routers of a node. Its methods can be called from any
// goroutine, before Run too.
//
// Most programs need only five of them:
//
//   - [Speaker.Run] does the work. Call it in its own goroutine.
//   - [Speaker.Set] gives it the virtual routers.
//   - [Speaker.Status] returns their states.
//   - [Speaker.Handover] makes a master resign.
//   - [Speaker.Shutdown] hands over all routers before you stop Run.
//
// A Speaker only runs the election. It's up to you to add and remove the VIPs when the callback that you passed to
// [NewSpeaker] receives a [Transition]. The remaining methods are for a daemon that also watches links, trackers and
// its own processes.
//
// Run owns all state. The other methods queue a function for it and never wait for a socket. Run sends adverts that are
// due at the same time in one batch for each interface and family, and never waits for the log or for an interface to
// be opened or checked. It starts one goroutine that writes the log, and two for each interface and family: one keeps
// the port open, the other waits for packets.
type Speaker struct {
	net  Network
	sink func(Transition) // the callback passed to NewSpeaker
	log  *asyncHandler

	wake chan struct{} // capacity 1; tells Run that queue isn't empty
	done chan struct{} // closed when Run has returned

	started atomic.Bool // Run has been called

	mu    sync.Mutex // guards queue, the functions that are waiting to be called by Run
	queue []func(now time.Time, l *loop)
}

// NewSpeaker returns a Speaker that has no routers yet and uses net for its sockets and timer. Run calls sink for each
// transition, in order, after sending the adverts that belong to that transition. sink must not block. A nil log means
// [slog.Default].
func NewSpeaker(net Network, sink func(Transition), log *slog.Logger) *Speaker {
	log = cmp.Or(log, slog.Default())
	return &Speaker{
		net:  net,
		sink: sink,
		log:  newAsyncHandler(log.Handler()),
		wake: make(chan struct{}, 1),
		done: make(chan struct{}),
	}
}

// Run runs the routers until ctx is canceled. It then stops without sending another packet, which looks like a crash to
// the other nodes, so call Shutdown first to hand over. Run can be called only once.
func (s *Speaker) Run(ctx context.Context) error {
	alreadyStarted := s.started.Swap(true)
	if alreadyStarted {
		return errors.New("running a VRRP speaker: Run was already called")
	}
	defer close(s.done)
	var logging sync.WaitGroup
	logging.Go(s.log.run)
	defer logging.Wait()
	defer s.log.stop()

	ctx, cancel := context.WithCancel(ctx)
	l := newLoop(ctx, s)
	defer l.keepers.Wait()
	defer cancel()
	l.run(ctx)
	return nil
}

// Booted tells the Speaker that the host's links may have just come up. Unless it hears an advert, a new backup then
// waits for at least a second from now, because a switch port may not be forwarding yet. Call it before the first Set.
func (s *Speaker) Booted() {
	s.post(func(now time.Time, l *loop) { l.settledAt = now.Add(carrierSettle) })
}

// Set replaces the set of routers:
//
//   - A new router starts. If the map resume contains its name, it continues the role of an earlier
//     process.
//   - A router with the same name, interface, VRID and family keeps its role and gets the
//     new parameters.
//   - A router that's no longer listed is removed. A master first resigns with priority 0 and waits until
//     it hears its successor, for at most HandoverBound.
//
// If a router's config is invalid, Status reports that as its Problem. A new router then doesn't start, and a running
// one keeps its previous config. After Shutdown, Set has no effect.
func (s *Speaker) Set(routers []RouterConfig, resume map[string]Resume) {
	routers = slices.Clone(routers)
	for i := range routers {
		routers[i].Addresses = slices.Clone(routers[i].Addresses)
		routers[i].Peers = slices.Clone(routers[i].Peers)
	}
	resume = maps.Clone(resume)
	s.post(func(now time.Time, l *loop) { l.set(now, routers, resume) })
}

// Link tells the Speaker whether an interface has a carrier. Interfaces are assumed to be up until the first call. Also
// call it when the interface's addresses change, which the Speaker otherwise takes up to a second to notice.
func (s *Speaker) Link(ifname string, up bool) {
	s.post(func(now time.Time, l *loop) { l.setCarrier(now, ifname, up) })
}

// Handover makes the named routers resign if they are master. Each sends priority 0, stays in state Leaving until a
// successor is heard, and then becomes a backup that does not preempt. If no successor appears within HandoverBound, it
// becomes master again. Handover returns immediately, and the transitions report the result.
func (s *Speaker) Handover(routers []string) { s.stepAll(routers, EventHandover) }

// Reclaim allows backups that resigned through Handover to preempt again.
func (s *Speaker) Reclaim(routers []string) { s.stepAll(routers, EventReclaim) }

// stepAll queues an event of the given kind for each named router. It skips routers that are unknown or being removed.
func (s *Speaker) stepAll(routers []string, kind EventKind) {
	routers = slices.Clone(routers)
	s.post(func(now time.Time, l *loop) {
		for _, name := range routers {
			if r := l.routers[name]; r != nil && !r.removing {
				l.step(now, r, Event{Kind: kind})
			}
		}
	})
}

// Shutdown stops all routers. Each master resigns with priority 0 and stays in state Leaving until a successor is
// heard, at most for HandoverBound. Shutdown returns when all routers are in state Init. If ctx is canceled before
// that, it returns ctx's error and the handover continues.
func (s *Speaker) Shutdown(ctx context.Context) error {
	reply := make(chan struct{})
	s.post(func(now time.Time, l *loop) { l.shutdown(now, reply) })
	select {
	case <-reply:
		return nil
	case <-s.done:
		return fmt.Errorf("shutting down: %w", ErrStopped)
	case <-ctx.Done():
		return fmt.Errorf("shutting down: waiting for successors: %w", ctx.Err())
	}
}

// Status returns a snapshot of all routers, sorted by name.
func (s *Speaker) Status(ctx context.Context) ([]RouterStatus, error) {
	read := func(now time.Time, l *loop) []RouterStatus { return l.status(now) }
	return query(ctx, s, "the VRRP status", read)
}

// Links returns the dropped-packet counters and unknown VRIDs of each interface and family in use, sorted by interface
// and family.
func (s *Speaker) Links(ctx context.Context) ([]LinkStatus, error) {
	read := func(now time.Time, l *loop) []LinkStatus { return l.linkStatus(now) }
	return query(ctx, s, "the dropped packets", read)
}

// Lateness returns a histogram of how long after their due time the adverts of all routers were sent.
func (s *Speaker) Lateness(ctx context.Context) (Lateness, error) {
	read := func(_ time.Time, l *loop) Lateness { return l.lateness }
	return query(ctx, s, "the lateness of adverts", read)
}

// query calls read on Run's goroutine and waits for its result. It fails if Run has returned or ctx is canceled first;
// what describes the result in that error.
func query[T any](
	ctx context.Context, s *Speaker, what string, read func(now time.Time, l *loop) T,
) (answer T, err error) {
	reply := make(chan T, 1)
	s.post(func(now time.Time, l *loop) { reply <- read(now, l) })
	select {
	case answer = <-reply:
		return answer, nil
	case <-s.done:
		err = ErrStopped
	case <-ctx.Done():
		err = ctx.Err()
	}
	return answer, fmt.Errorf("reading %s: %w", what, err)
}

// post queues fn to be called on Run's goroutine, and returns without waiting for it.
func (s *Speaker) post(fn func(now time.Time, l *loop)) {
	s.mu.Lock()
	s.queue = append(s.queue, fn)
	s.mu.Unlock()
	syncx.Wake(s.wake)
}

// take returns the functions that post has queued, oldest first, and empties the queue.
func (s *Speaker) take() []func(now time.Time, l *loop) {
	s.mu.Lock()
	defer s.mu.Unlock()
	queue := s.queue
	s.queue = nil
	return queue
}
