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
		Short: "Reset the IPVS counters of one service or of all",
		Long: `Reset the kernel's counters of connections, packets and bytes on this node: those of
one service and its real servers, or of all configured services. The command prints
the previous values. It does not change services of other programs, nor the number
of open connections.`,
		Example: "  haldir zero web\n  haldir zero --json",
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
