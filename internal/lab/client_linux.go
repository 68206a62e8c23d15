package lab

import (
	"context"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// ClientRun is a running client.
type ClientRun = traffic.Client

// StartClient starts the client of the Spec. The function watch is called for each tick, in order. It may be nil, and
// must not block.
func (c *Cluster) StartClient(_ context.Context, watch func(traffic.Tick)) (*ClientRun, error) {
	ns := c.Node(Client).NS
	client, err := traffic.Start(c.Spec.clientConfig(), ns.Path(), watch)
	if err != nil {
		return nil, err
	}
	c.clients = append(c.clients, client)
	return client, nil
}

// Find returns the report of a stream and phase.
func Find(reports []traffic.Report, stream, phase string) (traffic.Report, bool) {
	return slicesx.Find(reports, func(r traffic.Report) bool {
		return r.Stream == stream && r.Phase == phase
	})
}
