package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// upgradeTimeout is how long the command waits for the end of an upgrade.
const upgradeTimeout = 90 * time.Second

// upgradeCommand is haldir upgrade.
type upgradeCommand struct {
	output
	daemonFlags
}

func newUpgrade(out output) *cobra.Command {
	c := &upgradeCommand{output: out}
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Switch to the newly installed program without a failover",
		Long: `Switch the daemon to the program that is now on disk. Its processes are replaced one
after the other and keep the VRRP states, the addresses and the IPVS table: a master
stays master, and connections continue. If the new program refuses the
configuration, nothing is changed. If it does not work, the old one returns. If the
program on disk is still the same, this is a restart. An older version is refused
while an address lingers.

Exit status:
  0  the new program runs, and nothing else changed
  1  the upgrade was undone, or something changed in the meantime
  2  the upgrade was refused, and nothing was changed`,
		Example: "  make install && haldir upgrade",
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context()) },
	}
	return withFlags(cmd, c.addSocket, c.addJSON)
}

func (c *upgradeCommand) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, upgradeTimeout)
	defer cancel()
	before, after, err := c.client().GoOn(ctx)
	if refused, ok := errors.AsType[api.RefusedError](err); ok {
		return usage(refused)
	}
	if err != nil {
		return err
	}
	report := daemon.JudgeUpgrade(before, after)
	silence := report.Silent.Duration().Round(time.Millisecond)
	text := fmt.Sprintf("now running haldir %s, previously %s\nno adverts for %s; %s kept unchanged\n",
		report.To, report.From, silence, phrase.Count(report.Adopted, "IPVS object"))
	unchanged := len(report.Changed) == 0
	failure := "changed in the meantime: " + strings.Join(report.Changed, "; ")
	return c.printResult(report, text, unchanged, failure)
}
