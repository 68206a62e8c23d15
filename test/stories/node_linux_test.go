package stories

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab"
)

// holdsAddress reports whether the node's kernel has an address, on any interface.
func holdsAddress(n *lab.Node, address netip.Addr) (bool, error) {
	return holdsAddressOn(n, "", address)
}

// holdsAddressOn is like holdsAddress, but checks only the named interface. An empty name means all interfaces.
func holdsAddressOn(n *lab.Node, name string, address netip.Addr) (bool, error) {
	present, err := n.Addresses(name)
	return slices.Contains(present, address), err
}

// hasCarrier reports whether the node's interface has carrier.
func hasCarrier(n *lab.Node) (bool, error) {
	link, err := n.NS.Links.LinkByName(lab.Interface)
	if err != nil {
		return false, fmt.Errorf("finding %s of %s: %w", lab.Interface, n.Name, err)
	}
	running := link.Attrs().RawFlags&unix.IFF_RUNNING != 0
	return running, nil
}

// removeRealServer undoes ApplyRealServer.
func removeRealServer(ctx context.Context, n *lab.Node) error { return n.RealServer(ctx, "remove") }

// mustVerifyRealServer runs haldir realserver verify on the node, and ends the test if that fails.
func (p *pair) mustVerifyRealServer(n *lab.Node) {
	p.t.Helper()
	p.mustFinish(func(ctx context.Context) error {
		return n.RealServer(ctx, "verify", "-c", p.ConfigPath, "--node", n.Name)
	})
}

// mustRemoveRealServer is like removeRealServer, but ends the test if that fails.
func (p *pair) mustRemoveRealServer(n *lab.Node) {
	p.t.Helper()
	p.mustFinish(func(ctx context.Context) error { return removeRealServer(ctx, n) })
}
