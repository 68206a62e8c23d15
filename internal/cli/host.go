package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// hostFlags are the flags of the commands that examine this host.
type hostFlags struct {
	configFlags
	daemonFlags
}

// readHost reads everything that the doctor examines. This includes the routes to doctor.Destinations and to the
// addresses in routesTo. If configRequired is false, a missing configuration file is no error. The second result
// lists what could not be read.
func (f *hostFlags) readHost(
	ctx context.Context, configRequired bool, routesTo ...netip.Addr,
) (doctor.Input, []facts.Unknown, error) {
	cfg, err := f.config.Load()
	withoutConfig := errors.Is(err, fs.ErrNotExist) && !configRequired
	in := doctor.Input{Config: cfg}
	unknown := []facts.Unknown{}
	if withoutConfig {
		in.Config = nil
		unknown = append(unknown, facts.Unknown{What: "the cluster", Reason: f.config.Path + " does not exist"})
	} else if err != nil {
		return in, nil, err
	}

	ways := doctor.Destinations(in.Config)
	for _, to := range routesTo {
		ways = append(ways, facts.Way{To: to})
	}
	in.Host = facts.Read(ctx, facts.Wants{Ways: ways})
	in.Host.ReadModules(doctor.Modules(in)...)

	status, err := f.client().Status(ctx)
	switch {
	case err == nil:
		in.Status = &status
	case errors.Is(err, api.ErrNotRunning) && !expectsDaemon(in.Config): // nothing is missing
	default:
		unknown = append(unknown, facts.Unknown{What: "the daemon's state", Reason: err.Error()})
	}
	return in, unknown, nil
}

// segmentOf returns the interface on which to look for an address: the interface that the user named, or else the one
// whose network contains the address.
func segmentOf(h *facts.Host, addr netip.Addr, ifname string) (string, error) {
	if ifname != "" {
		if _, ok := h.Link(ifname); !ok {
			return "", fmt.Errorf("no interface is called %q", ifname)
		}
		return ifname, nil
	}
	// The kernel's route to an address of this host is local, and does not show the network. So first look for an
	// interface whose network contains the address.
	for _, a := range h.Addresses {
		link, _ := h.Link(a.Interface)
		usesARP := !link.Loopback && !link.NoARP
		onLink := a.Prefix.Contains(addr) && !addr.IsLinkLocalUnicast()
		if usesARP && onLink {
			return a.Interface, nil
		}
	}
	route, ok := h.Ways[addr]
	switch {
	case !ok || route.Local:
		return "", fmt.Errorf("cannot tell which interface leads to %s: use --interface", addr)
	case route.Gateway.IsValid():
		return "", fmt.Errorf("%s is behind router %s, not on a network of this host: "+
			"run this on a host of its network, or use --interface", addr, route.Gateway)
	}
	return route.Interface, nil
}

// addressesOf returns the addresses of an interface in the kernel's order, or none if it does not exist.
func addressesOf(ifname string) (all []netip.Prefix) {
	addresses, _ := load.HostAddresses()
	for _, a := range addresses {
		if a.Interface.Name == ifname {
			all = append(all, a.Prefix)
		}
	}
	return all
}

// expectsDaemon reports whether haldir run belongs on this host. With [[anycast]] that is a guess, because the config
// names no nodes. If cfg is nil, there is no config, and no daemon is expected.
func expectsDaemon(cfg *config.Config) bool {
	if cfg == nil {
		return false
	}
	if cfg.Elects() {
		return true
	}
	if !cfg.Directs() {
		return false
	}
	isRealServer := len(servedHere(cfg)) > 0
	return !isRealServer
}

// servedHere returns the services of which this host is a real server.
func servedHere(cfg *config.Config) []config.Service {
	addresses, _ := load.HostAddresses() // after an error there are none, so no service matches
	own := make(map[netip.Addr]bool)
	for _, a := range addresses {
		own[a.Prefix.Addr()] = true
	}
	isThisHost := func(r config.Real) bool { return own[r.Address] }
	return slicesx.Filter(cfg.Services, func(s config.Service) bool {
		return slices.ContainsFunc(s.RemoteServers(), isThisHost)
	})
}
