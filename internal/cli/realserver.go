package cli

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/realserver"
)

// realserverCommand is a subcommand of haldir realserver.
type realserverCommand struct {
	output
	configFlags
	daemonFlags
}

func newRealserver(out output) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "realserver",
		Short: "Set up this host as a real server",
		Long: `Set up this host's network so that it can be a real server. haldir reads the same config as
the nodes, and prepares the host for every service that lists one of its addresses as a real
server or sorry server.

The changes depend on the service's forwarding mode:
  dr    adds the VIP to lo and hides it from ARP, or redirects its packets
  tun   creates a tunnel device and adds the VIP to it
  nat   ignores ICMP redirects, and checks that replies go via the director
  snat  nothing

To keep the setup across reboots, enable the haldir-realserver unit. See docs/realserver.md
for more.`,
		Example: `  haldir realserver apply   # set it up once
  haldir realserver status  # see how it's doing`,
	}
	c := &realserverCommand{output: out} // only one of its commands runs
	apply := c.newCommand("apply", "Set up this host once and verify the result", c.apply)
	apply.Long = `Set up this host as a real server, verify the result and exit.

haldir saves the previous settings first, so haldir realserver remove can restore them. It's
safe to run this again, because it only changes what differs.`
	withFlags(apply, c.addConfig, c.addRunDir)

	verify := c.newCommand("verify", "Check this host's settings against the config", c.verify)
	verify.Long = `Check that this host's kernel has every setting that the config calls for. If one is wrong,
the output shows how to fix it and the exit status is 1.`
	withFlags(verify, c.addConfig, c.addJSON, c.addRunDir)

	remove := c.newCommand("remove", "Undo the real server setup", c.remove)
	remove.Long = `Undo what haldir realserver apply did, in reverse order, and restore the previous settings.
Everything else on the host is left alone.`
	withFlags(remove, c.addRunDir)
	cmd.AddCommand(apply, verify, remove, newKeeper(out), newKeeperStatus(out))
	return cmd
}

func (c *realserverCommand) newCommand(name, short string, run func(context.Context) error) *cobra.Command {
	return &cobra.Command{
		Use:     name,
		Short:   short,
		Example: "  haldir realserver " + name,
		RunE:    func(cmd *cobra.Command, _ []string) error { return run(cmd.Context()) },
	}
}

// state returns the settings that this host needs.
func (c *realserverCommand) state(ctx context.Context) (realserver.State, error) {
	cfg, err := c.config.Load()
	if err != nil {
		return realserver.State{}, usage(err)
	}
	host, err := realserver.ReadHost()
	if err != nil {
		return realserver.State{}, err
	}
	state, err := c.runner().Desired(ctx, realserverCluster(cfg), host)
	if errors.Is(err, realserver.ErrNoService) {
		if applied, _ := c.runner().Applied(ctx); applied {
			err = fmt.Errorf("%w; an earlier setup still exists%s", err, phrase.Remedy("haldir realserver remove"))
		}
		return state, usage(err)
	}
	if state.Unlisted {
		fmt.Fprintf(c.stderr, "No service lists this host (it has %s), but it still has connections.\n", host)
	}
	return state, err
}

// realserverCluster returns what a real server needs to know about the configuration.
func realserverCluster(cfg *config.Config) realserver.Cluster {
	// Any host may be a node of [[anycast]]. That must not keep a real server from hiding the VIPs of virtual routers.
	noRouters := len(cfg.VRRP) == 0
	directs := cfg.Elects() || noRouters
	cluster := realserver.Cluster{VIPs: cfg.VIPs(), Directs: directs}
	for listen, service := range config.Listeners(cfg.Services) {
		service := service.At(listen)
		out := realserver.Service{
			Name:     service.Name,
			Protocol: service.Protocol,
			Forward:  string(service.Forward),
			Listen:   listen,
			Redirect: service.Redirect,
			Tunnel:   realserver.Tunnel(service.Attributes.Tunnel),
		}
		sameFamily := func(vip netip.Addr) bool { return vip.Is4() == listen.Addr().Is4() }
		out.VIPs = slicesx.Filter(service.Addresses(), sameFamily)
		out.Real = slicesx.Map(service.Servers(), func(r config.Real) netip.AddrPort {
			return netip.AddrPortFrom(r.Address, r.Port)
		})
		cluster.Services = append(cluster.Services, out)
	}
	return cluster
}

func (c *realserverCommand) runner() *realserver.Runner {
	return &realserver.Runner{
		StateDir:       c.runDir,
		Kernel:         realserver.HostKernel(),
		Log:            daemon.NewLogger(c.stderr, "realserver"),
		SourceReplaced: c.sourceReplaced,
	}
}

// sourceReplaced implements realserver.Runner.SourceReplaced by connections to a service of the server.
func (c *realserverCommand) sourceReplaced(ctx context.Context, server netip.Addr) bool {
	cfg, err := c.config.Load()
	if err != nil {
		return false
	}
	service, exists := cfg.NATListener(server)
	return exists && snat.Answers(ctx, service)
}

func (c *realserverCommand) apply(ctx context.Context) error {
	state, err := c.state(ctx)
	if err != nil {
		return err
	}
	unlock, err := c.lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := c.runner().Apply(ctx, state); err != nil {
		return err
	}
	c.runner().Log.Info("this setup won't survive a reboot; to keep it, run systemctl enable --now haldir-realserver")
	return c.verifyState(ctx, state)
}

func (c *realserverCommand) verify(ctx context.Context) error {
	state, err := c.state(ctx)
	if err != nil {
		return err
	}
	return c.verifyState(ctx, state)
}

func (c *realserverCommand) remove(ctx context.Context) error {
	unlock, err := c.lock()
	if err != nil {
		return err
	}
	defer unlock()
	return c.runner().Remove(ctx)
}

// realserverLock is the file in the run directory that a command locks while it changes or maintains the setup of the
// real server.
const realserverLock = "realserver.lock"

// lock makes this process the only one that changes the real server.
func (c *realserverCommand) lock() (unlock func(), err error) {
	if err := privilege.Check(); err != nil {
		return nil, usage(err)
	}
	if err := os.MkdirAll(c.runDir, 0o755); err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	lock, err := supervisor.LockAs(c.runDir, realserverLock)
	if errors.Is(err, supervisor.ErrLocked) {
		return nil, usage(errors.New("haldir realserver run, or another command, is managing this host" +
			phrase.Remedy("systemctl reload or stop haldir-realserver")))
	}
	if err != nil {
		return nil, err
	}
	return func() { _ = lock.Close() }, nil
}

// verifyState prints one line for each setting. The exit status is 1 if one is wrong.
func (c *realserverCommand) verifyState(ctx context.Context, state realserver.State) error {
	findings, err := c.runner().Verify(ctx, state)
	if err != nil {
		return err
	}
	isWrong := func(f realserver.Finding) bool { return !f.OK }
	success := !slices.ContainsFunc(findings, isWrong)
	return c.print(findings, render.Findings(findings, c.paint()), success)
}
