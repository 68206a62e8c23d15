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
		Short: "Switch to a newly installed binary without a failover",
		Long: `Switch the running daemon to the binary that's now on disk. haldir replaces its processes
one at a time and keeps the VRRP state, VIPs and IPVS table, so a master stays master and
connections stay open.

If the new binary rejects the config, nothing changes, and if it fails to run properly,
haldir goes back to the old one. If the binary hasn't changed, this works as a restart. You
can't downgrade during a linger. See docs/compatibility.md for more.

Exit status:
  0  the new binary is running, and nothing else changed
  1  the upgrade was rolled back, or something changed while it ran
  2  refused; nothing was changed`,
		Example: `  make install && haldir upgrade`,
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
		return explainNotRunning(err)
	}
	report := daemon.JudgeUpgrade(before, after)
	silence := report.Silent.Duration().Round(time.Millisecond)
	text := fmt.Sprintf("now running haldir %s, previously %s\nno adverts for %s; %s kept unchanged\n",
		report.To, report.From, silence, phrase.Count(report.Adopted, "IPVS object"))
	unchanged := len(report.Changed) == 0
	failure := "changed during the upgrade: " + strings.Join(report.Changed, "; ")
	return c.printResult(report, text, unchanged, failure)
}
