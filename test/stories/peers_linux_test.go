package stories

import (
	"context"
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// TestDirectorsExchangeTheirState sends the messages between directors over a real link.
func TestDirectorsExchangeTheirState(t *testing.T) {
	p := newPair(t, lab.DefaultSpec(lab.ForwardNone))
	tests := []struct {
		of    *lab.Node
		node  string
		state vrrpstate.State
		heard int // announcements
	}{
		{of: p.d1, node: "d2", state: "backup"},
		{of: p.d2, node: "d1", state: "master"},
		{of: p.d1, node: "d2", state: "backup", heard: 1},
	}
	for _, c := range tests {
		p.await(c.of.Name+" to hear "+c.node, func(ctx context.Context) error {
			status, err := c.of.Status(ctx)
			if err != nil {
				return err
			}
			if len(status.Directors) != 1 {
				return fmt.Errorf("it heard %+v", status.Directors)
			}
			d := status.Directors[0]
			inState := len(d.Routers) == 1 && d.Routers[0].State == c.state
			switch {
			case d.Node != c.node || d.Silent:
				return fmt.Errorf("the node has a different name, or is silent: %+v", d)
			case !d.SameConfig:
				return fmt.Errorf("the configurations differ: %+v", d)
			case !inState:
				return fmt.Errorf("the node is not %s: %+v", c.state, d)
			case len(d.Heard) < c.heard:
				return fmt.Errorf("the node has heard too few announcements: %+v", d)
			}
			return nil
		})
	}
	// d1 must report the crashed node as silent, not in its last state.
	p.must(p.d2.Crash())
	p.await("d2 to be silent", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err != nil {
			return err
		}
		if len(status.Directors) != 1 || !status.Directors[0].Silent {
			return fmt.Errorf("d1 reports %+v", status.Directors)
		}
		return nil
	})
}
