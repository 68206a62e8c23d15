package checker

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/track"
)

// queues applies the rule of track.Port to the other trackers that only ask whether a server on this host is alive,
// which are port checks and HTTP checks that accept any response. An overloaded server lets those time out, but keeps
// the VIP for as long as it accepts clients.
type queues struct {
	// These are the methods of track.Servers outside tests. They can be slow, so they run in the background after a check
	// has failed, and their results apply to the next ones.
	awaitAccept func(ctx context.Context, port uint16, until time.Time) (track.Queue, error)
	hasClients  func(context.Context) bool

	mu    sync.Mutex
	ports map[uint16]*portQueue
}

// portQueue is what's known about a port on which checks have failed.
type portQueue struct {
	watching   bool
	until      time.Time // when the next failure is due at the latest; nothing here applies after that
	waitsFrom  time.Time // since when clients have been waiting without being accepted; zero if none are
	movedAt    time.Time // when the server last accepted a waiting client
	hasClients bool      // the host is serving other connections
	spared     bool      // see track.Spared
}

// review returns the result that counts for a tracker's failed check.
func (q *queues) review(
	ctx context.Context, now time.Time, t healthcheck.Target, failure healthcheck.Result,
) healthcheck.Result {
	timedOut := failure.Reason == healthcheck.ReasonTimeout
	turnedAway := failure.Reason == healthcheck.ReasonClosed || failure.Reason == healthcheck.ReasonReset
	if !asksForLife(t) || (!timedOut && !turnedAway) {
		return failure
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.ports[t.Address.Port()]
	if p == nil || now.After(p.until) {
		p = new(portQueue)
		q.ports[t.Address.Port()] = p
	}
	known := *p
	if next := now.Add(2 * (t.Every + t.Timeout)); next.After(p.until) {
		p.until = next
	}
	if !p.watching {
		p.watching = true
		if timedOut {
			p.waitsFrom = now.Add(-t.Timeout)
		}
		go q.watch(ctx, t.Address.Port(), p, timedOut)
	}

	alive := healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonConnected}
	// The tracker should go down when AcceptTimeout is over, or when its own settings say so if that's later.
	furtherChecks := time.Duration(t.Fall-1) * max(t.Every, t.Timeout)
	switch {
	case turnedAway && known.hasClients: // as nginx does at its limit
		return alive
	case turnedAway:
	case now.Sub(known.movedAt) <= max(t.Every, t.Timeout):
		alive.Detail = "the server is busy with other clients"
		return alive
	case known.waitsFrom.IsZero():
	case known.spared:
		alive.Detail = track.SparedDetail
		return alive
	case now.Sub(known.waitsFrom)+furtherChecks < track.AcceptTimeout:
		return healthcheck.Result{Outcome: healthcheck.Moot, Reason: failure.Reason}
	default:
		failure.Reason = healthcheck.ReasonHangs
	}
	return failure
}

// watch keeps p up to date until its queue is empty or its checks have stopped failing.
func (q *queues) watch(ctx context.Context, port uint16, p *portQueue, timedOut bool) {
	if !timedOut {
		hasClients := q.hasClients(ctx)
		q.mu.Lock()
		defer q.mu.Unlock()
		p.hasClients, p.watching = hasClients, false
		return
	}
	for watching := true; watching; { // short watches, so that the result is there before the tracker goes down
		queue, err := q.awaitAccept(ctx, port, time.Now())
		now := time.Now()
		q.mu.Lock()
		p.spared = queue == track.Spared
		if queue == track.Moved {
			p.movedAt, p.waitsFrom = now, now
		}
		watching = err == nil && queue != track.Empty && now.Before(p.until)
		if !watching {
			p.watching, p.waitsFrom = false, time.Time{}
		}
		q.mu.Unlock()
	}
}

// asksForLife reports whether a target is a check of this host that no response can fail.
func asksForLife(t healthcheck.Target) bool {
	var options healthcheck.HTTPS // includes those of plain HTTP
	anything := healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{healthcheck.AnyStatus}}
	isHTTP := t.Type == "http" || t.Type == "https"
	acceptsAnyResponse := isHTTP && t.Options.Decode(&options) == nil && reflect.DeepEqual(options.Expect, anything)
	onlyConnects := t.Type == "tcp" && t.Options == ""
	return t.Address.Addr().IsLoopback() && !t.Leader && (acceptsAnyResponse || onlyConnects)
}
