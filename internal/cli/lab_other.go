//go:build !linux

package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

func newLab(output) *cobra.Command {
	return &cobra.Command{
		Use:   "lab [COMMAND...]",
		Short: "Try out failover in a test cluster on this machine (Linux only)",
		RunE: func(*cobra.Command, []string) error {
			return usagef("running a lab: %w", errors.ErrUnsupported)
		},
	}
}
