package vrrp

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/util/timeheap"
)

const (
	// batchLen is how many datagrams are received at once.
	batchLen = 32
	// drainLen is how many batches of a link are handled before its timers. That is enough for one advert from each
	// virtual router, but few enough that a flood cannot delay our own adverts.
	drainLen = 8
)

// loop is the state of Speaker.Run. Only that goroutine touches it.
type loop struct {
	ctx     context.Context // for the keepers
	net     Network
	sink    func(Transition)
	log     *slog.Logger
	speaker *Speaker
	keepers sync.WaitGroup

	links      map[linkKey]*link
	carriers   map[string]bool // as reported by Speaker.Link, also of interfaces without routers
	routers    map[string]*router
	groups     map[string]*group
	desired    []RouterConfig    // the last Set, sorted by name
	resume     map[string]Resume // of the last Set
	configured bool              // Set was called
	// listening is when the ports given to Speaker.Listen began to receive, and reading is when the loop began to
	// read them. The first Set resets both times to zero.
	listening, reading time.Time
	settled            time.Time // when those links are sure to forward; zero if they already do
	stopping           bool
	waiting            []chan<- struct{} // calls of Shutdown

	timer       Timer
	slept       time.Duration // the last value of timer.Slept
	timers      timeheap.Queue[*router]
	turn        uint64     // number of the current iteration of run
	datagrams   []Datagram // reused for every Receive
	packet      Packet     // reused for every datagram
	sending     []*link    // with adverts to send at the end of the turn
	transitions []Transition
	actions     []Action // shared by all machines
	sweep       bool     // a router reached Init or ended a handover in this turn
	lateness    Lateness
	foresee     func(Transition) // may be nil
	foreseen    time.Time        // when the last foreseen takeover was due
	able        func() bool      // see Speaker.Follow; may be nil
	beat        func()           // see Speaker.Heartbeat; may be nil
	beatEvery   time.Duration
	blocked     bool                             // able returned false the last time
	onBlocked   func(router string, now Blocked) // may be nil
	place       func(name string) *atomic.Uint64 // see Speaker.Remember
	number      *atomic.Uint64                   // the last number that this node has sent or accepted

	updates chan linkUpdate
	ready   chan *link
}

func newLoop(ctx context.Context, s *Speaker) *loop {
	return &loop{
		ctx: ctx, net: s.net, sink: s.sink, log: slog.New(s.log), speaker: s,
		links: map[linkKey]*link{}, carriers: map[string]bool{}, routers: map[string]*router{}, groups: map[string]*group{},
		actions: make([]Action, 0, 8), datagrams: Datagrams(batchLen), place: nowhere, number: nowhere(""),
		updates: make(chan linkUpdate), ready: make(chan *link),
	}
}

func (l *loop) run(ctx context.Context) {
	l.timer = l.net.Timer()
	defer l.timer.Stop()
	l.slept = l.timer.Slept()
	var armed time.Time
	for ; ; l.turn++ {
		select {
		case <-ctx.Done():
			return
		case <-l.timer.C():
			armed = time.Time{}
			l.beginTurn()
		case k := <-l.ready:
			k.keeper.received <- l.receiveBurst(l.beginTurn(), k)
		case n := <-l.updates:
			l.updateLink(l.beginTurn(), n)
		case <-l.speaker.wake:
			now := l.beginTurn()
			// After a stall, timers come first: a query must not return an outdated role.
			if l.due(now) {
				l.advance(now)
			}
			for _, fn := range l.speaker.take() {
				fn(now, l)
			}
		}
		if now := time.Now(); l.due(now) {
			l.advance(now)
		}
		l.flush()
		if next := l.endTurn(time.Now()); !next.IsZero() && !next.Equal(armed) {
			armed = next
			l.timer.Set(armed)
		}
	}
}

// endTurn sends the heartbeat, and returns when the next turn is due. Zero means never.
func (l *loop) endTurn(now time.Time) (next time.Time) {
	if len(l.timers) > 0 {
		next = l.next(now)
	}
	if l.beat == nil {
		return next
	}
	l.beat()
	if beat := now.Add(l.beatEvery); next.IsZero() || beat.Before(next) {
		return beat
	}
	return next
}

// beginTurn returns the time of a turn. Before anything else happens in the turn, it accounts
// for a suspension of the machine.
func (l *loop) beginTurn() time.Time {
	now := time.Now()
	l.handleSuspension(now)
	return now
}

func (l *loop) due(now time.Time) bool {
	return len(l.timers) > 0 && !l.timers[0].Due.After(now)
}

// schedule sets when advance has to handle a router.
func (l *loop) schedule(r *router) {
	deadline, ok := r.machine.Deadline()
	if !ok {
		l.timers.Remove(r)
		return
	}
	r.deadline = deadline
	if at, early := r.earlyAt(); early && at.Before(deadline) {
		deadline = at
	}
	l.timers.Set(r, deadline)
}

// receiveBurst handles batches as long as they are full, up to drainLen. It returns the result of the last one.
func (l *loop) receiveBurst(now time.Time, k *link) received {
	r := l.receive(now, k)
	for i := 1; i < drainLen && r.n == batchLen; i++ {
		r = l.receive(now, k)
	}
	return r
}

// drain handles the packets that wait on a link, once in a turn.
func (l *loop) drain(now time.Time, k *link) {
	k.drained = l.turn
	for range drainLen {
		r := l.receive(now, k)
		if r.err != nil {
			k.keeper.nudge()
		}
		if r.n == 0 {
			return
		}
	}
}

// advance handles the timers that are due. It reads the waiting packets first: after a delay, a
// timer may have expired although adverts of a running master have arrived.
func (l *loop) advance(now time.Time) {
	for l.due(now) {
		r := l.timers[0].Item
		if r.link.drained != l.turn {
			l.drain(now, r.link)
			continue
		}
		if now.Before(r.deadline) {
			l.listenEarly(now, r.link)
			l.schedule(r) // it may no longer have to listen early
			continue
		}
		l.forgetArrival(now, r)
		r.noteLateness(now.Sub(r.deadline))
		if r.state() == Master {
			l.lateness.add(r.late)
		}
		l.drive(now, r, nil)
	}
	l.join(now)
}

// join sends adverts that are almost due in the same batch as the adverts of this turn.
func (l *loop) join(now time.Time) {
	if len(l.sending) == 0 {
		return
	}
	for len(l.timers) > 0 {
		r := l.timers[0].Item
		actions := r.machine.Join(now)
		if len(actions) == 0 {
			return
		}
		r.noteLateness(0)
		l.lateness.add(0)
		l.perform(r, actions)
	}
}

// step hands an event to a router that has a machine.
func (l *loop) step(now time.Time, r *router, ev Event) {
	if r.machine == nil {
		return
	}
	was := r.state()
	late := now.Sub(r.deadline)
	running := r.Queued()
	l.drive(now, r, &ev)
	// If a stalled master hears its successor before it sends its overdue advert, that advert still counts as late.
	if running && was == Master && r.state() == Backup && r.machine.reason == ReasonStalled {
		r.noteLateness(late)
		l.lateness.add(late)
	}
}

// drive lets a machine handle an event, or its timer if ev is nil, and then makes its group follow.
func (l *loop) drive(now time.Time, r *router, ev *Event) {
	from := r.machine.state
	ready := r.machine.asBackup.ready
	if ev == nil {
		r.machine.asBackup.blocked = from == Backup && l.takeoverBlocked()
		l.perform(r, r.machine.Advance(now))
	} else {
		l.perform(r, r.machine.Step(now, *ev))
	}
	if r.group != nil && (r.machine.state != from || r.machine.asBackup.ready != ready) {
		l.move(now, r, from)
	}
}

// perform collects the actions of a machine for flush.
func (l *loop) perform(r *router, actions []Action) {
	for i := range actions {
		switch a := &actions[i]; a.Kind {
		case ActionSend:
			if !r.source.IsValid() {
				continue // the router runs without a source for now, see fit
			}
			if len(r.link.outOf) == 0 && len(r.link.outToOf) == 0 {
				l.sending = append(l.sending, r.link)
			}
			out := a.Outgoing
			if r.cfg.HMAC.signs() {
				out.Message = l.sign(time.Now(), r, out.Message, cmp.Or(out.To, r.link.family.Group()))
			}
			r.link.enqueue(r, out)
		case ActionTransition:
			l.transitions = append(l.transitions, a.Transition)
			if a.Transition.From != a.Transition.To {
				r.entered[a.Transition.To]++
			}
			if !a.Transition.To.Holds() { // it stops sending, so it could not notice that the firewall is open again
				l.setBlocked(r, Blocked{In: r.blocked.In})
			}
			l.sweep = l.sweep || a.Transition.To == Init || a.Transition.From == Leaving
		}
	}
	l.schedule(r)
}

// flush sends the adverts of this turn, one batch for each link, and then reports the transitions.
// It repeats this if the end of a router lets another one start.
func (l *loop) flush() {
	for len(l.sending) > 0 || len(l.transitions) > 0 || l.sweep {
		for _, k := range l.sending {
			l.send(k)
		}
		l.sending = l.sending[:0]
		for _, t := range l.transitions {
			l.sink(t)
		}
		if len(l.transitions) > 0 {
			runtime.Gosched() // the goroutines that the sink woke up come before the log
		}
		for i := range l.transitions {
			t := &l.transitions[i]
			l.log.Debug("VRRP transition", "router", t.Router, "from", t.From.String(), "to", t.To.String(),
				"reason", string(t.Reason), "master", t.Master)
		}
		l.transitions = nil // release the memory: there may be one for each router
		if l.sweep {
			l.sweep = false
			l.finishRemovals(time.Now())
		}
	}
}

// send hands the adverts of a link to its port.
func (l *loop) send(k *link) {
	if k.port != nil {
		l.sendAll(k, k.outOf, func(i int) (int, error) {
			return k.port.Send(k.outOf[i].source, k.out[i:i+sameSource(k.outOf[i:])])
		})
		l.sendAll(k, k.outToOf, func(i int) (int, error) {
			return k.port.SendTo(k.outToOf[i].source, k.outTo[i:i+sameSource(k.outToOf[i:])])
		})
	}
	k.out = k.out[:0]
	k.outOf = k.outOf[:0]
	k.outTo = k.outTo[:0]
	k.outToOf = k.outToOf[:0]
}

// sameSource counts the routers at the start of the list that send from the same address.
func sameSource(of []*router) int {
	n := 1
	for n < len(of) && of[n].source == of[0].source {
		n++
	}
	return n
}

// sendAll sends one message for each router in the list. A router can occur more than once. If a message cannot be
// sent, sendAll continues with the next one.
func (l *loop) sendAll(k *link, of []*router, send func(i int) (int, error)) {
	for _, r := range of {
		r.sendFailed = false
	}
	for i := 0; i < len(of); {
		n, err := send(i)
		for _, r := range of[i : i+n] {
			r.sent++
		}
		i += n
		if err == nil || i == len(of) {
			continue
		}
		r := of[i]
		if r.sendProblem == "" {
			l.log.Warn("cannot send an advert", "router", r.cfg.Name, "interface", k.name, "error", err)
		}
		r.sendProblem = err.Error()
		r.sendFailed = true
		l.setBlocked(r, Blocked{In: r.blocked.In, Out: errors.Is(err, ErrFirewall) && r.state().Holds()})
		k.keeper.nudge()
		i++
	}
	for _, r := range of {
		if !r.sendFailed {
			r.sendProblem = ""
			l.setBlocked(r, Blocked{In: r.blocked.In})
		}
	}
}
