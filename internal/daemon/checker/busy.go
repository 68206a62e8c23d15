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

// busyServers keeps a proxy at its connection limit from losing the VIP, which would cut the connections that it's
// serving and then overload the other node.
//
// It only concerns itself with a port whose tracker accepts any HTTP response, because all that such a tracker asks is
// whether the server hangs. The kernel can answer that too.
type busyServers struct {
	// isBusy is readBusy outside tests. It can be slow, so it runs in the background after a check has failed, and its
	// result applies to the next ones.
	isBusy func(netip.AddrPort) bool

	mu      sync.Mutex
	servers map[netip.AddrPort]busyServer
}

type busyServer struct {
	reading bool
	until   time.Time // when the evidence that it's busy expires
}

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
		b.servers[t.Address] = busyServer{reading: true, until: server.until}
		nextResult := now.Add(t.Every + t.Timeout)
		go b.read(t.Address, nextResult)
	}
	if (asksForLife || onlyConnects) && now.Before(server.until) {
		return healthcheck.Result{
			Outcome: healthcheck.Pass,
			Reason:  healthcheck.ReasonConnected,
			Detail:  "the server is busy with other clients",
		}
	}
	return failure
}

func (b *busyServers) read(at netip.AddrPort, until time.Time) {
	busy := b.isBusy(at)
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.servers, at)
	if busy {
		b.servers[at] = busyServer{until: until}
	}
}

// acceptsAnyResponse reports whether a target is an HTTP check that no response can fail.
func acceptsAnyResponse(t healthcheck.Target) bool {
	var options healthcheck.HTTPS // includes those of plain HTTP
	anything := healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{healthcheck.AnyStatus}}
	isHTTP := t.Type == "http" || t.Type == "https"
	return isHTTP && t.Options.Decode(&options) == nil && reflect.DeepEqual(options.Expect, anything)
}

// readBusy reports whether the kernel shows that the server at an address has clients and isn't hung.
func readBusy(ctx context.Context, at netip.AddrPort) bool {
	queues, err := tcpconn.ReadQueues(ctx)
	listener, listens := queues.ListenerOf(at)
	if err != nil || !listens {
		return false
	}
	loads, err := queues.ReadLoads(ctx)
	// If we can't see the server's processes, another server's clients mustn't excuse it.
	alone := facts.Process{Listens: []netip.AddrPort{at}}
	if !listener.Addr.IsValid() {
		alone.Listens[0] = netip.AddrPortFrom(netip.IPv6Unspecified(), at.Port())
	}
	return err == nil && !signs.Of(listener, loads, append(facts.ListeningProcesses(), alone), signs.LongWait).Hangs()
}
