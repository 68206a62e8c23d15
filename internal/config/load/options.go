package load

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Options select the node that a configuration is read for, and give the loader access to values of this
// host. With the zero value, it reads only the host name.
type Options struct {
	// Node overrides [node] name and the host name, unless it is empty.
	Node string
	// Known holds the host values from an earlier load of the configuration. They replace the host's current values, so
	// that a restarted director continues with the same configuration.
	Known config.HostValues
	// Addresses lists this host's addresses for templates. If it is nil, templates are errors.
	Addresses func() ([]HostAddress, error)
	// DefaultInterface names the interface of the default route, for the template
	// functions that ask for it. Nil reads the kernel's route table.
	DefaultInterface func() (string, error)
	// Interfaces lists this host's interface names. Nil skips the check that an
	// interface exists.
	Interfaces func() ([]string, error)
	// KernelName returns the main name of the interface with this main or alternative name. Nil means
	// that there are no alternative names.
	KernelName func(ifname string) string
	// IsDummy reports whether this host has a dummy interface with this name. Nil means that it has none.
	IsDummy func(ifname string) bool
	// Awaited reports whether the node may wait for a missing interface. If so, the missing interface is only a
	// warning. Nil makes every missing interface an error.
	Awaited func(ifname string) bool
	// Program returns an error if it is unsafe to run a program with these arguments as this
	// user. Nil skips this check.
	Program func(command []string, user string) error
	// Runnable returns an error if the user does not exist or cannot run the program on this host.
	// Nil skips this check.
	Runnable func(program, user string) error
	// NameLine returns how a message refers to another line of a text that the user can't see. Nil means "line 7".
	NameLine func(line int) string
	// Hostname returns this host's name. Nil means os.Hostname.
	Hostname func() (string, error)
	// RequireDirector makes it an error if this host cannot be one of the nodes. That is the case if no priority lists
	// it, or if one of its virtual routers needs an interface that is missing and not awaited.
	RequireDirector bool
	// Candidate is a file to check before it is installed. It is read in place of the file that the field As names,
	// which need not exist yet.
	Candidate, As string
	// Ahead is set if haldir.service might not be running with these files yet. It is then only a warning if systemd
	// does not currently pass a credential to the service.
	Ahead bool
	// Begins is set when a node starts. If the files in conf.d cause errors, the loader then uses only
	// haldir.toml; see Config.LeftOut.
	Begins bool
}

// HostAddress is an address of this host with its interface.
type HostAddress struct {
	Interface net.Interface
	Prefix    netip.Prefix
}

// HostAddresses lists the addresses of this host, for Options.Addresses.
func HostAddresses() ([]HostAddress, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	addresses, err := nldump.Addresses(nldump.AllInterfaces)
	if err != nil {
		return nil, fmt.Errorf("listing addresses: %w", err)
	}
	byIndex := make(map[int]net.Interface, len(interfaces))
	for _, ifi := range interfaces {
		byIndex[ifi.Index] = ifi
	}
	var all []HostAddress
	for _, a := range addresses {
		if ifi, known := byIndex[a.Index]; known {
			all = append(all, HostAddress{Interface: ifi, Prefix: a.Prefix})
		}
	}
	return all, nil
}

// HostInterfaces lists the interface names of this host, for Options.Interfaces.
func HostInterfaces() ([]string, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	return slicesx.Map(interfaces, func(ifi net.Interface) string { return ifi.Name }), nil
}
