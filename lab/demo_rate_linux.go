package lab

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// trialLength is how long the client sends requests to find out which rate the machine can sustain.
const trialLength = time.Second

// chooseRate tries the rates of the Spec, and lowers them if this machine cannot sustain them.
func (d *demo) chooseRate(ctx context.Context) error {
	client, err := d.cluster.StartClient(ctx, nil)
	if err != nil {
		return err
	}
	if err := client.Mark(ctx, "trial"); err != nil {
		return err
	}
	began := time.Now()
	if err := syncx.Sleep(ctx, trialLength); err != nil {
		return err
	}
	took := time.Since(began)
	reports, err := client.Stop(ctx)
	if err != nil {
		return err
	}
	trial, _ := Find(reports, "udp", "trial")
	achieved := float64(trial.Sent) / took.Seconds()
	d.spec.Client = d.spec.Client.sustainable(achieved)
	d.cluster.Spec.Client = d.spec.Client
	return nil
}

// roundRates are the rates of UDP requests for a slow machine, the highest first.
var roundRates = []int{500, 200, 100, 50, 20, 10}

// sustainable returns the rates for a machine that achieved the given rate of UDP requests in a trial of r. If the
// machine fell behind, the result is at most a third of that rate, because the nodes need its processors too.
func (r Requests) sustainable(achieved float64) Requests {
	keptUp := achieved >= 0.95*float64(r.UDP)
	if keptUp {
		return r
	}
	lower := r
	for _, rate := range roundRates {
		lower.UDP = min(rate, r.UDP)
		if float64(rate) <= achieved/3 {
			break
		}
	}
	if r.TCP > 0 {
		proportional := r.TCP * lower.UDP / r.UDP
		lower.TCP = max(proportional, 1)
	}
	return lower
}
