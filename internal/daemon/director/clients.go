package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/doctor"
)

// clients holds what the kernel shows about the clients of this node.
type clients struct {
	report clientwatch.Report
	ports  map[string]doctor.Ports // by block name; replaced as a whole
	// findings caches the conclusions from the report, because each turn of the loop may need them. The method derive
	// renews them, at least once per tick.
	findings map[string]clientwatch.Finding
}

func (c *clients) inputs(v nodeview.View, h *health) clientwatch.Inputs {
	return clientwatch.Inputs{
		Now:    v.Now,
		Config: v.Config,
		Roles:  v.Roles,
		Pools:  v.Pools,
		Probes: h.probes,
		Health: h.verdicts,
		Report: c.report,
		Ports:  c.ports,
	}
}

// derive renews the findings, and returns them.
func (c *clients) derive(v nodeview.View, h *health) map[string]clientwatch.Finding {
	if h.probes != nil {
		c.findings = c.inputs(v, h).Findings()
	}
	return c.findings
}

// watchClients reads the kernel for the loop until ctx ends.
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
