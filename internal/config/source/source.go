// Package source reads a configuration as this host sees it: with its addresses, interfaces and programs.
package source

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/script"
)

// File names a configuration, and the node that reads it.
type File struct {
	Path string
	// Node is the name of this node. If it is empty, the configuration or the host name decides.
	Node string
}

// Values of the argument director of File.Options.
const (
	anyHost      = false
	directorOnly = true
)

// Load reads the config without requiring that this host is one of the nodes or that haldir is running.
func (f File) Load() (*config.Config, error) {
	options := f.Options(anyHost)
	options.Ahead = true
	return load.Files(f.Path, options)
}

// LenientOptions are the options for a configuration that has been accepted before and must keep working.
func (f File) LenientOptions() load.Options {
	options := f.Options(anyHost)
	options.Begins = true
	return options
}

// Options returns the options for reading a configuration. If director is set, the configuration must name this node,
// and the configured interfaces must exist.
func (f File) Options(director bool) load.Options {
	options := load.Options{
		Node:       f.Node,
		Addresses:  ownAddresses,
		Program:    script.SafeCommand,
		Runnable:   script.Runnable,
		KernelName: netif.KernelName,
		IsDummy:    netif.IsDummy,
	}
	if director {
		options.Interfaces = load.HostInterfaces
		options.RequireDirector = true
	}
	return options
}

// DirectorOptions returns the options for a director that starts or reloads. The parameter before is the running
// configuration, or nil at the start. The director waits for missing interfaces. But if a reload names a missing
// interface for the first time, that is an error. The name is probably a typo, which would stop a virtual router that
// works on its present interface.
func (f File) DirectorOptions(before *config.Config) load.Options {
	options := f.Options(directorOnly)
	options.Begins = before == nil
	options.Awaited = func(ifname string) bool { return before == nil || before.Uses(ifname) }
	return options
}

// Folder returns the config's directory, which also contains the pair keys.
func (f File) Folder() string { return filepath.Dir(load.Main(f.Path)) }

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
	addedByHaldir := func(a load.HostAddress) bool {
		return slices.ContainsFunc(tagged, func(p netif.PresentAddress) bool {
			return p.Ours && p.Interface == a.Interface.Name && p.Prefix == a.Prefix
		})
	}
	return slices.DeleteFunc(all, addedByHaldir), nil
}
