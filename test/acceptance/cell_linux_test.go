package acceptance

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

const (
	// readingPeriod is the pause between two readings.
	readingPeriod = 4 * time.Second
	// hold is how long the pair is usually watched after a step: long enough to find a report that lags too much.
	hold = 5 * readingPeriod
	// warmUp is how long the clients run before the first step.
	warmUp = 3 * time.Second
)

// cell is a site while an event happens to it.
type cell struct {
	*site
	column  column
	step    *judge.Step // the one in progress, or else the last
	hurried bool        // that step is watched only until its effect is due
}

// play builds a fresh site, and plays an event on it.
func play(t *testing.T, p place, versions programs) judge.Record {
	if p.recipe.layout.generated() {
		return playLayout(t, p, versions)
	}
	s := newSite(t, p, versions)
	s.build()
	c := &cell{site: s, column: p.column}
	if !c.awaitHealth() {
		t.Fatalf("the pair does not become OK:\n%s", c.record().Timeline())
	}
	return c.playColumn()
}

// playColumn plays the event with clients, stops haldir, and returns the record.
func (c *cell) playColumn() judge.Record {
	stopWatching := c.watchMachine()
	stopClients := c.startClients()
	defer stopClients()
	c.pause(warmUp)
	c.column.play(c)
	c.watch()
	stopWatching()
	stopClients()
	record := c.record()
	record.Leftovers = c.stopAll()
	return record
}

// watchMachine begins the time that is judged, and measures the stalls in it. stop ends that time.
func (c *cell) watchMachine() (stop func()) {
	// The cell has one processor. A stall of two advert intervals can cause a takeover.
	machine := judge.Machine{Margin: c.margin(), Tolerance: 2 * c.router().Interval}
	stalls := new(testenv.Stalls)
	if !c.inGuest() { // the clock of the guest stands still with it
		stalls = testenv.WatchProcessors(c)[0]
	}
	c.recorder.with(func(r *judge.Record) {
		r.Machine = machine
		r.Watched.From = c.recorder.now()
	})
	return func() {
		c.recorder.with(func(r *judge.Record) {
			r.Watched.Until = c.recorder.now()
			for from, until := range stalls.All() {
				r.Machine.Stalls = append(r.Machine.Stalls, judge.Period{From: c.recorder.at(from), Until: c.recorder.at(until)})
			}
		})
	}
}

func (c *cell) record() (record judge.Record) {
	c.recorder.with(func(r *judge.Record) { record = *r })
	return record
}

func (c *cell) planned(name string, e effect, action func()) {
	c.do(judge.Step{Name: name, Kind: judge.Planned, Effect: judge.Effect(e)}, action)
}

func (c *cell) failure(name string, cost judge.Cost, e effect, action func()) {
	c.do(judge.Step{Name: name, Kind: judge.Failure, Cost: cost, Effect: judge.Effect(e)}, action)
}

func (c *cell) slip(name string, e effect, action func()) {
	c.do(judge.Step{Name: name, Kind: judge.Slip, Effect: judge.Effect(e)}, action)
}

func (c *cell) recovery(name string, e effect, action func()) {
	c.do(judge.Step{Name: name, Kind: judge.Recovery, Effect: judge.Effect(e)}, action)
}

// hurry lets the next step follow as soon as the effect of the last one has been seen.
func (c *cell) hurry() { c.hurried = true }

// do watches the effect of the previous step, and takes the next one.
func (c *cell) do(step judge.Step, action func()) {
	if c.step != nil {
		c.watch()
	}
	c.step = &step
	c.hurried = false
	switch {
	case c.layout.has(jobNodes): // the sync misses the newest connections, unless they go to the successor's server
		step.Cost.MovesBreak = c.layout.has(threeEqual, mixedServices)
		step.Cost.MovesKeep = syncedAge
		if !c.layout.has(threeEqual) {
			step.Cost.MovesOnly = c.reals[len(c.reals)-1].Name // the second service's server
		}
	case !c.lingers():
		step.Cost.MovesBreak = true
	}
	step.Cost.MovesFlows = c.column.movesFlows
	step.Began = c.recorder.now()
	action()
	step.Ended = c.recorder.now()
	c.recorder.with(func(r *judge.Record) { r.Steps = append(r.Steps, step) })
}

func (c *cell) pause(d time.Duration) { testenv.Must(c, syncx.Sleep(c.Context(), d)) }

// watch takes readings until the last step has been watched for long enough.
func (c *cell) watch() {
	ticker := time.NewTicker(readingPeriod)
	defer ticker.Stop()
	for {
		<-ticker.C
		now := c.recorder.now()
		c.read()
		if now >= c.endOfWatch() {
			return
		}
	}
}

func (c *cell) endOfWatch() judge.Moment {
	due := c.step.Ended + c.step.Effect.Within
	if c.hurried {
		return due + c.margin() + time.Second
	}
	// Connections and reports need time to show the cost of a late move. A pair that keeps moving must not keep the cell.
	lastMove := min(c.recorder.lastAddressChange(), due)
	return max(c.step.Ended+hold, due+judge.Notice, lastMove+judge.Lag)
}

// awaitHealth waits until all nodes say that the pair is OK with the preferred node as master, and reports whether
// they did so in time.
func (c *cell) awaitHealth() bool {
	unwell := func(r judge.Reading) bool {
		onlyLogged := r.Verdict == loggedOnly
		return !r.OK || (!onlyLogged && !strings.HasPrefix(r.Verdict, "OK: "+c.master.Name))
	}
	deadline := time.Now().Add(c.router().PreemptDelay + testenv.Patience)
	for slices.ContainsFunc(c.read(), unwell) {
		if time.Now().After(deadline) {
			return false
		}
		c.pause(readingPeriod / 2)
	}
	return true
}

// stopAll stops haldir on all hosts, and returns what it has left there.
func (c *cell) stopAll() (leftovers []string) {
	servers := slicesx.Filter(c.reals, func(h *host) bool { return !slices.Contains(c.nodes(), h) })
	for _, h := range slices.Concat(c.nodes()[1:], []*host{c.master}, servers) {
		if h.haldir == nil {
			continue
		}
		if err := h.haldir.Stop(); err != nil {
			leftovers = append(leftovers, h.Name+" reports "+err.Error())
		}
		if slices.Contains(servers, h) {
			h.Run("haldir realserver remove") // as its unit does at systemctl disable --now
		}
		leftovers = append(leftovers, h.leftovers()...)
	}
	return leftovers
}
