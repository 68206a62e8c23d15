package clientwatch

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/preflight"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// answerTimeout is how long a server on this host may take to answer a datagram.
	answerTimeout = time.Second
	// misansweredAfter is how many tests in a row must fail before the server is blamed.
	misansweredAfter = 2
)

// Mistake is a mistake in the setup of a tracked server on this host.
type Mistake struct {
	Target string // the target of the tracker; see config.Tracker.Target
	// Misdirected is true if the tracker asks where the server does not listen. That matters only while it is down.
	Misdirected bool
	Text        string // describes the mistake and its remedy
}

// localServers examines the tracked servers whose sockets are not enough evidence. The zero value is ready to use.
type localServers struct {
	// onPort caches serversOnPort for each socket that a tracker misses. Finding their names is expensive, because it
	// reads the files of all processes.
	onPort map[netip.AddrPort][]facts.Server
	// failures counts, for each virtual address, the tests in a row that got no answer from it.
	failures map[netip.AddrPort]int
}

// examine returns the mistakes of the tracked servers, and opens the client ports whose servers pass a test.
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
		case answered:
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

func trackerOf(c *config.Config, target string) config.Tracker {
	hasTarget := func(t config.Tracker) bool { return t.Target() == target }
	for _, v := range c.Blocks() {
		if t, found := slicesx.Find(c.Trackers(v), hasTarget); found {
			return t
		}
	}
	return config.Tracker{}
}

// serversOnPort returns the server at a socket, followed by the other TCP servers that use its port. The server has no
// name if it isn't a TCP server.
func serversOnPort(at netip.AddrPort) []facts.Server {
	all, _ := facts.Servers() // only for better advice
	server, found := slicesx.Find(all, func(s facts.Server) bool { return s.At == at })
	if !found {
		return []facts.Server{{At: at}}
	}
	return append([]facts.Server{server}, preflight.OthersOnPort(server, all)...)
}

// testSource sends the request of a tracker to a virtual address of this host. The request comes from loopback, so a
// server that leaves the choice to the kernel answers from there, and the check ignores that as a client would.
// The result misanswered is true if the request to the virtual address times out, but one to loopback gets an answer.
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
		// Some servers answer through the interface of the virtual address, which does not lead to loopback.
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
