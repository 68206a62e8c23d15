package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/track"
)

// clients holds the evidence from the kernel on whether this node's clients are being served.
type clients struct {
	report    clientwatch.Report      // the latest reading from watchClients
	ports     map[string]doctor.Ports // the state of the clients' ports, by block name; replaced, never modified
	conntrack clientwatch.Conntrack   // how full the conntrack table is
	// findings caches the conclusions drawn from report, by block name, because any turn of the loop may need them.
	// derive refreshes them at least once a second.
	findings map[string]clientwatch.Finding
}

// inputs gathers what package clientwatch needs to judge whether clients are being served.
func (c *clients) inputs(v nodeview.View, h *health) clientwatch.Inputs {
	return clientwatch.Inputs{
		Now:       v.Now,
		Config:    v.Config,
		Roles:     v.Roles,
		Pools:     v.Pools,
		Probes:    h.probes,
		Health:    h.verdicts,
		Report:    c.report,
		Ports:     c.ports,
		Conntrack: c.conntrack,
	}
}

// derive refreshes and returns the findings on whether each block's clients are being served.
func (c *clients) derive(v nodeview.View, h *health, restarts track.Restarts) map[string]clientwatch.Finding {
	if h.probes != nil {
		in := c.inputs(v, h)
		in.Routes = v.Reach.Routes
		c.findings = in.Findings()
		for target, tracker := range v.Checks {
			if tracker.Weight == 0 && tracker.OfServer() && restarts.Excuses(target) {
				c.addOutage(v, tracker)
			}
		}
	}
	return c.findings
}

// addOutage records that clients aren't served while a tracker's failure is excused; see track.Restarts.
func (c *clients) addOutage(v nodeview.View, tracker nodeview.TrackerCheck) {
	for _, router := range tracker.Routers {
		if block := config.Block(router); v.Roles[router].Holds() {
			c.findings[block] = c.findings[block].Add(clientwatch.Finding{
				Outage: "the server is down, perhaps because a notify script is restarting it",
				Remedy: "wait for the script; the VIP moves if the server doesn't come back",
			})
		}
	}
}

// watchClients regularly reads the kernel for signs that clients are or aren't being served, and passes each report to
// the loop, until ctx is canceled.
func watchClients(ctx context.Context, d *Director) {
	work := func(ctx context.Context) (c *config.Config, listeners []clientwatch.Listener, err error) {
		err = d.do(ctx, func() {
			c = d.index.Config
			if d.health.probes != nil {
				inputs := d.clients.inputs(d.view(time.Now()), &d.health)
				listeners = inputs.Listeners()
			}
		})
		return c, listeners, err
	}
	sink := func(r clientwatch.Report) {
		_ = d.do(ctx, func() {
			d.clients.report = r
			for _, pool := range d.host.desired.Pools {
				if pool.Unreached { // the report may show that clients succeed where our checks fail
					d.markStale()
				}
			}
		})
	}
	watcher := clientwatch.Watcher{
		Kernel: clientwatch.Kernel{
			Services:    d.Host.Counters,
			Connections: d.Host.Connections,
			Addresses:   d.Host.Addresses,
			RouteTo:     d.Host.RouteTo,
			Inspect:     inspectHost(d),
		},
		Timer: d.Pulse.Timer,
		Work:  work,
		Sink:  sink,
	}
	watcher.Run(ctx)
}
