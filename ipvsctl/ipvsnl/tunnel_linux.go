package ipvsnl

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// SupportsTunnel reports whether the kernel's IPVS supports an encapsulation. It stores a destination with this
// encapsulation in a temporary network namespace and reads it back, because older kernels ignore what they do not
// support. It changes nothing else, and needs root. It loads the module ip_vs if necessary.
func SupportsTunnel(ctx context.Context, tunnel ipvsctl.Tunnel) (bool, error) {
	var h *Handle
	var err error
	osthread.Do(func() {
		// The namespace exists as long as this thread or the socket of h.
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("creating a network namespace: %w", err)
			return
		}
		// While lo is down, the kernel rejects every destination address.
		lo := &netlink.Device{Index: 1}
		if err = netlink.LinkSetUp(lo); err != nil {
			err = fmt.Errorf("setting lo up in a new network namespace: %w", err)
			return
		}
		h, err = Open()
	})
	if err != nil {
		return false, err
	}
	supported, err := keepsTunnel(ctx, h, tunnel)
	return supported, errors.Join(err, h.Close())
}

// keepsTunnel adds a destination with the given encapsulation to an empty table, and reports whether the kernel keeps
// it. It then empties the table, because the kernel removes a namespace only some time after its last user is gone.
func keepsTunnel(ctx context.Context, h ipvsctl.Handle, tunnel ipvsctl.Tunnel) (bool, error) {
	address := netip.AddrFrom4([4]byte{192, 0, 2, 1})
	service := ipvsctl.Service{
		Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: address, Port: 80},
		Scheduler: "none",
	}
	dest := ipvsctl.DestKey{Address: address, Port: 80}
	service.Dests = []ipvsctl.Dest{{Key: dest, Forward: ipvsctl.TUN, Tunnel: tunnel}}
	r := ipvsctl.NewReconciler(h)
	added, err := r.Reconcile(ctx, ipvsctl.Table{service}, nil)
	if err != nil {
		return false, err
	}
	ownsAll := func(ipvsctl.ServiceKey) bool { return true }
	removed, err := r.Reconcile(ctx, nil, ownsAll)
	if err = errors.Join(err, removed.Err()); err != nil {
		return false, err
	}
	err = added.Err()
	if errors.Is(err, ipvsctl.ErrNoTunnel) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, nil
}
