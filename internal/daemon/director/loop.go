package director

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

const (
	// stopSlack is added to the time that a handover may take when the node stops.
	stopSlack = time.Second
	// batchLimit is how many waiting values handleBatch handles at most, so that a flood does not block the loop.
	batchLimit = 1024
)

// schedule holds the times at which the loop must act even if nothing happens. A zero time means never.
type schedule struct {
	heartbeat time.Time
	tick      time.Time // each second, see Director.tick
	update    time.Time // when the desired state changes by itself, as in a slow start
	giveUp    time.Time // when a stop gives up waiting for the speaker's handover
	follow    time.Time // see followRoles
}

// loop is the one goroutine that owns the director's state. It has one timer, see next and advance. Everything
// else reaches it as a function in commands, see receive and do.
func (d *Director) loop(ended <-chan error) error {
	now := time.Now()
	d.due.tick = now.Add(peer.Every)
	d.sendToPeers(now)
	if d.Pulse != nil {
		d.due.heartbeat = now
	}
	defer func() { d.Pulse.Beat(supervisor.Director, endBound) }()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		now = time.Now()
		d.advance(now)
		switch {
		case d.speakerLost != nil, d.handedOver && !d.roles.releasing():
			return errors.Join(d.speakerLost, d.finish())
		case reached(d.due.giveUp, now):
			d.Log.Error("the speaker did not hand over in time")
			return d.finish()
		}
		timer.Reset(time.Until(d.next()))
		select {
		case <-timer.C:
		case command := <-d.commands:
			command()
		case err := <-ended:
			// This is a crash, not a stop. The speaker continues, and the next director adopts its roles.
			return errors.Join(errors.New("a part of the director ended unexpectedly"), err)
		}
	}
}

// next returns when advance has to run. It may return an earlier time.
func (d *Director) next() time.Time {
	next := d.due.tick
	for _, at := range []time.Time{d.due.heartbeat, d.due.update, d.due.giveUp, d.due.follow, d.roles.next(), d.splitBrain.next(), d.beacons.at} {
		next = desired.Earlier(next, at)
	}
	return next
}

// advance does everything that is due. A call too early does nothing.
func (d *Director) advance(now time.Time) {
	if reached(d.roles.next(), now) {
		d.roles.advance(now)
	}
	if reached(d.splitBrain.next(), now) {
		d.watchForMasters(now)
	}
	if reached(d.beacons.at, now) {
		d.watchBeacons(now)
	}
	if reached(d.due.follow, now) {
		d.followRoles(now)
	}
	if reached(d.due.heartbeat, now) {
		d.due.heartbeat = now.Add(d.heartbeat())
	}
	if reached(d.due.tick, now) {
		d.due.tick = now.Add(peer.Every)
		d.tick(now)
	}
	if d.roles.stale || reached(d.due.update, now) {
		d.update()
	}
}

// reached reports whether a scheduled time has come.
func reached(at, now time.Time) bool { return !at.IsZero() && !now.Before(at) }

// tick runs once a second.
func (d *Director) tick(now time.Time) {
	if d.roles.lackMaster() {
		d.requestSpeakerState(d.requests.next())
	}
	d.hearMoves(now)
	d.exchange(now)
	d.watchPair(now)
	d.outlast(now)
	if d.beacons.at.IsZero() {
		d.watchBeacons(now)
	}
	d.endMaintenance(now)
	d.offerRouters(now)
	d.undoUnconfirmed(now)
	d.rereadFiles()
	if !d.stopping {
		d.restoreRunDir()
	}
}

// stop begins a planned end of the node: the speaker hands over, and the loop ends after that.
func (d *Director) stop(reason string) {
	if d.stopping {
		return
	}
	d.Log.Info("stopping: handing over", "reason", reason)
	d.happened(journal.Event{Kind: journal.KindStop, Subject: d.config.Node, To: "stopping", Reason: reason})
	d.stopping = true
	bound := handoverBound(d.roles.effective(d.config).VRRP) + desired.ReleaseBound + stopSlack
	resign := func() {
		d.send(d.Speaker, speaker.KindShutdown, "", struct{}{})
		d.due.giveUp = time.Now().Add(bound)
	}
	if masters := d.mastersWithMoves(); len(masters) == 0 {
		resign()
	} else {
		d.parts.Go(func() {
			ctx, cancel := context.WithTimeout(d.background, max(0, stopBudget-bound))
			defer cancel()
			_, _, _ = d.prepareHandover(ctx, masters) // the node stops anyway
			_ = d.do(d.background, resign)
		})
	}
	d.notifyRoles()
}

// receive starts to pass signals, messages and events to the loop.
func (d *Director) receive(ctx context.Context, orphaned <-chan struct{}, reload <-chan os.Signal) {
	// The supervisor also holds the other ends of the links, so a link closes only after the supervisor
	// has died.
	abandoned := func() { d.stop("the supervisor is gone") }
	forward(d, ctx.Done(), nil, func() { d.stop("requested") })
	forward(d, orphaned, nil, abandoned)
	forward(d, d.Supervisor.Receive(), func(m supervisor.Message) { d.logRefused("supervisor", m, d.handleSupervisorMessage(m)) }, abandoned)
	forward(d, d.Checker.Receive(), d.handleCheckerMessages, abandoned)
	forward(d, d.Speaker.Receive(), d.handleSpeakerMessages, func() {
		d.speakerLost = fmt.Errorf("receiving from the speaker: %w", supervisor.ErrClosed)
	})
	forward(d, reload, func(os.Signal) { d.reloadBySignal(ctx) }, nil)
	forward(d, d.links.events, d.handleLinkEvents, nil)
	forward(d, d.applier.Troubles(), func(struct{}) { d.due.update = desired.Earlier(d.due.update, d.updatePriorities(time.Now())) }, nil)
	forward(d, d.claims, d.handleClaims, nil)
	forward(d, d.peers.received, func(datagram peer.Datagram) { d.verifyDatagram(time.Now(), datagram) }, nil)
}

// forward starts a goroutine that reads a channel. It runs the function handle on the loop for each value, and the
// function closed once the channel is closed. Either function may be nil if it is never needed.
func forward[T any](d *Director, from <-chan T, handle func(T), closed func()) {
	d.parts.Go(func() {
		for {
			select {
			case <-d.background.Done():
				return
			case value, ok := <-from:
				if !ok {
					_ = d.do(d.background, closed)
					return
				}
				_ = d.do(d.background, func() { handle(value) })
			}
		}
	})
}

// handleBatch handles a value and those queued behind it, so that one update of the host is enough for all of them.
func handleBatch[T any](first T, waiting <-chan T, handle func(T)) {
	handle(first)
	for range batchLimit {
		select {
		case next, ok := <-waiting:
			if !ok {
				return // forward finds the channel closed as well
			}
			handle(next)
		default:
			return
		}
	}
}

// ownName returns the name of this node. It must not run on the loop.
func (d *Director) ownName(ctx context.Context) (name string) {
	_ = d.do(ctx, func() { name = d.config.Node })
	return name
}

// do runs a function on the loop and waits for its end. After the end of the loop it
// returns the error of ctx.
func (d *Director) do(ctx context.Context, f func()) error {
	done := make(chan struct{})
	select {
	case d.commands <- func() { defer close(done); f() }:
		<-done
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fetch runs a function on the loop, like do, and returns its result.
func fetch[T any](ctx context.Context, d *Director, f func() T) (result T, err error) {
	err = d.do(ctx, func() { result = f() })
	return result, err
}

// try runs a function on the loop, like do, and returns its error.
func (d *Director) try(ctx context.Context, f func() error) error {
	failed, err := fetch(ctx, d, f)
	return errors.Join(err, failed)
}
