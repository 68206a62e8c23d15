package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// Director runs the host checks of haldir check --director, which tell whether this host can be a node with the given
// config. If the kernel lacks something, it only returns errors. Otherwise it listens to the network for a few seconds
// and tests the firewall. Unless that finds an error, it returns warnings and a line for each test that passed.
func Director(ctx context.Context, cfg *config.Config) (errs, warnings config.Diagnostics, passed []string) {
	errs, kernelWarnings := Kernel(ctx, cfg)
	if len(errs) > 0 {
		return errs, nil, nil
	}
	manager := systemd.Systemd{Run: script.RunSafe}
	unitProblem := func(unit string, listed []string) string {
		return cmp.Or(manager.Problem(ctx, unit), manager.Survivors(ctx, unit, listed))
	}
	segment := Listen(ctx, cfg, false /* ownAdverts */)
	if errs := segment.errors(); len(errs) > 0 {
		return errs, nil, nil
	}
	unitWarnings := checkUnits(cfg, unitProblem)
	if len(kernelWarnings) == 0 {
		passed = kernelFeatures(cfg)
	}
	passed = append(passed, segment.passed()...)
	startsAtBoot := func(unit string) bool { return manager.WaitsForBoot(ctx, unit) }
	keepalivedWarnings := checkKeepalived(cfg, os.DirFS("/"), startsAtBoot)
	return nil, slices.Concat(kernelWarnings, segment.warnings(), unitWarnings, keepalivedWarnings), passed
}

// Kernel checks whether this kernel has the features that a config needs. It returns either errors or warnings.
func Kernel(ctx context.Context, cfg *config.Config) (errs, warnings config.Diagnostics) {
	supports := func(t ipvsctl.Tunnel) (bool, error) { return ipvsnl.SupportsTunnel(ctx, t) }
	errs, ipvsWarnings := checkIPVS(cfg, netif.Module, supports)
	if len(errs) > 0 {
		return errs, nil
	}
	errs, snatWarnings := LacksSNAT(cfg, trySNAT)
	if len(errs) > 0 {
		return errs, nil
	}
	errs, lingerWarnings := LacksLinger(cfg, relay.Try)
	if len(errs) > 0 {
		return errs, nil
	}
	return nil, slices.Concat(ipvsWarnings, snatWarnings, lingerWarnings)
}

// checkIPVS returns an error for each feature that the configured services need and this kernel lacks: IPVS itself, a
// scheduler's module, or a tunnel type. It returns warnings where it can't tell. module looks up a kernel module, and
// supports asks IPVS about a tunnel type. checkIPVS never makes the kernel load a module, so it only calls supports if
// ip_vs is already loaded or built in.
func checkIPVS(
	cfg *config.Config,
	module func(string) (netif.ModuleState, error),
	supports func(ipvsctl.Tunnel) (bool, error),
) (errs, warnings config.Diagnostics) {
	if len(cfg.Services) == 0 {
		return nil, nil
	}
	found := config.Diagnostic{File: cfg.Files[0], Path: fmt.Sprintf("service %q", cfg.Services[0].Name)}
	state, err := module("ip_vs")
	if err == nil && state == netif.ModuleUnknown {
		err = errors.New("ip_vs is not loaded, and the list of kernel modules is missing")
	}
	switch {
	case err != nil:
		found.Message = "cannot tell whether this host supports services: " + err.Error()
		return nil, config.Diagnostics{found}
	case state == netif.ModuleAbsent:
		found.Message = "this host can't load-balance services: its kernel has no ip_vs module"
		found.Legal = "a kernel with CONFIG_IP_VS, and its modules"
		return config.Diagnostics{found}, nil
	case state == netif.ModuleAvailable:
		supports = func(ipvsctl.Tunnel) (bool, error) {
			return false, errors.New("ip_vs is not loaded" + phrase.Remedy("modprobe ip_vs"))
		}
	}
	tunnelErrs, warnings := checkTunnels(cfg, supports)
	schedulerErrs := checkSchedulers(cfg, module)
	return append(schedulerErrs, tunnelErrs...), warnings
}

// checkSchedulers returns an error for each service whose scheduler this kernel does not have.
func checkSchedulers(cfg *config.Config, module func(string) (netif.ModuleState, error)) (errs config.Diagnostics) {
	for _, s := range cfg.Services {
		if state, _ := module("ip_vs_" + s.Scheduler); state == netif.ModuleAbsent {
			errs = append(errs, config.Diagnostic{
				File:    cfg.Files[0],
				Path:    fmt.Sprintf("service %q scheduler", s.Name),
				Value:   fmt.Sprintf("%q", s.Scheduler),
				Message: "this kernel has no module ip_vs_" + s.Scheduler,
				Legal:   "a scheduler that it has, such as \"wlc\"",
			})
		}
	}
	return errs
}

// checkTunnels returns an error for each service whose tunnels this kernel does not support.
func checkTunnels(cfg *config.Config, supports func(ipvsctl.Tunnel) (bool, error)) (errs, warnings config.Diagnostics) {
	for _, s := range cfg.Services {
		for _, real := range s.Real {
			tunnel := desired.Tunnel(&s, &real)
			if tunnel == (ipvsctl.Tunnel{}) {
				continue // no tunnel, or IP in IP, which every kernel supports
			}
			found := config.Diagnostic{
				File:  cfg.Files[0],
				Path:  fmt.Sprintf("service %q tunnel.type", s.Name),
				Value: fmt.Sprintf("%q", tunnel.Type),
			}
			if has, err := supports(tunnel); err != nil {
				found.Message = "cannot tell whether this kernel supports these tunnels: " + err.Error()
				warnings = append(warnings, found)
			} else if !has {
				found.Message = "this kernel does not support these tunnels or their checksum"
				found.Legal = "\"ipip\", without checksum"
				errs = append(errs, found)
			}
			break // the other real servers have the same tunnel
		}
	}
	return errs, warnings
}

// checkUnits returns a warning for each systemd unit that haldir couldn't properly start and stop with its virtual
// router on this host. problem returns what's wrong with a unit, or "", given all the units that its block lists.
func checkUnits(cfg *config.Config, problem func(unit string, listed []string) string) (found config.Diagnostics) {
	for _, v := range cfg.VRRP {
		for i, unit := range v.Units {
			message := problem(unit, v.Units)
			if v.RunsHere() && message != "" {
				found = append(found, config.Diagnostic{
					File:    cfg.Files[0],
					Path:    fmt.Sprintf("vrrp %q units[%d]", v.Name, i),
					Value:   strconv.Quote(unit),
					Message: message,
				})
			}
		}
	}
	return found
}
