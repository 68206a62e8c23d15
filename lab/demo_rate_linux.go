package lab

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// trialLength is how long the client sends requests to find out what the machine can hold.
const trialLength = time.Second

// chooseRate tries the rates of the Spec, and lowers them if this machine cannot hold them.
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
	d.spec.Client = d.spec.Client.sustainable(float64(trial.Sent) / took.Seconds())
	d.cluster.Spec.Client = d.spec.Client
	return nil
}

// roundRates are the rates of UDP requests for a slow machine, the highest first.
var roundRates = []int{500, 200, 100, 50, 20, 10}

// sustainable returns the requests for a machine that sent the given number of UDP requests a second when it tried r.
// If that exhausted the machine, it gets at most a third of the number, because the nodes need its processors too.
func (r Requests) sustainable(achieved float64) Requests {
	if achieved >= 0.95*float64(r.UDP) {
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
		lower.TCP = max(r.TCP*lower.UDP/r.UDP, 1)
	}
	return lower
}
