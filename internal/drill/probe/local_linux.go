package probe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// firstAnswerTimeout is how long a service may take to answer for the first time.
	firstAnswerTimeout = 5 * time.Second
	pollInterval       = 10 * time.Millisecond
)

// On returns a probe that sends from this process. On a node, s lists the VIPs that it may take over.
func On(s Standby) Prober { return newLocal(s) }

func newLocal(s Standby) *local { return &local{standby: s, maxDelay: defaultMaxDelay} }

// local is a Prober that sends from this process.
type local struct {
	standby  Standby
	restore  func() error  // undoes Standby.accept
	maxDelay time.Duration // how long a thread may be delayed before the probe counts as blind
	begin    time.Time
	options  Options
	streams  []*stream
	lasting  []Lasting // for each stream
	// returning waits until the connections for the return are open. It is nil until BeforeReturn is called.
	returning func() (Lasting, error)
	// untested contains a sentence for each target without a route.
	untested []string

	// stop ends the requests and waits for their outcomes. It returns the times in which the network of this machine
	// had a problem.
	stop func() []blindPeriod
}

// Start implements Prober.
func (l *local) Start(ctx context.Context, o Options) (err error) {
	if l.streams != nil {
		return errors.New("the probe was already started")
	}
	if l.options, err = o.Checked(); err != nil {
		return err
	}
	if l.restore, err = l.standby.accept(l.options.Targets); err != nil {
		return err
	}
	l.begin = time.Now()
	for i, t := range l.options.Targets {
		isLast := i == len(l.options.Targets)-1
		othersRemain := len(l.streams) > 0 || !isLast
		s, err := newStream(t, l.options.Timeout, l.begin)
		// A machine without IPv6 still probes the IPv4 addresses.
		if errors.Is(err, errNoRoute) && othersRemain {
			l.untested = append(l.untested, fmt.Sprintf("The service at %s was not probed: %v.", t.Address, err))
			continue
		}
		if err != nil {
			for _, s := range l.streams {
				s.close()
			}
			err = fmt.Errorf("probing %s: %w", t.Address, err)
			return errors.Join(err, l.restore())
		}
		s.maxDelay = l.maxDelay
		_, s.standby = l.standby[t.Address.Addr()]
		l.streams = append(l.streams, s)
	}
	l.send(context.WithoutCancel(ctx))
	if err = l.awaitReady(ctx); err != nil {
		_, _, _ = l.Stop(ctx)
	}
	return err
}

// send starts the streams, and watches the network until they have ended.
func (l *local) send(ctx context.Context) {
	watching, stopWatching := context.WithCancel(ctx)
	problems := make(chan []blindPeriod, 1)
	go func() { problems <- watchNetwork(watching, l.begin, l.streams) }()
	sending, stopSending := context.WithTimeout(ctx, l.options.Longest)
	var running sync.WaitGroup
	for _, s := range l.streams {
		running.Go(func() { s.run(sending) })
	}
	l.stop = sync.OnceValue(func() []blindPeriod {
		stopSending()
		running.Wait()
		stopWatching()
		return <-problems
	})
}

// awaitReady waits until every target has answered, and then opens the connections that stay open until the end.
func (l *local) awaitReady(ctx context.Context) error {
	timeout := max(firstAnswerTimeout, 2*l.options.Timeout)
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, s := range l.streams {
		for s.counted.answered.Load() == 0 {
			if err := syncx.Sleep(bounded, pollInterval); err != nil {
				why := "no answer"
				if latest := s.counted.why.Load(); latest != nil {
					why = *latest
				}
				return fmt.Errorf("%s does not answer the probe: %s", s.target.Address, why)
			}
		}
	}
	for _, s := range l.streams {
		opened, err := OpenLasting(ctx, s.target.Address, s.target.Lasting, l.options.Timeout)
		if err != nil {
			return fmt.Errorf("probing %s: %w", s.target.Address, err)
		}
		l.lasting = append(l.lasting, opened)
	}
	return nil
}

// BeforeReturn implements Prober. A probe on a node opens no connections to a VIP that the node has taken over, because
// they would never leave the machine.
func (l *local) BeforeReturn() {
	if l.returning != nil {
		return
	}
	l.returning = sync.OnceValues(func() (all Lasting, err error) {
		for _, s := range l.streams {
			if s.standby {
				continue
			}
			opened, err := OpenLasting(context.Background(), s.target.Address, s.target.Lasting, l.options.Timeout)
			if err != nil {
				return all, fmt.Errorf("%s: %w", s.target.Address, err)
			}
			all = append(all, opened...)
		}
		return all, nil
	})
	go func() { _, _ = l.returning() }() // countReturning collects the result
}

// countReturning adds the connections for the return to the measurements. The time end is when the probe stopped.
func (l *local) countReturning(c *report.Clients, end time.Time) {
	if l.returning == nil {
		return
	}
	opened, err := l.returning()
	if err != nil {
		c.Untested = append(c.Untested, fmt.Sprintf("Some open connections at the return: %v.", err))
	}
	if len(opened) > 0 {
		counted := opened.Count(end)
		c.Steps = append(c.Steps, report.Step{Name: report.StepReturn, Lasting: counted})
	}
}

// Progress implements Prober.
func (l *local) Progress() Progress {
	p := Progress{Calm: time.Since(l.begin)}
	for _, s := range l.streams {
		p.Sent += s.counted.sent.Load()
		p.Answered += s.counted.answered.Load()
		p.Failed += s.counted.failed.Load()
		p.Calm = min(p.Calm, s.steadyFor())
	}
	return p
}

// Stop implements Prober. It reports no clock difference, because the probe runs on the drill's machine.
func (l *local) Stop(context.Context) (report.Clients, []report.Clock, error) {
	c, err := l.finish(nil)
	return c, nil, err
}

// finish stops the probe and returns the measurements. If the drill runs on a different machine, the parameter
// exchanges lists the probe's exchanges with it.
func (l *local) finish(exchanges []exchange) (report.Clients, error) {
	name, _ := os.Hostname() // after an error the report lacks the name
	c := report.Clients{Node: name, Untested: l.untested}
	if l.stop == nil {
		return c, errors.New("the probe was not started")
	}
	times := l.stop()
	end := time.Now()
	lasting := slicesx.Map(l.lasting, func(opened Lasting) report.Lasting { return opened.Count(end) })
	l.countReturning(&c, end)
	slices.Concat(l.lasting...).clearLeftovers()
	if err := l.restore(); err != nil {
		return c, fmt.Errorf("restoring the kernel parameters that the probe changed: %w", err)
	}

	var logs []*requestLog
	for _, s := range l.streams {
		times = append(times, s.delays...)
		logs = append(logs, &s.requestLog)
	}
	spans := slicesx.Map(exchanges, func(e exchange) span {
		return span{from: e.asked.Sub(l.begin), to: e.answered.Sub(l.begin)}
	})
	drillIsRemote := spans != nil
	if drillIsRemote && !l.options.Silent {
		times = append(times, isolated(logs, spans)...)
	}

	for i, s := range l.streams {
		results := s.results(s.target, l.begin, times)
		opened := i < len(lasting) // false if Start failed before that
		if opened && s.target.Lasting > 0 {
			results.Lasting = &lasting[i]
		}
		c.OnDirector = c.OnDirector || s.standby
		c.Streams = append(c.Streams, results)
	}
	c.Blind = mergeBlindPeriods(times, l.begin)
	return c, nil
}
