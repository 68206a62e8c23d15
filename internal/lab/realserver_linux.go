package lab

import (
	"context"
	"fmt"
)

// ApplyRealServer runs haldir realserver apply on the node.
func (n *Node) ApplyRealServer(ctx context.Context) error {
	return n.RealServer(ctx, "apply", "-c", n.cluster.ConfigPath, "--node", n.Name)
}

// RealServer runs a subcommand of haldir realserver on the node.
func (n *Node) RealServer(ctx context.Context, args ...string) error {
	args = append([]string{"realserver"}, args...)
	args = append(args, "--run-dir", n.RunDir())
	if _, err := n.Haldir(ctx, args...); err != nil {
		return fmt.Errorf("real server %s: %w", n.Name, err)
	}
	return nil
}

// Haldir runs the binary under test on the node, waits for it to end, and returns its output.
func (n *Node) Haldir(ctx context.Context, args ...string) (string, error) {
	argv := append([]string{n.program()}, args...)
	return Run(ctx, n.NS, argv...)
}
