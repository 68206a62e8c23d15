package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/cli/setup"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/preflight"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/realserver"
)

// joinCommand is haldir join.
type joinCommand struct{ starter }

func newJoin(out output) *cobra.Command {
	c := &joinCommand{newStarter(out)}
	cmd := &cobra.Command{
		Use:   "join ADDRESS [TOKEN]",
		Short: "Make this host a node or real server of a running pair",
		Long: `Make this host a node or real server of a running pair. haldir init and haldir token print
this command for you. It fetches the config from the node at ADDRESS, over TCP port 9513. A
node also gets the pair key, while a real server only gets the VIPs and services.

haldir then checks this host and asks before it opens ufw or firewalld and starts its unit.
If you decline, or there's no terminal and no --yes, it only writes the files and prints the
remaining steps. Without TOKEN, it reads the token from standard input, which keeps it out of
the process list.

It never replaces another pair's files.

Exit status:
  0  this host has joined, or only the printed steps remain
  1  the files are written, but haldir didn't start or the verdict isn't OK
  2  nothing was changed`,
		Example: "  haldir join 192.0.2.2 3kq7-w7fd-x2mh-p5cz-r4tn-6bvy\n  haldir join 192.0.2.2 --yes < token.txt",
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.run(cmd.Context(), args[0], optionalArgument(args[1:]))
		},
	}
	return withFlags(cmd, c.addYes, c.addConfig)
}

func (c *joinCommand) run(ctx context.Context, address, typed string) error {
	site, err := c.site()
	if err != nil {
		return usage(err)
	}
	if err := privilege.Check(); err != nil {
		return usage(err)
	}
	if runsWith(ctx, site.Path) {
		return usagef("haldir is already running with %s, so this host is a node of some pair%s",
			site.Path, phrase.Remedy("see haldir status; to join another pair, stop haldir and move its files away"))
	}
	token, err := c.token(address, typed)
	if err != nil {
		return usage(err)
	}
	node, err := setup.NewContact(address, token, site.Node)
	if err != nil {
		return usage(err)
	}
	host, err := realserver.ReadHost()
	if err != nil {
		return usage(err)
	}
	welcome, err := node.Join(ctx)
	if err != nil {
		return usage(err)
	}
	missing := func(cfg *config.Config) []netip.Addr { return realserverCluster(cfg).Missing(host) }
	joined, err := setup.Accept(source.File{Path: site.Path, Node: c.config.Node}, token, welcome, missing)
	if err != nil {
		return usage(err)
	}
	startup, err := examineJoined(ctx, joined.Config, welcome, host)
	if err != nil {
		return usage(err)
	}
	if err := joined.Write(); err != nil {
		return usagef("writing the config: %w", err)
	}

	steps, finish := startup.Steps(site), c.finishNode
	if welcome.RealServer {
		fmt.Fprintf(c.stdout, "Got the VIPs and services from %s, and wrote %s.\n", welcome.From, site.Path)
		finish = func(ctx context.Context) error { return c.finishServer(ctx, joined, startup) }
	} else {
		fmt.Fprintf(c.stdout, "Got the config and the pair key from %s, and wrote %s and %s.\n",
			welcome.From, site.Path, setup.KeyPath(site.Path))
		steps = append(steps, setup.Step{
			What: "Wait 15 seconds, and check that the status starts with OK:", Commands: []string{"haldir status"},
		})
	}
	if err := node.Joined(ctx); err != nil {
		c.progressf("haldir: the token may keep working from this host's address until it expires: %v", err)
	}
	if started, err := c.start(ctx, startup, site, steps); !started {
		return err
	}
	return finish(ctx)
}

// token parses the argument, or reads a line from standard input if there's none.
func (c *joinCommand) token(address, typed string) (secret.Token, error) {
	if _, err := secret.ParseToken(address); err == nil && strings.Count(address, "-") == 5 {
		return secret.Token{}, errors.New("the node's address comes before the token: haldir join ADDRESS TOKEN")
	}
	if typed == "" || typed == "-" {
		if isTerminalFile(os.Stdin) {
			fmt.Fprint(render.Raw(c.stderr), "Token: ")
		}
		typed, _ = c.stdin.ReadString('\n') // the last line needs no line break, and an empty one isn't a token
	}
	return secret.ParseToken(typed)
}

// examineJoined checks this host with the config that it has received.
func examineJoined(
	ctx context.Context, cfg *config.Config, welcome api.Welcome, host realserver.Host,
) (*setup.Startup, error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	if !welcome.RealServer {
		return setup.ExamineNode(ctx, cfg, welcome.Ports, preflight.Listen(ctx, cfg, false /* ownAdverts */))
	}
	_, err := realserver.Desired(realserverCluster(cfg), host)
	if errors.Is(err, realserver.ErrNoService) {
		err = fmt.Errorf("%w%s", err, phrase.Remedy("add it to real in the config on that node, and repeat this command"))
	}
	if err != nil {
		return nil, err
	}
	return setup.ExamineRealServer(ctx, cfg)
}

// finishNode waits for the verdict and prints it, with the rest of the status unless all is well.
func (c *joinCommand) finishNode(ctx context.Context) error {
	const (
		firstChecks = 10 * time.Second
		steady      = 2 * time.Second // by then, the master has also heard that this node is ready
	)
	isWell := func(s api.Status) bool { return s.Pair.Well() && hasNoProblems(s) }
	lastUnwell := time.Now()
	status, err := c.awaitStatus(ctx, "the verdict", func(s api.Status) bool {
		if isWell(s) {
			return time.Since(lastUnwell) > steady
		}
		lastUnwell = time.Now()
		lasts := !s.Pair.Since.IsZero() && s.At.Sub(s.Pair.Since) > firstChecks
		return s.Pair.Cause == api.CauseRealServers && lasts // they may not have joined yet
	})
	switch {
	case err != nil:
		return err
	case isWell(status):
		fmt.Fprintf(c.stdout, "\n%s\n", strings.Join(status.Pair.Lines, "\n"))
	default:
		fmt.Fprint(c.stdout, "\n", render.Overview(status, c.paint()))
	}
	return failUnless(status.Pair.Well())
}

// finishServer waits until the kernel has the real server's settings, and prints those that it lacks.
func (c *joinCommand) finishServer(ctx context.Context, joined *setup.Joined, startup *setup.Startup) (err error) {
	const setupTimeout = 10 * time.Second
	quiet := output{stdout: io.Discard, stderr: io.Discard}
	server := realserverCommand{output: quiet, configFlags: c.configFlags, daemonFlags: unitDaemon()}
	state, err := server.state(ctx)
	if err != nil {
		return err
	}
	var wrong []realserver.Finding
	isReady := c.await(ctx, "the settings", setupTimeout, func() bool {
		wrong, err = server.runner().Verify(ctx, state)
		wrong = slices.DeleteFunc(wrong, func(f realserver.Finding) bool { return f.OK })
		return err == nil && len(wrong) == 0
	})
	switch {
	case err != nil:
		return err
	case !isReady:
		fmt.Fprint(c.stdout, "\n", render.Findings(wrong, c.paint()))
	case len(joined.Added) > 0:
		fmt.Fprintf(c.stdout, "\nOK: %s is set up for %s. To send it clients, add it to real on a node and reload.\n",
			joined.Config.Node, phrase.Few(state.Services()))
	default:
		fmt.Fprintf(c.stdout, "\nOK: %s is set up for %s, and gets clients once it passes the nodes' health checks.\n",
			joined.Config.Node, phrase.Few(state.Services()))
	}
	isRouted := isReady && len(state.Replies) > 0
	if len(startup.Afterward) > 0 && !isRouted {
		printSteps(c.stdout, "haldir leaves this step to you.", startup.Afterward)
	}
	return failUnless(isReady)
}
