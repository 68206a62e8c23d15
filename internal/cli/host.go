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

// readHost reads everything that the doctor examines. This includes the routes to the real servers and to the addresses
// in waysTo.
func (f *hostFlags) readHost(
	ctx context.Context, required bool, waysTo ...netip.Addr,
) (doctor.Input, []facts.Unknown, error) {
	cfg, err := f.config.Load()
	in := doctor.Input{Config: cfg}
	unknown := []facts.Unknown{}
	if errors.Is(err, fs.ErrNotExist) && !required {
		in.Config = nil
		unknown = append(unknown, facts.Unknown{What: "the cluster", Reason: f.config.Path + " does not exist"})
	} else if err != nil {
		return in, nil, err
	}

	waysTo = append(waysTo, doctor.RealServers(in.Config)...)
	in.Host = facts.Read(ctx, facts.Wants{WaysTo: waysTo})
	in.Host.ReadModules(doctor.Modules(in)...)

	status, err := f.client().Status(ctx)
	switch {
	case err == nil:
		in.Status = &status
	case !errors.Is(err, api.ErrNotRunning), in.Config != nil && isNode(in.Config):
		unknown = append(unknown, facts.Unknown{What: "the daemon's state", Reason: err.Error()})
	}
	return in, unknown, nil
}

// segmentOf returns the interface on which to look for an address: the interface that the user named, or else the one
// whose network contains the address.
func segmentOf(h *facts.Host, addr netip.Addr, given string) (string, error) {
	if given != "" {
		if _, ok := h.Link(given); !ok {
			return "", fmt.Errorf("no interface is called %q", given)
		}
		return given, nil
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
	way, ok := h.Ways[addr]
	switch {
	case !ok || way.Local:
		return "", fmt.Errorf("cannot tell which interface leads to %s: use --interface", addr)
	case way.Gateway.IsValid():
		return "", fmt.Errorf("%s is behind router %s, not on a network of this host: "+
			"run this on a host of its network, or use --interface", addr, way.Gateway)
	}
	return way.Interface, nil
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

// isNode reports whether haldir run belongs on this host. With [[anycast]] that is a guess, because the file names no
// nodes.
func isNode(cfg *config.Config) bool {
	if cfg.Elects() {
		return true
	}
	return cfg.Directs() && len(servedHere(cfg)) == 0
}

// servedHere returns the services of which this host is a real server.
func servedHere(cfg *config.Config) []config.Service {
	addresses, _ := load.HostAddresses() // if they are unknown, nothing is claimed
	return slicesx.Filter(cfg.Services, func(s config.Service) bool {
		for _, a := range addresses {
			hasAddress := func(r config.Real) bool { return r.Address == a.Prefix.Addr() }
			if slices.ContainsFunc(s.RemoteServers(), hasAddress) {
				return true
			}
		}
		return false
	})
}
