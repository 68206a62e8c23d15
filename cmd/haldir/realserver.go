package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/realserver"
)

func newRealserver(s *settings) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "realserver",
		Short: "Set up this host as a real server, verify that, or undo it",
		Long: `Set up this host as a real server for every configured service that lists one of its
addresses. For DR, put the virtual address on lo and set the ARP parameters that hide
it, or redirect its packets to a different port. For TUN, create a tunnel with the
address on it.
For NAT, ignore ICMP redirects, and verify that replies leave through the director.`,
	}
	apply := s.realserverCommand("apply", "Set up this host, and verify the result",
		`Set up this host. The previous state is saved first, so that "remove" can restore it
exactly. If you run it again, it changes only what differs.`, s.realserverApply, s.addConfig)
	verify := s.realserverCommand("verify", "Compare this host with the configuration",
		`Read every setting from the kernel. If one is wrong, the exit status is 1, and the line
of the setting has the remedy.`, s.realserverVerify, s.addConfig, s.addJSON)
	remove := s.realserverCommand("remove", "Undo apply",
		`Undo the changes of "apply" in reverse order, and restore the previous values. Nothing
else is changed.`, s.realserverRemove)
	cmd.AddCommand(apply, verify, remove, newKeeper(s), newKeeperStatus(s))
	return cmd
}

func (s *settings) realserverCommand(name, short, long string, run func(context.Context) error, flags ...func(*cobra.Command)) *cobra.Command {
	return withFlags(&cobra.Command{
		Use: name, Short: short, Long: long,
		Example: "  haldir realserver " + name,
		RunE:    func(cmd *cobra.Command, _ []string) error { return run(cmd.Context()) },
	}, append(flags, s.addRunDir)...)
}

// realserverState returns the settings that this host needs.
func (s *settings) realserverState(ctx context.Context) (realserver.State, error) {
	cfg, err := s.load()
	if err != nil {
		return realserver.State{}, usage(err)
	}
	host, err := realserver.ReadHost()
	if err != nil {
		return realserver.State{}, err
	}
	state, err := realserver.Desired(realserverCluster(cfg), host)
	if errors.Is(err, realserver.ErrNoService) {
		if applied, _ := s.realserverRunner().Applied(ctx); applied {
			err = fmt.Errorf("%w; an earlier setup still exists (remedy: haldir realserver remove)", err)
		}
		return state, usage(err)
	}
	return state, err
}

// realserverCluster returns what a real server needs to know about the configuration.
func realserverCluster(cfg *config.Config) realserver.Cluster {
	cluster := realserver.Cluster{VIPs: cfg.VIPs(), Directs: cfg.Directs()}
	for listen, service := range config.Listeners(cfg.Services) {
		service := service.At(listen)
		out := realserver.Service{Name: service.Name, Protocol: service.Protocol, Forward: service.Forward, Listen: listen,
			Redirect: service.Redirect, Tunnel: realserver.Tunnel(service.Attributes.Tunnel)}
		out.VIPs = slicesx.Filter(service.Addresses(), func(vip netip.Addr) bool { return vip.Is4() == listen.Addr().Is4() })
		out.Real = slicesx.Map(service.Real, func(r config.Real) netip.AddrPort { return netip.AddrPortFrom(r.Address, r.Port) })
		cluster.Services = append(cluster.Services, out)
	}
	return cluster
}

func (s *settings) realserverRunner() *realserver.Runner {
	return &realserver.Runner{StateDir: s.runDir, Kernel: realserver.HostKernel(), Log: newLogger(s.stderr, "realserver")}
}

func (s *settings) realserverApply(ctx context.Context) error {
	state, err := s.realserverState(ctx)
	if err != nil {
		return err
	}
	unlock, err := s.ownRealserver()
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.realserverRunner().Apply(ctx, state); err != nil {
		return err
	}
	return s.verifyState(ctx, state)
}

func (s *settings) realserverVerify(ctx context.Context) error {
	state, err := s.realserverState(ctx)
	if err != nil {
		return err
	}
	return s.verifyState(ctx, state)
}

func (s *settings) realserverRemove(ctx context.Context) error {
	unlock, err := s.ownRealserver()
	if err != nil {
		return err
	}
	defer unlock()
	return s.realserverRunner().Remove(ctx)
}

// realserverLock is the file in the run directory that a command locks while it changes or maintains the setup of the
// real server.
const realserverLock = "realserver.lock"

// ownRealserver makes this process the only one that changes the real server.
func (s *settings) ownRealserver() (unlock func(), err error) {
	if err := privileged(); err != nil {
		return nil, usage(err)
	}
	if err := os.MkdirAll(s.runDir, 0o755); err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	lock, err := supervisor.LockAs(s.runDir, realserverLock)
	if errors.Is(err, supervisor.ErrLocked) {
		return nil, usage(errors.New("haldir realserver run, or another command, is managing this host " +
			"(remedy: systemctl reload or stop haldir-realserver)"))
	}
	if err != nil {
		return nil, err
	}
	return func() { _ = lock.Close() }, nil
}

// verifyState prints one line for each setting. The exit status is 1 if one is wrong.
func (s *settings) verifyState(ctx context.Context, state realserver.State) error {
	findings, err := s.realserverRunner().Verify(ctx, state)
	if err != nil {
		return err
	}
	well := !slices.ContainsFunc(findings, func(f realserver.Finding) bool { return !f.OK })
	return s.print(findings, renderFindings(findings, s.paint()), well)
}
