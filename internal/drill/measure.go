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
	// steadyTimeout limits the wait for that period. resultsTimeout is how long the probe may take to deliver its
	// measurements.
	steadyTimeout  = 15 * time.Second
	resultsTimeout = time.Minute
)

// startMeasuring starts the probe and waits until all requests succeed. A service that fails before the fault cannot be
// measured.
func (d *Drill) startMeasuring(ctx context.Context) error {
	if d.Probe == nil {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	d.Options.Silent = d.Fault.Deafens
	if err := d.Probe.Start(bounded, d.Options); err != nil {
		return err
	}
	steady := d.awaitSteady(bounded)
	p := d.Probe.Progress()
	if steady && p.Failed == 0 {
		return nil
	}
	_, _, stopErr := d.Probe.Stop(context.WithoutCancel(ctx))
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if p.Failed == 0 && stopErr != nil {
		return stopErr
	}
	return fmt.Errorf("%d of %d requests failed even before the fault: "+
		"fix that first, or choose a different service with --ask", p.Failed, p.Sent)
}

// awaitSteady waits until all requests have succeeded for a while. It returns false if ctx ends or the probe is silent.
func (d *Drill) awaitSteady(ctx context.Context) bool {
	for {
		p := d.Probe.Progress()
		switch {
		case p.Silent > probe.Patience:
			return false
		case p.Silent < steadyPeriod && p.Calm >= steadyPeriod:
			return true
		}
		if err := syncx.Sleep(ctx, pollInterval); err != nil {
			return false
		}
	}
}

// finishMeasuring ends the measurement once all requests succeed again.
func (d *Drill) finishMeasuring(run *runState) {
	ctx, cancel := context.WithTimeout(context.Background(), resultsTimeout)
	defer cancel()
	if d.Probe != nil {
		bounded, cancel := context.WithTimeout(ctx, steadyTimeout)
		// If no request has failed, the probe is calm already, but has not seen what the end of the fault does.
		faultEnd := run.moments[len(run.moments)-1].At
		_ = syncx.Sleep(bounded, time.Until(faultEnd.Add(steadyPeriod))) // awaitSteady ends with the context too
		d.awaitSteady(bounded)
		cancel()
		if silent := d.Probe.Progress().Silent; silent > steadyPeriod {
			d.Say("The probe has been silent for %v. Waiting up to %v more.",
				silent.Round(time.Second), probe.Patience)
		} else {
			d.Say("Collecting the probe's measurements.")
		}
		clients, clocks, err := d.Probe.Stop(ctx)
		if err == nil {
			run.clients = &clients
			run.clocks = clocks
		} else {
			run.disturbed = cmp.Or(run.disturbed, err.Error())
		}
	}
	if run.stopCapture != nil {
		run.captured, _ = run.stopCapture() // after an error, it still returns the packets recorded until then
	}
	run.events = d.events(ctx, run.began)
	run.disturbed = cmp.Or(run.disturbed, d.otherFault(run, run.events), leftElection(run.before, run.after))
}

// events returns the events of this node and of the other nodes that answer.
func (d *Drill) events(ctx context.Context, since time.Time) []api.OtherEvents {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	r, err := d.Client.Events(ctx, api.EventsRequest{Since: since, Others: true})
	if err != nil {
		return nil
	}
	own := api.OtherEvents{Node: d.Plan.Node, Events: r.Events}
	return append([]api.OtherEvents{own}, r.Others...)
}

const (
	// budgetFactor is the factor by which the budget exceeds the outage that the timers predict, because announcements
	// take time and machines may be busy.
	budgetFactor = 1.1
	// longestRequest is the longest duration of a normal request. If a fault cuts connections, a client loses this time
	// in addition to the outage.
	longestRequest api.Milliseconds = 50
)

// BudgetOf returns the default budget, which follows from the plan.
func BudgetOf(p Plan, o probe.Options) report.Budget {
	outage := p.Notice * budgetFactor
	if p.Breaks != "" || p.Lingers { // the requests of a probe on the other node cannot linger
		outage += longestRequest
	}
	if outage == 0 {
		return report.Budget{}
	}
	longestInterval := api.Milliseconds(0) // an outage is measured from one good request to the next
	for _, t := range o.Targets {
		interval := api.Milliseconds(1000 / float64(t.Rate))
		longestInterval = max(longestInterval, interval)
	}
	const roundTo = 10 // milliseconds
	measured := float64(outage + 2*longestInterval)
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
