package acceptance

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

const (
	// crowd is the number of users in a peak. Those beyond the places of a proxy wait in its queue, and so do its checks.
	crowd = proxyPlaces * 17 / 10
	// visit is how long a user keeps a place. No client waits longer, because the crowd is less than twice the places.
	visit = 4 * time.Second
	// peakSettles is the time for the three moves that the manual allows.
	peakSettles = 30 * time.Second
	// slowWarning is for how long the status warns after the last slow answer.
	slowWarning = 15 * time.Second
)

// swingsInAPeak reports whether the preferred node can return before the tracker of the other one has failed too.
func (r recipe) swingsInAPeak() bool {
	return r.movesInAPeak() && r.router().Preempt && r.router().PreemptDelay == 0
}

// movesInAPeak reports whether a busy proxy fails its check. A check that only looks for a hang passes for as long as
// the proxy accepts clients, and the crowd frees places often enough for that.
func (r recipe) movesInAPeak() bool {
	var options healthcheck.HTTP
	anyAnswer := r.check().Options.Decode(&options) == nil && slices.Contains(options.Expect.Status, healthcheck.AnyStatus)
	return r.proxies() && r.checksAnswers() && !anyAnswer
}

// mostSwings returns how often the timers let the address move in a time. Each round trip takes the timeouts of the
// tracker and two elections.
func (r recipe) mostSwings(d time.Duration) int {
	roundTrip := time.Duration(r.check().Fall)*r.check().Timeout + 2*r.afterVerdict()
	return 2 * int(1+d/roundTrip)
}

// peakAtProxies sends more users to the address than a proxy admits.
func (c *cell) peakAtProxies() {
	ctx, cancel := context.WithCancel(c.Context())
	var users sync.WaitGroup
	leave := func() {
		cancel()
		users.Wait()
	}
	defer leave()

	cost := judge.Cost{Delay: visit}
	during, after := c.on(c.master).but(judge.Impaired), c.on(c.master)
	if c.movesInAPeak() {
		cost.MovesBreak = true
		during = c.onEither().withDetour(0, 3).within(peakSettles).but(judge.Impaired)
		if !c.router().Preempt {
			after = c.onEither()
		}
		after = after.within(max(c.comeback(), slowWarning))
	}
	if c.swingsInAPeak() {
		during = during.withDetour(0, c.mostSwings(peakSettles+judge.Lag)).but(judge.Unsteady)
		after = after.withDetour(0, 2) // the last failure may still take effect
		c.mayFlap = true
	}
	c.failure("a crowd comes", cost, during, func() {
		for i := range crowd {
			arrival := visit * time.Duration(i) / crowd
			users.Go(func() { c.keepVisiting(ctx, arrival) })
		}
	})
	c.recovery("it leaves", after, leave)
}

// keepVisiting is one user of the crowd. It only makes the load: the usual clients show what that costs.
func (c *cell) keepVisiting(ctx context.Context, arrival time.Duration) {
	for pause := arrival; syncx.Sleep(ctx, pause) == nil; pause = 10 * time.Millisecond {
		if conn, err := c.outside.Dial(net.Dialer{Timeout: dialTimeout}, "tcp", c.service.String()); err == nil {
			visitOnce(ctx, conn)
		}
	}
}

func visitOnce(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	// The read reports each error of the connection.
	_ = conn.SetDeadline(time.Now().Add(visit))
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	if _, err := conn.Read(make([]byte, 4096)); err == nil {
		_ = syncx.Sleep(ctx, visit)
	}
}

// peakAtRealServers makes all real servers slow. The guest cannot afford a crowd.
func (c *cell) peakAtRealServers() {
	cost := judge.Cost{Delay: slowAnswer}
	during, after := c.on(c.master), c.on(c.master)
	if c.checksAnswers() {
		during = during.but(judge.Panicking).within(c.afterSilence())
		after = after.within(c.rise())
	}
	c.failure("the servers become slow", cost, during, func() {
		for _, h := range c.reals {
			h.write("slow", "")
		}
	})
	c.recovery("they are fast again", after, func() {
		for _, h := range c.reals {
			testenv.Must(c, os.Remove(h.Disk+"/etc/slow"))
		}
	})
}
