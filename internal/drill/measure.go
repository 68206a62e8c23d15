package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// steadyPeriod is how long all requests must succeed before the fault, and again after it.
	steadyPeriod = time.Second
	// steadyTimeout limits the wait for that period. accountTimeout is how long the probe may take to deliver its
	// measurements.
	steadyTimeout  = 15 * time.Second
	accountTimeout = time.Minute
)

// measure starts the probe and waits until all requests succeed. A service that fails before the fault cannot be
// measured.
func (d *Drill) measure(ctx context.Context) error {
	if d.Probe == nil {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	d.Options.Silent = d.Fault.Deafens
	if err := d.Probe.Start(bounded, d.Options); err != nil {
		return err
	}
	quiet := d.quiet(bounded)
	p := d.Probe.Progress()
	if quiet && p.Failed == 0 {
		return nil
	}
	_, _, err := d.Probe.Stop(context.WithoutCancel(ctx))
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if p.Failed == 0 && err != nil {
		return err
	}
	return fmt.Errorf("%d of %d requests got no good answer before the fault: "+
		"solve that first, or choose a different service with --ask", p.Failed, p.Sent)
}

// quiet waits until all requests have succeeded for a while. It returns false if ctx ends or the probe is silent.
func (d *Drill) quiet(ctx context.Context) bool {
	for {
		p := d.Probe.Progress()
		switch {
		case p.Silent > probe.Patience:
			return false
		case p.Silent < steadyPeriod && p.Calm >= steadyPeriod:
			return true
		}
		if syncx.Sleep(ctx, pollInterval) != nil {
			return false
		}
	}
}

// account ends the measurement once all requests succeed again.
func (d *Drill) account(c *progress) {
	ctx, cancel := context.WithTimeout(context.Background(), accountTimeout)
	defer cancel()
	if d.Probe != nil {
		bounded, cancel := context.WithTimeout(ctx, steadyTimeout)
		d.quiet(bounded)
		cancel()
		if silent := d.Probe.Progress().Silent; silent > steadyPeriod {
			d.Say("The probe has been silent for %v. Waiting for another %v.",
				silent.Round(time.Second), probe.Patience)
		} else {
			d.Say("Waiting for the measurements of the probe.")
		}
		clients, clocks, err := d.Probe.Stop(ctx)
		if err == nil {
			c.clients = &clients
			c.clocks = clocks
		} else {
			c.disturbed = cmp.Or(c.disturbed, err.Error())
		}
	}
	if c.hear != nil {
		c.heard, _ = c.hear() // after an error, hear still returns the packets recorded until then
	}
	c.events = d.events(ctx, c.began)
	c.disturbed = cmp.Or(c.disturbed, d.otherFault(c, c.events))
}

// events returns the events of this node, and those of the other directors that answer.
func (d *Drill) events(ctx context.Context, since time.Time) []api.OtherEvents {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	r, err := d.Client.Events(ctx, api.EventsRequest{Since: since, Others: true})
	if err != nil {
		return nil
	}
	return append([]api.OtherEvents{{Node: d.Plan.Node, Events: r.Events}}, r.Others...)
}

const (
	// allowance is the factor by which the budget exceeds the outage that the timers predict, because announcements take
	// time and machines may be busy.
	allowance = 1.1
	// underWay is the longest duration of a normal request. If a fault cuts connections, a client loses this time in
	// addition to the outage.
	underWay api.Milliseconds = 50
)

// BudgetOf returns the default budget, which follows from the plan.
func BudgetOf(p Plan, o probe.Options) report.Budget {
	outage := p.Notice * allowance
	if p.Breaks != "" || p.Lingers { // the requests of a probe on the other node cannot linger
		outage += underWay
	}
	if outage == 0 {
		return report.Budget{}
	}
	between := api.Milliseconds(0) // an outage is measured from one good request to the next
	for _, t := range o.Targets {
		interval := api.Milliseconds(1000 / float64(t.Rate))
		between = max(between, interval)
	}
	const roundTo = 10 // milliseconds
	measured := float64(outage + 2*between)
	rounded := roundTo * math.Ceil(measured/roundTo)
	return BudgetFor(api.Milliseconds(rounded), o)
}

// BudgetFor returns a budget for an outage and the requests that it costs.
func BudgetFor(outage api.Milliseconds, o probe.Options) report.Budget {
	b := report.Budget{MaxOutage: outage}
	if outage == 0 {
		return b
	}
	for _, t := range o.Targets {
		requests := float64(outage) * float64(t.Rate) / 1000
		b.MaxLost += 1 + uint64(math.Ceil(requests))
	}
	return b
}
