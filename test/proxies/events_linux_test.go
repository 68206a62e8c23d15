package proxies

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// outcomeTimeout is several times what any outcome needs. It's shorter than the linger, whose end frees every client.
	outcomeTimeout = 25 * time.Second
	// watchTime is how long we watch for something that mustn't happen. A hang is found in half that time.
	watchTime = 8 * time.Second
)

// flaw is a way in which a cell can go wrong.
type flaw string

const (
	moved          flaw = "moved"           // the VIP left a proxy that works
	unserved       flaw = "unserved"        // new clients got no answer
	keepAliveStuck flaw = "keep-alive-hung" // that client got no more answers
	streamStuck    flaw = "stream-hung"     // nor did that one
	failed         flaw = "failed"          // a request failed
	cut            flaw = "cut"             // a connection that the proxy was serving broke
	refused        flaw = "refused"         // haldir wouldn't hand over
	logged         flaw = "logged"          // the proxy logged haldir's checks
	passedOn       flaw = "passed-on"       // they reached the backend
	heldUp         flaw = "held-up"         // they kept an old worker from exiting
)

// event is something that happens to web1's proxy.
type event struct {
	name string
	play func(*pair)
	// onlyProbes turns off the comparison of the nodes' answers, whose requests are meant to reach the backend.
	onlyProbes bool
}

var events = []event{
	{name: "quiet-hang", play: (*pair).quietHang},
	{name: "limit", play: (*pair).limit},
	{name: "idle", play: (*pair).idle, onlyProbes: true},
	{name: "kill", play: func(p *pair) { p.fails(p.web1.proxy.Kill) }},
	{name: "hang", play: func(p *pair) { p.fails(p.web1.proxy.Suspend) }},
	{name: "slow", play: func(p *pair) {
		p.harmless(func() { p.delay.Store(int64(4 * time.Second)) })
		p.expect(moved, p.clients.fresh.read().web2 == 0)
	}},
	{name: "peak", play: (*pair).peak},
	{name: "reload", play: func(p *pair) {
		p.harmless(func() { p.web1.Run(p.server.reload) })
		p.expect(moved, p.clients.fresh.read().web2 == 0)
	}},
	{name: "handover", play: func(p *pair) {
		p.harmless(func() {
			_, err := p.web1.Try("haldir failover")
			p.expect(refused, err == nil)
		})
		p.expect(unserved, p.clients.fresh.read().web2 > 0)
		p.expect(cut, p.clients.keepAlive.read().web2 == 0)
	}},
}

func (p *pair) expect(otherwise flaw, ok bool) {
	if !ok && !slices.Contains(p.flaws, otherwise) {
		p.flaws = append(p.flaws, otherwise)
	}
}

// within reports whether a condition is met in time.
func (p *pair) within(timeout time.Duration, met func() bool) bool {
	ctx, cancel := context.WithTimeout(p.Context(), timeout)
	defer cancel()
	for !met() {
		if syncx.Sleep(ctx, 50*time.Millisecond) != nil {
			return met()
		}
	}
	return true
}

func (p *pair) watch() { _ = syncx.Sleep(p.Context(), watchTime) }

// startClients returns when web1 has answered each kind of client.
func (p *pair) startClients() {
	c := p.clients
	c.startFresh()
	c.startKeepAlive()
	c.startStream()
	p.awaitWeb1(&c.fresh, &c.keepAlive, &c.stream)
}

func (p *pair) awaitWeb1(all ...*tally) {
	for _, t := range all {
		p.Await("an answer through web1", func() (string, bool) { return "none", t.read().web1 > 0 })
	}
}

// expectAnswers expects each kind of client to get an answer from now on, through whichever node.
func (p *pair) expectAnswers() {
	now := time.Now()
	expect := func(otherwise flaw, t *tally) {
		answered := func() bool { return t.read().answeredAt.After(now) }
		p.expect(otherwise, p.within(time.Until(now.Add(outcomeTimeout)), answered))
	}
	expect(unserved, &p.clients.fresh)
	expect(keepAliveStuck, &p.clients.keepAlive)
	expect(streamStuck, &p.clients.stream)
}

// fails expects all clients to end up on web2.
func (p *pair) fails(fault func()) {
	p.startClients()
	fault()
	c := p.clients
	p.within(outcomeTimeout, func() bool {
		return min(c.fresh.read().web2, c.keepAlive.read().web2, c.stream.read().web2) > 0
	})
	p.expect(unserved, c.fresh.read().web2 > 0)
	p.expect(keepAliveStuck, c.keepAlive.read().web2 > 0)
	p.expect(streamStuck, c.stream.read().web2 > 0)
}

// quietHang leaves it to haldir's own checks to find the hang, because no client sends anything.
func (p *pair) quietHang() {
	p.clients.startStream()
	p.awaitWeb1(&p.clients.stream)
	p.web1.proxy.Suspend()
	p.expect(unserved, p.within(outcomeTimeout, p.web2.holdsVIP))
	resumed := func() bool { return p.clients.stream.read().web2 > 0 }
	p.expect(streamStuck, p.within(outcomeTimeout, resumed))
}

// harmless expects a step to cost no request and no stream.
func (p *pair) harmless(step func()) {
	p.startClients()
	step()
	p.watch()
	p.expectAnswers()
	p.expect(failed, p.clients.fresh.read().failures+p.clients.keepAlive.read().failures == 0)
	p.expect(cut, p.clients.stream.read().failures == 0)
}

// limit fills the proxy with streams, none of which may break.
func (p *pair) limit() {
	p.startClients()
	c := p.clients
	ctx, leave := context.WithCancel(p.Context())
	defer leave()
	var served []*tally
	for {
		t := new(tally)
		c.running.Go(func() { c.get(ctx, c.transport(false), streamPath, t) })
		// A stream that's only slow to start mustn't pass for the limit.
		p.within(watchTime, func() bool { return t.read() != results{} || c.fresh.read().web2 > 0 })
		if t.read().web1 == 0 {
			break
		}
		if served = append(served, t); len(served) > 3*places {
			p.Fatal("the proxy has no connection limit")
		}
	}
	if p.server.stopsAccepting {
		p.expect(unserved, p.within(outcomeTimeout, func() bool { return c.fresh.read().web2 > 0 }))
	}
	p.watch()
	for _, t := range append(served, &c.stream) {
		p.expect(cut, t.read().failures == 0)
	}
	leave()
	p.expectAnswers()
}

// peak sends a crowd that overflows the proxy's queue. It keeps accepting clients, so it keeps the VIP.
func (p *pair) peak() {
	p.startClients()
	c := p.clients
	p.delay.Store(int64(time.Second))
	ctx, leave := context.WithCancel(p.Context())
	var crowd tally
	via := c.transport(false)
	for range 3 * places {
		c.repeat(ctx, func() { c.get(ctx, via, "/crowd", &crowd) })
	}
	p.watch()
	leave()
	p.expectAnswers()
	p.expect(moved, crowd.read().web2+c.fresh.read().web2 == 0)
	p.expect(cut, c.stream.read().failures == 0)
}

// idle looks for traces of haldir's checks while there are no clients.
func (p *pair) idle() {
	logs, contacts := p.logs(), p.contacts.Load()
	p.watch()
	p.expect(logged, p.logs() == logs)
	p.expect(passedOn, p.server.passesOn || p.contacts.Load() == contacts)

	var workers string
	if p.server.replacesWorkers {
		workers = strings.Join(strings.Fields(p.web1.Run("pgrep -P $(pgrep -ox "+p.server.process+")")), " ")
	}
	p.web1.Run(p.server.reload)
	p.expect(heldUp, p.within(outcomeTimeout, func() bool {
		return p.web1.Run("for pid in "+workers+"; do [ ! -e /proc/$pid ] || echo $pid; done") == ""
	}))

	// This also shows that we're reading the right log.
	logs = p.logs()
	p.clients.startFresh()
	p.Await("a request in the log", func() (string, bool) { return logs, p.logs() != logs })
	p.expect(moved, p.web1.holdsVIP())
}
