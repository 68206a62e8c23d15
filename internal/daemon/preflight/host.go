package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// Director checks whether this host can be a director with a configuration. It returns either errors or warnings. If
// there are no errors, it listens to the network for a few seconds.
func Director(ctx context.Context, cfg *config.Config) (errs, warnings config.Diagnostics) {
	supports := func(t ipvsctl.Tunnel) (bool, error) { return ipvsnl.SupportsTunnel(ctx, t) }
	errs, ipvsWarnings := checkIPVS(cfg, netif.Module, supports)
	if len(errs) > 0 {
		return errs, nil
	}
	manager := systemd.Systemd{Run: script.RunSafe}
	errs, snatWarnings := LacksSNAT(cfg, trySNAT)
	if len(errs) > 0 {
		return errs, nil
	}
	errs, lingerWarnings := LacksLinger(cfg, relay.Try)
	if len(errs) > 0 {
		return errs, nil
	}
	unitProblem := func(unit string, listed []string) string {
		return cmp.Or(manager.Problem(ctx, unit), manager.Survivors(ctx, unit, listed))
	}
	kernelWarnings := slices.Concat(ipvsWarnings, snatWarnings, lingerWarnings)
	segmentWarnings := warnSegment(ctx, cfg)
	unitWarnings := checkUnits(cfg, unitProblem)
	return nil, slices.Concat(kernelWarnings, segmentWarnings, unitWarnings)
}

// checkIPVS returns an error for each feature that the configured services need and this kernel lacks: IPVS itself, the
// module of a scheduler, or a type of tunnel. The warnings list the features that might be missing. checkIPVS does not
// make the kernel load a module.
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
		found.Message = "this host cannot be a director of services: its kernel has no ip_vs module"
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

// checkUnits returns a warning for each unit that cannot follow its virtual router on this host.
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

// listenFor is how long haldir check --director listens for other virtual routers. Their usual interval is a second.
const listenFor = 3 * time.Second

// warnedFindings are the findings of the doctor that matter before haldir runs.
var warnedFindings = []string{
	"interface-is-port", "not-listening", "not-listening-yet", "one-family",
	"firewall-vrrp", "firewall-peers", "firewall-service", "firewall-close", "firewall-untested", "ipvs-conntrack",
	"firewall-takeover", "tracker-docker-proxy",
}

// warnSegment listens for VRRP adverts. It warns if unrelated virtual routers use a router_id of this node, if this
// node's firewall drops packets between the directors, or if an interface is a port of a bridge. It also
// warns if clients would be stopped on this host, or if another host has a virtual address.
func warnSegment(ctx context.Context, cfg *config.Config) config.Diagnostics {
	wants := facts.Wants{WaysTo: doctor.RealServers(cfg)}
	in := doctor.Input{Config: cfg, Host: facts.Read(ctx, wants)}
	look := facts.Look{For: listenFor, Packets: doctor.Look(in).Packets}
	for _, v := range cfg.VRRP {
		if v.RunsHere() && !slices.Contains(look.Listen, v.Interface) {
			look.Listen = append(look.Listen, v.Interface)
		}
	}
	if len(look.Listen) == 0 {
		return nil
	}

	surveys := planSurveys(cfg, in.Host)
	var asking sync.WaitGroup
	for _, s := range surveys {
		asking.Go(func() { s.ask(ctx) })
	}
	in.Segment = facts.LookAround(ctx, look)
	asking.Wait()

	found := usedRouterIDs(cfg, in.Segment.Adverts)
	if len(in.Segment.Unknown) == 0 { // otherwise a master may be unheard
		found = append(found, usedAddresses(cfg, surveys, in.Segment.Adverts)...)
	}
	for _, f := range doctor.Examine(in) {
		if slices.Contains(warnedFindings, f.ID) {
			found = append(found, config.Diagnostic{
				File:    cfg.Files[0],
				Message: f.Title + phrase.Remedy(f.Remedy),
			})
		}
	}
	if why := in.Segment.Untraced; why != "" {
		text := "cannot test the firewall, so it may drop packets: " + why
		found = append(found, config.Diagnostic{File: cfg.Files[0], Message: text})
	}
	for _, u := range in.Segment.Unknown {
		text := fmt.Sprintf("cannot read %s, so an address or a router_id may be in use: %s", u.What, u.Reason)
		found = append(found, config.Diagnostic{File: cfg.Files[0], Message: text})
	}
	return found
}

// usedRouterIDs returns a warning for each virtual router whose router_id is also used by an unrelated virtual router
// with different addresses.
func usedRouterIDs(cfg *config.Config, heard []facts.Advert) (found config.Diagnostics) {
	for _, v := range cfg.VRRP {
		rival, used := slicesx.Find(heard, func(a facts.Advert) bool { return isRival(v, a) })
		if !v.RunsHere() || !used {
			continue
		}
		found = append(found, config.Diagnostic{
			File:       cfg.Files[0],
			Path:       fmt.Sprintf("vrrp %q router_id", v.Name),
			Value:      strconv.Itoa(int(v.RouterID)),
			Message:    fmt.Sprintf("%s uses the same number for other addresses", rival.Source),
			Suggestion: fmt.Sprintf("router_id = %d", freeRouterID(cfg, v, heard)),
		})
	}
	return found
}

// isRival reports whether an advert is from an unrelated virtual router with the router_id of v.
func isRival(v config.VRRP, a facts.Advert) bool {
	sameID := a.Interface == v.Interface && a.VRID == v.RouterID
	if !sameID || slices.Contains(v.Peers, a.Source) {
		return false
	}
	vips := v.VIPs()
	sameFamily := func(vip netip.Addr) bool { return vip.Is4() == a.Source.Is4() }
	isOwn := func(address netip.Addr) bool { return slices.Contains(vips, address) }
	sharesFamily := slices.ContainsFunc(vips, sameFamily)
	sharesAddress := slices.ContainsFunc(a.Addresses, isOwn)
	return sharesFamily && !sharesAddress
}

// freeRouterID returns a router_id that neither the configuration nor the network uses. It prefers the last byte of the
// first virtual address, because virtual addresses are unique.
func freeRouterID(cfg *config.Config, v config.VRRP, heard []facts.Advert) uint8 {
	const routerIDs = 255 // the valid ones are 1 to 255
	octets := v.VIPs()[0].AsSlice()
	lastOctet := octets[len(octets)-1]
	id := max(1, lastOctet)
	for range routerIDs {
		configured := slices.ContainsFunc(cfg.VRRP, func(o config.VRRP) bool { return o.RouterID == id })
		advertised := slices.ContainsFunc(heard, func(a facts.Advert) bool { return a.VRID == id })
		if !configured && !advertised {
			break
		}
		id = max(1, id+1) // 255 wraps to 0, which is no router_id
	}
	return id
}
