package main

import (
	"context"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/script"
)

// load reads the configuration, without requiring that this host is a director, or that haldir is running.
func (s *settings) load() (*config.Config, error) {
	options := s.options(false)
	options.Ahead = true
	return load.Files(s.config, options)
}

// lenientOptions are the options for a configuration that has been accepted before and must keep working.
func (s *settings) lenientOptions() load.Options {
	options := s.options(false)
	options.Begins = true
	return options
}

// options returns the options for reading a configuration. If director is set, the configuration must name this node,
// and the configured interfaces must exist.
func (s *settings) options(director bool) load.Options {
	options := load.Options{Node: s.node, Addresses: ownAddresses, Program: script.SafeCommand, Runnable: script.Runnable, KernelName: netif.KernelName}
	if director {
		options.Interfaces, options.RequireDirector = load.HostInterfaces, true
	}
	return options
}

// directorOptions returns the options for a director that starts or reloads. The parameter before is the running
// configuration, or nil at the start. The director waits for missing interfaces. But if a reload names a missing
// interface for the first time, that is an error. The name is probably a typo, which would stop a virtual router that
// works on its present interface.
func (s *settings) directorOptions(before *config.Config) load.Options {
	options := s.options(true)
	options.Begins = before == nil
	options.Awaited = func(ifname string) bool { return before == nil || before.Uses(ifname) }
	return options
}

// ownAddresses lists the addresses that templates can use: all addresses of this host, except for the temporary ones
// that haldir added.
func ownAddresses() ([]load.HostAddress, error) {
	all, err := load.HostAddresses()
	if err != nil {
		return nil, err
	}
	tagged, err := netif.NewAddresses().Read(context.Background())
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(a load.HostAddress) bool {
		return slices.ContainsFunc(tagged, func(p netif.PresentAddress) bool {
			return p.Ours && p.Interface == a.Interface.Name && p.Prefix == a.Prefix
		})
	}), nil
}
