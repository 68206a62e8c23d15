package preflight

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Firewall uses test packets to predict how this host's firewall would treat clients' connections under a config that
// isn't in use yet.
type Firewall struct {
	// OriginalSysctl returns the value that a kernel parameter would have if haldir didn't set it.
	OriginalSysctl func(path string) (int, error)
}

// Needs returns what haldir would have to set up for c's connections to get through the firewall, such as connection
// tracking for IPVS.
func (f Firewall) Needs(ctx context.Context, c *config.Config) desired.Firewall {
	found := doctor.Inspect(f.test(ctx, c, nil))
	return desired.Firewall{
		Exempt:         found.Exempt,
		ExemptTooBig:   found.ExemptTooBig,
		TracksIPVS:     found.TracksIPVS,
		NeedsConntrack: found.NeedsConntrack,
		Basis:          found.Basis,
	}
}

// Stopped returns an error for each existing listener that the firewall would start to block after a reload from
// running to next. If the tests can't tell, it returns a warning instead. It only tests anything if the reload changes
// a forwarding mode, or turns source NAT on or off. It also returns an error if the reload adds a vmac that can't work.
func (f Firewall) Stopped(ctx context.Context, running, next *config.Config) (config.Diagnostics, []string) {
	errs := newVMACFaults(running, next, func(c *config.Config) []doctor.Finding {
		protocols, _ := doctor.ClientPortProtocols(c)
		return doctor.VMACFaults(f.test(ctx, c, protocols))
	})
	if len(errs) > 0 {
		return errs, nil
	}
	return stoppedListeners(running, next, func(c *config.Config) doctor.Forecast {
		return doctor.ForecastListeners(f.test(ctx, c, nil))
	})
}

// newVMACFaults returns an error for each fault that test finds in the config next, but not in running. It only calls
// test if next has a virtual MAC address that running lacks.
func newVMACFaults(running, next *config.Config, test func(*config.Config) []doctor.Finding) config.Diagnostics {
	existing := make(map[string]bool)
	for _, v := range running.Routers() {
		link, _ := desired.VirtualLink(v)
		existing[link.Name] = true
	}
	isNew := func(v config.VRRP) bool {
		link, has := desired.VirtualLink(v)
		return has && !existing[link.Name]
	}
	if !slices.ContainsFunc(next.Routers(), isNew) {
		return nil
	}
	faults := test(next)
	if len(faults) == 0 {
		return nil
	}
	known := test(running)
	return diagnose(next, slices.DeleteFunc(faults, func(f doctor.Finding) bool { return slices.Contains(known, f) }))
}

// test sends test packets for c's client ports through the firewall, if there is one, and returns the results for
// package doctor to evaluate. They contain the value that net.ipv4.vs.conntrack would have without haldir. Tracked
// servers are only tested if protocols lists theirs.
func (f Firewall) test(ctx context.Context, c *config.Config, protocols []string) doctor.Input {
	destinations := func() []facts.Way { return doctor.ClientPortDestinations(c) }
	in := doctor.Input{Config: c, Host: facts.ReadClientPorts(ctx, protocols, destinations)}
	if in.Host.Sysctls == nil { // they're only read if there are rules to test
		return in
	}
	tracking, _ := f.OriginalSysctl(netif.IPVSConntrack) // the default is 0
	in.Host.Sysctls[netif.IPVSConntrack] = strconv.Itoa(tracking)
	in.Segment = facts.LookAtFirewall(ctx, doctor.ClientPortPackets(in))
	return in
}

// listener identifies a service's listen address in a way that can be compared between two configs.
type listener struct {
	protocol string
	at       netip.AddrPort
}

// stoppedListeners implements Firewall.Stopped, with test predicting which of a config's listeners are blocked. It only
// calls test if an existing listener's forwarding mode or the use of source NAT changes.
func stoppedListeners(
	running, next *config.Config, test func(*config.Config) doctor.Forecast,
) (errs config.Diagnostics, warnings []string) {
	before := modes(running)
	after := modes(next)
	// Source NAT turns on connection tracking for all services, so it can affect listeners whose own mode stays.
	affectsAll := hasSNAT(running) != hasSNAT(next)
	affected := func(l listener) bool {
		old, exists := before[l]
		return exists && (affectsAll || old != after[l])
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(after)), affected) {
		return nil, nil
	}

	forecast := test(next)
	var current doctor.Forecast
	if len(forecast.Blocked) > 0 {
		current = test(running)
		for _, b := range current.Blocked { // the reload can't make these any worse
			delete(before, listener{b.Protocol, b.Listen})
		}
	}
	for _, b := range forecast.Blocked {
		if _, works := before[listener{b.Protocol, b.Listen}]; !works {
			continue
		}
		mayGetConntrack := forecast.Partial && b.OnlyUntracked
		if current.Partial || mayGetConntrack {
			forecast.Untested = append(forecast.Untested, doctor.Untested{
				Service: b.Service, Protocol: b.Protocol, Listen: b.Listen, Why: "the test was incomplete, but " + b.What,
			})
			continue
		}
		errs = append(errs, config.Diagnostic{
			File: next.Files[0],
			Path: fmt.Sprintf("service %q", b.Service),
			Message: fmt.Sprintf("this change would stop the service, because then %s%s",
				b.What, phrase.Remedy(b.Remedy.String())),
		})
	}
	isAffected := func(u doctor.Untested) bool { return affected(listener{u.Protocol, u.Listen}) }
	if u, found := slicesx.Find(forecast.Untested, isAffected); found {
		warnings = append(warnings, fmt.Sprintf("this node's firewall may stop service %s after this change, "+
			"and haldir can't tell: %s", u.Service, u.Why))
	}
	return errs, warnings
}

// modes returns the forwarding mode of each listener.
func modes(c *config.Config) map[listener]forwarding.Mode {
	all := make(map[listener]forwarding.Mode)
	for _, s := range c.Services {
		for _, at := range s.Endpoints() {
			all[listener{s.Protocol, at}] = s.Forward
		}
	}
	return all
}

func hasSNAT(c *config.Config) bool { return slices.ContainsFunc(c.Services, config.Service.SNAT) }
