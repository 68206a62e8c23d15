package checker

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/signs"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

// turnedAway lists the reasons for which a check can fail when a server has no room for another connection.
var turnedAway = []healthcheck.Reason{healthcheck.ReasonTimeout, healthcheck.ReasonClosed, healthcheck.ReasonReset}

// watchFor is how long we watch a server that seems to hang for connections that it finishes. One that limits its
// connection rate also keeps clients waiting, but may have none open whenever we look.
const watchFor = 500 * time.Millisecond

// busyServers keeps a proxy at its connection limit from losing the VIP, which would cut the connections that it's
// serving and then overload the other node.
//
// It only concerns itself with a port whose tracker accepts any HTTP response, because all that such a tracker asks is
// whether the server hangs. The kernel can answer that too.
type busyServers struct {
	// examine is examineServer outside tests. It can be slow, so it runs in the background after a check has failed, and
	// its result applies to the next ones.
	examine func(at netip.AddrPort, timedOut bool) diagnosis

	mu      sync.Mutex
	servers map[netip.AddrPort]busyServer
}

type busyServer struct {
	reading   bool
	diagnosis diagnosis
	until     time.Time // when the diagnosis expires
}

// diagnosis is why a server doesn't answer, according to the kernel.
type diagnosis int

const (
	unclear diagnosis = iota
	busy
	hung
)

// review turns the failure of a tracker into a pass if its server is known to be busy. That includes a plain check of
// the same port, because our own requests can fill the accept queue.
func (b *busyServers) review(now time.Time, t healthcheck.Target, failure healthcheck.Result) healthcheck.Result {
	if !t.Address.Addr().IsLoopback() || !slices.Contains(turnedAway, failure.Reason) {
		return failure
	}
	asksForLife := acceptsAnyResponse(t)
	onlyConnects := t.Type == "tcp" && t.Options == ""

	b.mu.Lock()
	defer b.mu.Unlock()
	server := b.servers[t.Address]
	if asksForLife && !server.reading {
		server.reading = true
		b.servers[t.Address] = server
		nextResult := now.Add(t.Every + t.Timeout)
		go b.read(t.Address, failure.Reason == healthcheck.ReasonTimeout, nextResult)
	}
	switch {
	case !now.Before(server.until):
	case server.diagnosis == busy && (asksForLife || onlyConnects):
		const detail = "the server is busy with other clients"
		return healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonConnected, Detail: detail}
	case server.diagnosis == hung && asksForLife:
		failure.Reason = healthcheck.ReasonHangs // a timeout could be taken for a load spike
	}
	return failure
}

func (b *busyServers) read(at netip.AddrPort, timedOut bool, until time.Time) {
	found := b.examine(at, timedOut)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.servers[at] = busyServer{diagnosis: found, until: until}
}

// acceptsAnyResponse reports whether a target is an HTTP check that no response can fail.
func acceptsAnyResponse(t healthcheck.Target) bool {
	var options healthcheck.HTTPS // includes those of plain HTTP
	anything := healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{healthcheck.AnyStatus}}
	isHTTP := t.Type == "http" || t.Type == "https"
	return isHTTP && t.Options.Decode(&options) == nil && reflect.DeepEqual(options.Expect, anything)
}

// examineServer asks the kernel about the server at an address, which has just turned a check away or let it time out.
func examineServer(ctx context.Context, at netip.AddrPort, timedOut bool) diagnosis {
	queues, err := tcpconn.ReadQueues(ctx)
	listener, listens := queues.ListenerOf(at)
	// A server that accepts a connection and then doesn't answer isn't at its limit. Or it's docker-proxy, and we can't
	// see the container behind it.
	accepted := timedOut && queues[listener] == 0
	if err != nil || !listens || accepted {
		return unclear
	}
	loads, err := queues.ReadLoads(ctx)
	// If we can't see the server's processes, another server's clients mustn't excuse it.
	alone := facts.Process{Listens: []netip.AddrPort{at}}
	if !listener.Addr.IsValid() {
		alone.Listens[0] = netip.AddrPortFrom(netip.IPv6Unspecified(), at.Port())
	}
	switch {
	case err != nil:
		return unclear
	case !signs.Of(listener, loads, append(facts.ListeningProcesses(), alone), signs.LongWait).Hangs():
		return busy
	case timedOut && queues.FinishesConnections(ctx, listener, watchFor):
		return busy
	case timedOut:
		return hung
	}
	return unclear
}
