package lab

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// trialLength is how long the client sends requests to find out which rate the machine can sustain.
const trialLength = time.Second

// chooseRate tries the rate of the Spec, and lowers it if this machine cannot sustain it.
func (d *demo) chooseRate(ctx context.Context) error {
	const easyRate = 50 // even for a guest
	if d.Spec.Client.UDP <= easyRate {
		return nil
	}
	client, err := d.StartClient(ctx, nil)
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
	d.Spec.Client.UDP = sustainable(d.Spec.Client.UDP, achieved)
	return nil
}

// roundRates are the rates of UDP requests for a slow machine, the highest first.
var roundRates = []int{500, 200, 100, 50, 20, 10}

// sustainable returns the rate for a machine that achieved the given one in a trial. If the machine fell behind, the
// result is at most a third of that, because the nodes need its processors too.
func sustainable(wanted int, achieved float64) int {
	keptUp := achieved >= 0.95*float64(wanted)
	if keptUp {
		return wanted
	}
	lower := wanted
	for _, rate := range roundRates {
		lower = min(rate, wanted)
		if float64(rate) <= achieved/3 {
			break
		}
	}
	return lower
}
