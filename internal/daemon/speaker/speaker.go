// Package speaker implements the process that speaks VRRP. It controls a vrrp.Speaker as the director
// requests, and reports transitions to the director. It changes neither addresses nor the IPVS
// table, and never waits for another process.
package speaker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/vrrp"
)

// orphanGrace is how long a speaker without a supervisor waits for the director to stop the node in
// order.
const orphanGrace = 5 * time.Second

// Run speaks VRRP until ctx ends, and then hands over all routers that are master. If the channel orphaned is closed,
// the supervisor is gone and the director has to stop the node. If the director fails to stop it, or is gone too, the
// speaker hands over by itself. The flag booted means that the host has just booted: its links might have come up a
// moment ago, and the switch might not forward yet. The pulse records the heartbeats of the speaker, and shows whether
// the director is able to apply a takeover. The function oneProcessor sets or lifts a limit of one processor for the
// process.
func Run(
	ctx context.Context,
	director supervisor.Link,
	network vrrp.Network,
	booted bool,
	orphaned <-chan struct{},
	pulse *supervisor.Pulse,
	oneProcessor func(bool),
	log *slog.Logger,
) error {
	s := &server{director: director, log: log, pulse: pulse, oneProcessor: oneProcessor}
	hello := supervisor.NewHello()
	s.downtime = newDowntime(hello.Down, time.Now())
	s.speaker = vrrp.NewSpeaker(network, s.transition, log)
	s.speaker.Blocked(func(router string, now vrrp.Blocked) {
		s.send(KindBlocked, router, Blocked{Router: router, Blocked: now})
	})
	s.speaker.MasterPriorities(func(p vrrp.MasterPriority) { s.send(KindMasterPriority, p.Router, p) })
	if booted {
		s.speaker.Listen(vrrp.Listening{Since: time.Now(), Fresh: true})
	}
	applierKeepsUp := func() bool { return pulse.Late(supervisor.Applier) == 0 }
	s.speaker.Follow(applierKeepsUp)

	loop, stopLoop := context.WithCancel(context.WithoutCancel(ctx))
	defer stopLoop()
	ended := make(chan error, 1)
	go func() { ended <- s.speaker.Run(loop) }()
	leave := func() error {
		s.speaker.Heartbeat(leaveTimeout, func() { pulse.Beat(supervisor.Speaker, leaveTimeout) })
		err := s.shutdown()
		stopLoop()
		return errors.Join(err, <-ended)
	}

	s.send(supervisor.KindHello, "", hello)
	var grace <-chan time.Time
	s.beat(slowestBeat)
	for {
		// After its final handover this process cannot serve a new director. It exits, and the
		// supervisor starts another one.
		var obsolete <-chan struct{}
		if s.newDirector {
			obsolete = s.handedOver
		}
		select {
		case <-obsolete:
			stopLoop()
			return errors.Join(errNewDirector, <-ended)
		case <-ctx.Done():
			return leave()
		case err := <-ended:
			return err
		case <-orphaned:
			orphaned = nil
			grace = time.After(orphanGrace)
		case <-grace:
			log.Error("the supervisor is gone and the director process did not end the node: handing over")
			return leave()
		case m, ok := <-director.Receive():
			if !ok {
				// If only the director dies, the supervisor keeps the link open.
				log.Error("supervisor and director process are gone: handing over")
				closed := fmt.Errorf("receiving from the director process: %w", supervisor.ErrClosed)
				leaveErr := leave()
				return errors.Join(closed, leaveErr)
			}
			s.handling.Store(new(time.Now()))
			if err := s.handle(loop, m); err != nil {
				log.Warn("invalid message from the director process", "kind", m.Kind, "error", err)
			}
			s.handling.Store(nil)
			s.renewBeat()
		}
	}
}

const (
	// slowestBeat and fastestBeat limit the time between two heartbeats.
	slowestBeat = 250 * time.Millisecond
	fastestBeat = 25 * time.Millisecond
	// leaveTimeout is how long the final handover may take at the longest interval.
	leaveTimeout = 140 * time.Second
)

// beatEvery returns the time between two heartbeats. It is short enough that a hung speaker is
// replaced before a backup takes over.
func beatEvery(routers []vrrp.RouterConfig) time.Duration {
	every := slowestBeat
	for i := range routers {
		every = min(every, routers[i].Interval/2)
	}
	return max(every, fastestBeat)
}

// smallConfigure is the size in bytes up to which a configuration needs only one processor. With more, the runtime
// wakes a second thread for each advert. But large messages take long to decode and to answer, and adverts must not
// wait for them.
const smallConfigure = 4 << 10

// errNewDirector ends a speaker that has handed over for one director and gets messages from the
// next one.
var errNewDirector = errors.New("a new director process has started after this speaker handed over")

// server handles the messages of the director.
type server struct {
	speaker      *vrrp.Speaker
	handedOver   chan struct{} // closed after the final handover; nil before it is requested
	newDirector  bool          // another director has started since that request
	director     supervisor.Link
	configured   bool // a Configure has arrived
	numbersOpen  bool // the file with the sequence numbers of signed adverts is open
	pulse        *supervisor.Pulse
	oneProcessor func(bool)
	handling     atomic.Pointer[time.Time] // since when a message is being handled; nil if none is
	downtime     *downtime
	log          *slog.Logger
}

// beat makes the loop that sends the adverts send the heartbeats too. A heartbeat counts from the start of the
// message that is being handled, so that a hang there is detected as well.
func (s *server) beat(every time.Duration) {
	if s.pulse == nil {
		return
	}
	s.speaker.Heartbeat(every, func() {
		timeout := every * 5 / 2
		if since := s.handling.Load(); since != nil {
			timeout -= time.Since(*since)
		}
		if timeout > 0 {
			s.pulse.Beat(supervisor.Speaker, timeout)
		}
	})
}

// renewBeat makes the loop send a heartbeat now. A slow message has used up the time of the last one, and a speaker
// that sleeps with an overdue heartbeat counts as hung.
func (s *server) renewBeat() { s.speaker.Call(func() {}) }

func (s *server) handle(ctx context.Context, m supervisor.Message) error {
	switch m.Kind {
	case supervisor.KindHello:
		s.newDirector = s.handedOver != nil
		return s.sendState(ctx, KindState, 0 /* id */)
	case KindConfigure:
		small := len(m.Body) <= smallConfigure
		s.oneProcessor(small)
		return supervisor.Handle(m, func(c Configure) {
			forPredecessor := c.For != 0 && c.For != os.Getpid()
			if forPredecessor {
				return
			}
			s.openNumbers(c.Numbers)
			for _, name := range c.Down {
				s.speaker.Link(name, false /* up */)
			}
			s.speaker.Call(func() { s.downtime.await(c.Resume) })
			s.speaker.Set(c.Routers, c.Resume)
			s.speaker.PauseEarly(false) // a new director knows nothing of the pause
			s.configured = true
			s.beat(beatEvery(c.Routers))
		})
	case KindLink:
		return supervisor.Handle(m, func(l Link) { s.speaker.Link(l.Interface, l.Up) })
	case KindHandover:
		return supervisor.Handle(m, func(h Handover) { s.speaker.Handover(h.Routers) })
	case KindReclaim:
		return supervisor.Handle(m, func(h Handover) { s.speaker.Reclaim(h.Routers) })
	case KindStanding:
		return supervisor.Handle(m, func(st Standing) {
			if st.Preemption != nil {
				s.speaker.SetPreemption(st.Router, *st.Preemption)
			}
			s.speaker.Standing(st.Router, st.Priority, st.Ineligible)
		})
	case KindPauseEarly:
		return supervisor.Handle(m, s.speaker.PauseEarly)
	case KindStatusRequest:
		var r StatusRequest
		if err := m.Decode(&r); err != nil {
			return err
		}
		return s.sendState(ctx, KindStatus, r.ID)
	case KindShutdown:
		if s.handedOver != nil {
			return nil
		}
		s.handedOver = make(chan struct{})
		go func() {
			defer close(s.handedOver)
			if err := s.shutdown(); err != nil {
				s.log.Warn("handing over failed", "error", err)
			}
			s.send(KindStopped, "", struct{}{})
		}()
	default:
		return fmt.Errorf("unknown kind %q", m.Kind)
	}
	return nil
}

// openNumbers makes the speaker keep the sequence numbers of signed adverts in the file at path, unless path is empty.
func (s *server) openNumbers(path string) {
	if s.numbersOpen || path == "" {
		return
	}
	numbers, err := supervisor.OpenNumbers(path)
	if err != nil {
		s.log.Warn("a restarted speaker may accept recorded adverts", "error", err)
		return
	}
	s.numbersOpen = true
	s.speaker.Remember(numbers.Place)
}

// shutdown hands over all routers. The state machines limit how long that takes.
func (s *server) shutdown() error { return s.speaker.Shutdown(context.Background()) }

// sendState sends the director the state of all routers, in a message of the given kind.
func (s *server) sendState(ctx context.Context, kind string, id uint64) error {
	routers, routersErr := s.speaker.Status(ctx)
	links, linksErr := s.speaker.Links(ctx)
	lateness, latenessErr := s.speaker.Lateness(ctx)
	if err := cmp.Or(routersErr, linksErr, latenessErr); err != nil {
		return fmt.Errorf("reading the routers' state: %w", err)
	}
	key := strconv.FormatUint(id, 10) // so that it does not replace the undelivered answer to another request
	s.send(kind, key, State{
		ID:         id,
		PID:        os.Getpid(),
		At:         time.Now(),
		Configured: s.configured,
		Routers:    routers,
		Links:      links,
		Lateness:   lateness,
		Down:       s.downtime.duration(),
	})
	return nil
}

// transition reports a change of state. If From and To are equal, it is an update about the current
// state. Updates have a separate key, so that they do not replace an undelivered change.
func (s *server) transition(t vrrp.Transition) {
	s.downtime.record(t.Router, time.Now())
	key := t.Router
	if t.From == t.To {
		key += " " + t.To.String()
	}
	s.send(KindTransition, key, t)
}

func (s *server) send(kind, key string, body any) {
	if err := s.director.Send(kind, key, body); err != nil {
		s.log.Warn("sending a message to the director process failed", "kind", kind, "key", key, "error", err)
	}
}
