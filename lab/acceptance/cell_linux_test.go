package acceptance

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/lab/acceptance/internal/judge"
	"github.com/haldir-lb/haldir/lab/guest"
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
	step       *judge.Step   // the one in progress, or else the last
	hold       time.Duration // how long that step is watched
	unmeasured bool          // a drill could not be measured
}

// outcome is the result of playing a cell.
type outcome struct {
	judge.Record
	Disturbed bool // the machine was too busy for the timers of the recipe
}

// play builds a fresh site, and plays an event on it.
func play(t *testing.T, p place, versions programs) outcome {
	s := &site{Site: testsite.New(t), recipe: p.row.read(t), programs: versions, recorder: &recorder{origin: time.Now()}}
	if p.column.old {
		s.Program = s.lastRelease // which does not know the key verdict
	} else {
		s.text += chatTable
	}
	s.build()
	c := &cell{site: s, hold: hold}
	if !c.awaitHealth() {
		t.Fatalf("the pair does not become OK:\n%s", c.record().Timeline())
	}
	s.recorder.with(func(r *judge.Record) { r.Ready = s.recorder.now() })

	stalled := c.watchMachine()
	stopClients := s.startClients()
	defer stopClients()
	c.pause(warmUp)
	p.column.play(c)
	c.awaitHealth()
	c.watch()
	stopClients()
	record := c.record()
	record.Leftovers = c.stopAll()
	return outcome{Record: record, Disturbed: c.unmeasured || stalled()}
}

// watchMachine returns a function that reports whether a processor has since stood still for two of three advert
// intervals. That can cause a takeover.
func (c *cell) watchMachine() (stalled func() bool) {
	var processors []*testenv.Stalls
	if _, inside := guest.Inside(); !inside { // the clock of the guest stands still with it
		processors = testenv.WatchProcessors(c)
	}
	interval := c.router().Interval
	began := time.Now()
	return func() bool {
		for at := began; at.Before(time.Now()); at = at.Add(interval) {
			stoodStill := func(s *testenv.Stalls) bool { return s.Within(at, at.Add(3*interval)) > 2*interval }
			if slices.ContainsFunc(processors, stoodStill) {
				return true
			}
		}
		return false
	}
}

func (c *cell) record() (record judge.Record) {
	c.recorder.with(func(r *judge.Record) { record = *r })
	return record
}

func (c *cell) planned(name string, action func())  { c.do(name, judge.Planned, 0, action) }
func (c *cell) slip(name string, action func())     { c.do(name, judge.Slip, 0, action) }
func (c *cell) blunder(name string, action func())  { c.do(name, judge.Blunder, c.takeover(), action) }
func (c *cell) recovery(name string, action func()) { c.do(name, judge.Recovery, 0, action) }

func (c *cell) failure(name string, allowed time.Duration, action func()) {
	c.do(name, judge.Failure, allowed, action)
}

// do watches the effect of the previous step, and takes the next one.
func (c *cell) do(name string, kind judge.Kind, allowed time.Duration, action func()) {
	if c.step != nil {
		c.watch()
	}
	c.step = &judge.Step{Name: name, Kind: kind, Allowed: allowed, Began: c.recorder.now()}
	action()
	c.step.Ended = c.recorder.now()
	c.recorder.with(func(r *judge.Record) { r.Steps = append(r.Steps, *c.step) })
}

// run runs a command of the current step, which must succeed.
func (c *cell) run(h *host, script string) { c.check(c.attempt(h, script)) }

// attempt runs a command of the current step.
func (c *cell) attempt(h *host, script string) error {
	out, err := h.Try(script)
	if out != "" {
		c.step.Output += out + "\n"
	}
	return err
}

// check notes an error of the current step.
func (c *cell) check(err error) {
	if err != nil {
		c.step.Err = err.Error()
	}
}

func (c *cell) pause(d time.Duration) { testenv.Must(c, syncx.Sleep(c.Context(), d)) }

// watch takes readings for the time of a hold.
func (c *cell) watch() {
	ticker := time.NewTicker(readingPeriod)
	defer ticker.Stop()
	for watched := time.Duration(0); watched < c.hold; watched += readingPeriod {
		<-ticker.C
		c.read()
	}
}

// awaitHealth waits until both nodes say that the pair is OK with the preferred node as master, and reports whether
// they did so in time.
func (c *cell) awaitHealth() bool {
	unwell := func(r judge.Reading) bool { return !strings.HasPrefix(r.Verdict, "OK: "+c.master.Name) }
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
	for _, h := range slices.Concat([]*host{c.backup, c.master}, c.reals) {
		if h.haldir == nil {
			continue
		}
		if err := h.haldir.Stop(); err != nil {
			leftovers = append(leftovers, h.Name+" reports "+err.Error())
		}
		if slices.Contains(c.reals, h) {
			h.Run("haldir realserver remove") // as its unit does at systemctl disable --now
		}
		leftovers = append(leftovers, h.leftovers()...)
	}
	return leftovers
}
