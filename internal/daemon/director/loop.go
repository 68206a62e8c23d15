package director

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// loop is the one goroutine that owns the director's state. It has one timer. Everything else reaches it as a
// command; see receive and eventLoop.do.
func (d *Director) loop(ended <-chan error) error {
	defer func() { d.Pulse.Beat(supervisor.Director, endTimeout) }()
	now := time.Now()
	d.tick = now.Add(peer.Every)
	var heartbeat time.Time
	if d.Pulse != nil {
		heartbeat = now
	}
	timer := d.Pulse.Timer()
	defer timer.Stop()
	for {
		periodic := desired.Earlier(d.tick, heartbeat)
		timer.Set(desired.Earlier(periodic, d.next(now)))
		var c command
		select {
		case <-timer.C():
		case c = <-d.commands:
			c.run()
		case err := <-ended:
			// This is a crash, not a stop. The speaker continues, and the next director adopts its roles.
			return errors.Join(errors.New("a part of the director process ended unexpectedly"), err)
		}

		now = time.Now()
		if d.Pulse != nil { // in each turn, so that the next one seldom needs a wake-up of its own
			interval := d.heartbeat(now)
			heartbeat = now.Add(interval)
		}
		d.reconcile(now)
		if c.done != nil {
			close(c.done)
		}

		switch {
		case d.speaker.lost != nil || d.handedOver():
			return errors.Join(d.speaker.lost, d.finish())
		case node.Reached(d.stop.giveUp, now):
			d.Log.Error("the speaker did not hand over in time")
			return d.finish()
		}
	}
}

// handedOver reports whether the speaker has stopped, and no address has to stay on this host any longer.
func (d *Director) handedOver() bool {
	if !d.speaker.stopped || d.roles.releasing() {
		return false
	}
	return !d.lingers.waits() && len(d.offers.Addresses) == 0
}

// next returns when the loop has to turn even if nothing happens. Zero means never.
func (d *Director) next(now time.Time) (next time.Time) {
	if d.stale(now) {
		return now
	}
	deadlines := []time.Time{
		d.host.due,
		d.tracking.due,
		d.roles.due,
		d.offers.due,
		d.lingers.Next,
		d.stop.giveUp,
		d.resources.Next(),
		d.cluster.Next(),
		d.splitBrain.Next(),
		d.logbook.Next(),
	}
	for _, at := range deadlines {
		next = desired.Earlier(next, at)
	}
	return next
}

// receive starts to pass signals, messages and events to the loop, and the goroutines that read the kernel for it.
func (d *Director) receive(ctx context.Context, orphaned <-chan struct{}, reload <-chan os.Signal) {
	l := &d.eventLoop
	// The supervisor also holds the other ends of the links, so a link closes only after the supervisor has died.
	abandoned := func() { d.beginStop("the supervisor is gone") }
	forward(l, ctx.Done(), nil, func() { d.beginStop(stopRequested) })
	forward(l, orphaned, nil, abandoned)
	forward(l, d.Supervisor.Receive(), d.handleSupervisorMessage, abandoned)
	forward(l, d.Checker.Receive(), d.handleCheckerMessages, abandoned)
	forward(l, d.Speaker.Receive(), d.handleSpeakerMessages, func() {
		d.speaker.lost = fmt.Errorf("receiving from the speaker: %w", supervisor.ErrClosed)
	})
	forward(l, reload, func(os.Signal) { go d.backend.reloadBySignal(ctx) }, nil)
	forward(l, d.links.events, d.handleLinkEvents, nil)
	forward(l, d.host.applier.Troubles(), func(struct{}) { d.tracking.stale = true }, nil)
	forward(l, d.listeners.claims.received, d.handleClaims, nil)
	forward(l, d.cluster.received, func(datagram peer.Datagram) { d.handleDatagram(datagram, time.Now()) }, nil)

	d.parts.Go(func() { d.countDraining(d.env.Background) })
	d.parts.Go(func() { d.countLingering(d.env.Background) })
	d.parts.Go(func() { d.countConnections(d.env.Background) })
	d.parts.Go(func() { watchClients(d.env.Background, d) })
	if d.Streams != nil {
		d.parts.Go(func() { d.pair.Run(d.env.Background) })
	}
}

// doUnlessStopping runs a function on the loop that changes the node, and returns its error.
func (d *Director) doUnlessStopping(ctx context.Context, f func() error) error {
	return d.doErr(ctx, func() error {
		if d.stop.begun {
			return node.ErrStopping
		}
		return f()
	})
}
