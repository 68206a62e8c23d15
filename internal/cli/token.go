package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/setup"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// tokenCommand is haldir token.
type tokenCommand struct {
	output
	daemonFlags
}

func newToken(out output) *cobra.Command {
	c := &tokenCommand{output: out}
	cmd := &cobra.Command{
		Use:   "token MACHINE...",
		Short: "Print the command with which a node or real server joins",
		Long: `Print the haldir join command for new machines. Run it on a node that has the pair key.
Each MACHINE is a node's host name, or a real server's address or name.

The config has to list a node before it can join. To replace a dead node, give the new one
the same host name, or change the name in priority and reload. A real server can join before
you add it to the pool. To give it a new VIP, edit the config and join it again before you
reload.

A token works once for each of its machines, for 15 minutes or until haldir restarts or the
pair key changes. Until then, guard a node's token like the pair key. A new token revokes the
one that this node has issued for the machine before, also for that token's other machines.`,
		Example: "  haldir token web2\n  haldir token 192.0.2.11 192.0.2.12",
		RunE: func(cmd *cobra.Command, machines []string) error {
			return c.run(cmd.Context(), api.TokenRequest{Machines: machines})
		},
	}
	return withFlags(cmd, c.addSocket, c.addJSON)
}

func (c *tokenCommand) run(ctx context.Context, request api.TokenRequest) error {
	result, err := c.client().Token(ctx, request)
	if err != nil {
		return requestError(err)
	}
	if c.json {
		return c.print(result, "", true)
	}
	for _, invitation := range result.Invitations {
		printInvitation(c.stdout, invitation)
	}
	return nil
}

func printInvitation(w io.Writer, i api.Invitation) {
	where := phrase.Few(i.Machines)
	switch {
	case i.RealServers && len(i.Machines) == 1:
		where = "the real server " + where
	case i.RealServers:
		where = "each real server (" + where + ")"
	}
	printStep(w, "On", setup.Step{
		What:     fmt.Sprintf("%s, install haldir and run this within %.f minutes:", where, api.TokenLife.Minutes()),
		Commands: []string{fmt.Sprintf("haldir join %s %s", i.Address, i.Token)},
	})
}
