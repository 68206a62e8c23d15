package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
)

// zeroCommand is haldir zero.
type zeroCommand struct {
	output
	daemonFlags
}

func newZero(out output) *cobra.Command {
	c := &zeroCommand{output: out}
	cmd := &cobra.Command{
		Use:   "zero [SERVICE]",
		Short: "Reset the IPVS traffic counters",
		Long: `Reset the kernel's connection, packet and byte counters on this node, and print the values
they had.

This doesn't affect the number of open connections, or IPVS services that belong to other
software.`,
		Example: `  haldir zero      # every service in the config
  haldir zero web  # one service and its real servers`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.run(cmd.Context(), api.ZeroRequest{Service: optionalArgument(args)})
		},
	}
	return withFlags(cmd, c.addSocket, c.addJSON)
}

func (c *zeroCommand) run(ctx context.Context, request api.ZeroRequest) error {
	result, err := c.client().Zero(ctx, request)
	if err != nil {
		return requestError(err)
	}
	failed := func(z api.ZeroedService) bool { return z.Problem != "" }
	done := !slices.ContainsFunc(result.Services, failed)
	return c.printResult(result, render.Zeroed(result), done, "not all counters were set to 0")
}
