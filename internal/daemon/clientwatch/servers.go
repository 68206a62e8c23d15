package clientwatch

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/preflight"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// answerTimeout is how long we wait for a UDP server on this host to answer a test request.
	answerTimeout = time.Second
	// misansweredAfter is how many tests in a row must get no answer from the VIP before we report that a UDP server
	// answers from the wrong address.
	misansweredAfter = 2
)

// Mistake is a mistake in how a tracked server on this host, such as a proxy, is set up.
type Mistake struct {
	Target string // what the server's tracker checks; see config.Tracker.Target
	// Misdirected is true if the tracker checks an address that the server doesn't listen on. That only matters while
	// the tracker is down.
	Misdirected bool
	Text        string // describes the mistake and its remedy
}

// localServers takes a closer look at the tracked servers on this host whose sockets alone don't show whether clients
// get answers. The zero value is ready to use.
type localServers struct {
	// onPort caches serversOnPort for each socket that listens somewhere other than where its tracker checks. Finding
	// the servers' names is expensive, because it means reading every process's files.
	onPort map[netip.AddrPort][]facts.Server
	// failures counts, for each VIP and port, how many tests in a row got no answer from there.
	failures map[netip.AddrPort]int
}

// examine returns the mistakes in how the tracked servers are set up. It sends a request to each UDP server that's
// still untested, and marks its entry in clientPorts as open if it answers from the VIP.
func (s *localServers) examine(ctx context.Context, c *config.Config, clientPorts []doctor.ClientPort) (all []Mistake) {
	before := *s
	s.onPort = make(map[netip.AddrPort][]facts.Server)
	s.failures = make(map[netip.AddrPort]int)
	for i := range clientPorts {
		e := &clientPorts[i]
		if !e.Missed.IsValid() && !e.Untested.IsValid() {
			continue
		}
		t := trackerOf(c, e.Target)
		if e.Missed.IsValid() {
			servers, known := before.onPort[e.Missed]
			if !known {
				servers = serversOnPort(e.Missed)
			}
			s.onPort[e.Missed] = servers
			text := preflight.Misdirected(t, servers)
			all = append(all, Mistake{Target: e.Target, Misdirected: true, Text: text})
			continue
		}
		answered, misanswered := testSource(ctx, t, e.Untested, e.Own)
		switch {
		case answered && !e.FirewallUnclear:
			e.State = doctor.Open
			e.What = fmt.Sprintf("a server answered at %s", e.Untested)
		case misanswered:
			s.failures[e.Untested] = before.failures[e.Untested] + 1
		}
		if s.failures[e.Untested] >= misansweredAfter {
			text := fmt.Sprintf("the server that %s checks gives no answer from %s: "+
				"it probably answers from another address, which clients ignore", t.Name(), e.Untested)
			text += phrase.Remedy("configure it to bind that address; in Unbound, set interface-automatic: yes")
			all = append(all, Mistake{Target: e.Target, Text: text})
		}
	}
	return all
}

// trackerOf returns the first tracker in the config that checks target, or the zero Tracker.
func trackerOf(c *config.Config, target string) config.Tracker {
	hasTarget := func(t config.Tracker) bool { return t.Target() == target }
	for _, v := range c.Blocks() {
		if t, found := slicesx.Find(c.Trackers(v), hasTarget); found {
			return t
		}
	}
	return config.Tracker{}
}

// serversOnPort returns the server that listens at the given address, followed by the other TCP sockets on the same
// port. If it isn't a TCP server, the result is a single entry without a name.
func serversOnPort(at netip.AddrPort) []facts.Server {
	all, _ := facts.Servers() // ignore errors, because the names only improve the advice
	server, found := slicesx.Find(all, func(s facts.Server) bool { return s.At == at })
	if !found {
		return []facts.Server{{At: at}}
	}
	others := slicesx.Filter(all, func(s facts.Server) bool { return s.At.Port() == at.Port() && s != server })
	return append([]facts.Server{server}, others...)
}

// testSource tests whether a UDP server on this host answers from the VIP, by sending the tracker's request there. The
// request comes from loopback, so a server that lets the kernel pick the source address answers from loopback, and the
// check ignores that answer just as a client would. own is a permanent address on the VIP's interface to try as a
// second source, or zero. misanswered is true if the request to the VIP times out but one to loopback gets an answer.
func testSource(
	ctx context.Context, t config.Tracker, vip netip.AddrPort, own netip.Addr,
) (answered, misanswered bool) {
	loopback := netip.IPv6Loopback()
	if vip.Addr().Is4() {
		loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	ask := func(from, to netip.Addr) (result healthcheck.Result) {
		target := healthcheck.Target{
			ID:      t.Name(),
			Type:    t.Check.Type,
			Options: t.Check.Options,
			Address: netip.AddrPortFrom(to, vip.Port()),
			Source:  from.String(),
			Every:   inspectEvery,
			Timeout: answerTimeout,
			Rise:    1,
			Fall:    1,
		}
		keep := func(_ healthcheck.Target, r healthcheck.Result, _ time.Duration) { result = r }
		// After an error there is no result.
		_ = healthcheck.Once(ctx, []healthcheck.Target{target}, slog.New(slog.DiscardHandler), keep)
		return result
	}
	atVIP := ask(loopback, vip.Addr())
	if atVIP.Reason == healthcheck.ReasonTimeout && own.IsValid() {
		// Some servers send their answer out through the VIP's interface, from where it can't reach loopback.
		atVIP = ask(own, vip.Addr())
	}
	switch atVIP.Reason {
	case healthcheck.ReasonAnswered:
		return true, false
	case healthcheck.ReasonTimeout:
		atLoopback := ask(loopback, loopback)
		misanswered = atLoopback.Reason == healthcheck.ReasonAnswered
		return false, misanswered
	}
	return false, false
}
