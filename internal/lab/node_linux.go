package lab

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Node is a machine of the lab.
type Node struct {
	Name string
	Kind Kind
	// Address is the node's own address on the segment. The client's address is in the client-side network.
	Address netip.Addr
	MAC     net.HardwareAddr // of Interface
	// ConfigPath is the path of the node's own config. It's empty if the node uses Cluster.ConfigPath.
	ConfigPath string
	// Program is the node's own copy of haldir. It is empty if the node uses the cluster's copy.
	Program string

	cluster   *Cluster
	NS        *Namespace
	Director  *Program             // the latest "haldir run", which may have ended; nil before the first start
	responder interface{ Close() } // nil if it does not run
}

// RunDir is the node's --run-dir.
func (n *Node) RunDir() string { return filepath.Join(n.cluster.Dir(), n.Name) }

// StateDir is the node's --state-dir.
func (n *Node) StateDir() string { return filepath.Join(n.RunDir(), "state") }

func (n *Node) program() string { return cmp.Or(n.Program, n.cluster.options.Haldir) }

// LogPath returns the log of a program on the node, such as "haldir".
func (n *Node) LogPath(name string) string { return filepath.Join(n.RunDir(), name+".log") }

// Do runs fn on a thread in the node's namespace. Sockets that fn opens belong to the node.
func (n *Node) Do(fn func() error) error { return n.NS.Do(fn) }

// Rename changes the host name of the node. haldir finds its own part of the config by that name.
func (n *Node) Rename(name string) error {
	err := n.Do(func() error { return unix.Sethostname([]byte(name)) })
	return os.NewSyscallError("sethostname", err)
}

// Addresses returns the addresses on an interface, or on all if name is empty. The list is complete even if the network
// changes while it is read.
func (n *Node) Addresses(name string) ([]netip.Addr, error) {
	var link netlink.Link
	if name != "" {
		var err error
		if link, err = n.NS.Links.LinkByName(name); err != nil {
			return nil, fmt.Errorf("finding %s of %s: %w", name, n.Name, err)
		}
	}
	present, err := nldump.Whole(context.Background(), func() ([]netlink.Addr, error) {
		return n.NS.Links.AddrList(link, netlink.FAMILY_ALL)
	})
	if err != nil {
		return nil, fmt.Errorf("listing addresses of %s: %w", n.Name, err)
	}
	return slicesx.Map(present, func(a netlink.Addr) netip.Addr {
		address, _ := netip.AddrFromSlice(a.IP)
		return address.Unmap()
	}), nil
}

func (n *Node) close() error {
	var err error
	if n.Director.Running() {
		err = n.KillAll()
	}
	if n.responder != nil {
		n.responder.Close()
	}
	n.NS.Close()
	return err
}
