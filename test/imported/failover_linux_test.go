package imported

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	allCells = flag.Bool("all", false, "make TestFailoverIsNoWorse play every cell instead of a sample")
	atOnce   = flag.Int("at-once", 16, "how many cells TestFailoverIsNoWorse plays at the same time")
)

// sample is what CI plays. It has every event and kind of hook, but no track_process, which fails in a container.
var sample = []string{
	"killall/preempt/restart-hooks/restart-daemon",
	"killall/nopreempt/no-hooks/restart-server",
	"weighted-killall/preempt/no-hooks/kill-server",
	"script/nopreempt/start-hooks/kill-server",
	"untracked/preempt/stop-hooks/reboot",
}

const (
	// quietTime is longer than the slowest reaction, which is two seconds for a tracker and 3.6 s for a preemption.
	quietTime = 7 * time.Second
	// settleTimeout ends a step in which the VIP keeps moving, or the two programs leave it on different nodes.
	settleTimeout = 25 * time.Second
	// jitter is how much longer an outage may be under haldir, because no two runs of a script take the same time.
	jitter = 400 * time.Millisecond
	// rounds is how often a cell is played before it fails.
	rounds = 3
)

// TestFailoverIsNoWorse plays the usual shapes of keepalived.conf through each event, under keepalived and after the
// import under haldir. Haldir must not move the VIP more often, leave it on another node, or serve fewer clients.
func TestFailoverIsNoWorse(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "keepalived", "keepalived")
	testenv.Program(t, "keepalived", "killall")
	testenv.Program(t, "haproxy", "haproxy")
	haldir := testenv.Haldir(t)
	stalls := new(testenv.Stalls)
	stalls.WatchThread(t)

	var all sync.WaitGroup
	slots := make(chan struct{}, *atOnce) // cells mostly wait, so -parallel would be too low
	unknown := slices.Clone(sample)
	for _, s := range shapes() {
		for _, e := range events {
			name := s.String() + "/" + e.name
			unknown = slices.DeleteFunc(unknown, func(other string) bool { return other == name })
			if !*allCells && !slices.Contains(sample, name) {
				continue
			}
			c := &cell{haldir: haldir, stalls: stalls, shape: s, steps: append([]step{joining}, e.steps...)}
			slots <- struct{}{}
			all.Go(func() {
				defer func() { <-slots }()
				t.Run(name, c.judge)
			})
		}
	}
	all.Wait()
	if len(unknown) > 0 {
		t.Errorf("the sample names cells that don't exist: %q", unknown)
	}
}

// cell is one shape in one event.
type cell struct {
	haldir string
	stalls *testenv.Stalls
	shape  shape
	steps  []step

	theirs, ours []run // one for each round so far
}

// run has the outcome of each step under one program.
type run []outcome

// outcome is what clients have noticed of a step. Its times count from the start of the step.
type outcome struct {
	holders             string // in the end
	moves, lost, broken []time.Duration
	stalled             time.Duration // how long the machine was too busy while requests were being lost
}

func (o outcome) String() string {
	const format = "VIP on %s, moves %s, lost requests %s, broken connections %s"
	return fmt.Sprintf(format, o.holders, summarize(o.moves), summarize(o.lost), summarize(o.broken))
}

// summarize says how many times there are, and when.
func summarize(times []time.Duration) string {
	switch len(times) {
	case 0:
		return "0"
	case 1:
		return fmt.Sprintf("1 (at %.1f s)", times[0].Seconds())
	}
	return fmt.Sprintf("%d (%.1f to %.1f s)", len(times), slices.Min(times).Seconds(), slices.Max(times).Seconds())
}

func (r run) moves() (sum int) {
	for _, o := range r {
		sum += len(o.moves)
	}
	return sum
}

// judge plays the cell until haldir has done as well as keepalived. One round can't convict it, because under either
// program, a poll can happen to fall into the gap of a restart.
func (c *cell) judge(t *testing.T) {
	if c.shape.tracker.kind == trackProcess {
		testenv.Needs(t, "process-events", processEvents())
	}
	passed := false
	for round := 1; !passed && round <= rounds && !t.Failed(); round++ {
		t.Run(fmt.Sprint("round-", round), func(t *testing.T) {
			imported := c.play(t)
			passed = c.acquitted()
			if !passed && round == rounds {
				t.Errorf("haldir did worse than keepalived in %d rounds, with\n%s", rounds, imported)
			}
		})
	}
}

// acquitted reports whether any run of haldir is as good as a run in which keepalived had no bad luck, which is one
// with its fewest moves.
func (c *cell) acquitted() bool {
	fewest := slices.MinFunc(c.theirs, func(a, b run) int { return a.moves() - b.moves() }).moves()
	for _, theirs := range c.theirs {
		asGood := func(ours run) bool { return len(c.shortfalls(theirs, ours)) == 0 }
		if theirs.moves() == fewest && slices.ContainsFunc(c.ours, asGood) {
			return true
		}
	}
	return false
}

// shortfalls lists the ways in which haldir did worse.
func (c *cell) shortfalls(theirs, ours run) (all []string) {
	spared := false
	for i, s := range c.steps {
		k, h := theirs[i], ours[i]
		allowance := jitter + h.stalled
		if s.polled { // keepalived's next poll may have been just ahead, and haldir's just past
			allowance += c.shape.tracker.every
		}
		add := func(worse bool, how string) {
			if worse {
				all = append(all, fmt.Sprintf("after %s, haldir %s", s.name, how))
			}
		}
		add(len(h.moves) > len(k.moves), "moves the VIP more often")
		// If the server is back before the other node has taken over, haldir stays master, which clients are better off with.
		spared = len(h.moves) == 0 && (spared || (len(k.moves) > 0 && len(h.lost) <= len(k.lost)))
		add(h.holders != k.holders && !spared, "leaves the VIP elsewhere")
		add(len(h.lost) > len(k.lost)+int(allowance/requestEvery), "loses more requests")
		add(len(h.broken) > len(k.broken), "breaks more connections")
	}
	return all
}

// play adds a round on two fresh pairs, and returns haldir's config. The pairs take each step at the same time, so they
// meet the same load and their clients send the same number of requests.
func (c *cell) play(t *testing.T) (imported string) {
	theirs, ours := newPair(t, c.haldir, c.shape), newPair(t, c.haldir, c.shape)
	ours.switchToHaldir()
	both := func(do func(*pair)) {
		var pairs sync.WaitGroup
		pairs.Go(func() { do(theirs) })
		pairs.Go(func() { do(ours) })
		pairs.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}
	both(func(p *pair) { p.lvs1.boot(longUp) })
	both(func(p *pair) {
		p.Await("lvs1 to serve", func() (string, bool) { return "the VIP on " + p.holders(), p.clients.served() })
	})

	stopTheirs, stopOurs := theirs.clients.start(t), ours.clients.start(t)
	settle(theirs, ours, time.Second) // lvs1's hook may still be running
	k, h := make(run, len(c.steps)), make(run, len(c.steps))
	times := []time.Time{time.Now()}
	for i, s := range c.steps {
		both(s.do)
		settle(theirs, ours, quietTime+rand.N(2*time.Second)) // so that each round meets the timers in another phase
		k[i].holders, h[i].holders = theirs.holders(), ours.holders()
		times = append(times, time.Now())
	}
	stopTheirs()
	stopOurs()

	var report []string
	for i, s := range c.steps {
		c.count(&k[i], theirs.clients, times[i], times[i+1])
		c.count(&h[i], ours.clients, times[i], times[i+1])
		const format = "%s, at %s\n\tkeepalived: %v\n\thaldir:     %v"
		report = append(report, fmt.Sprintf(format, s.name, times[i].Format("15:04:05.000"), k[i], h[i]))
	}
	t.Log(strings.Join(append(report, c.shortfalls(k, h)...), "\n"))
	c.theirs, c.ours = append(c.theirs, k), append(c.ours, h)
	return ours.imported
}

// settle waits until nothing has changed for a while. A program may take its time to bring the VIP to the same node.
func settle(theirs, ours *pair, while time.Duration) {
	began := time.Now()
	for ticks := time.Tick(requestEvery); time.Since(began) < settleTimeout; <-ticks {
		quiet := min(time.Since(began), theirs.clients.quietFor(), ours.clients.quietFor())
		if quiet >= while && theirs.holders() == ours.holders() {
			return
		}
	}
}

// count adds what clients noticed between two times to an outcome. They must have stopped.
func (c *cell) count(o *outcome, seen *clients, from, to time.Time) {
	within := func(times []time.Time) (offsets []time.Duration) {
		for _, at := range times {
			if at.After(from) && at.Before(to) {
				offsets = append(offsets, at.Sub(from))
			}
		}
		return offsets
	}
	o.moves, o.lost, o.broken = within(seen.moves), within(seen.lost), within(seen.broken)
	for _, offset := range o.lost {
		sent := from.Add(offset)
		o.stalled += c.stalls.Within(sent, sent.Add(requestEvery))
	}
}
