package netif

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// GUEPorts lists the ports that receive GUE, sorted. A kernel without the module fou has
// none.
func (RealServer) GUEPorts(ctx context.Context) ([]netip.AddrPort, error) {
	// The kernel ignores the family and lists both.
	list, err := listWhole(ctx, func() ([]netlink.Fou, error) {
		return netlink.FouList(unix.AF_INET)
	})
	if noFOU(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing the ports of GUE: %w", err)
	}
	var ports []netip.AddrPort
	for _, f := range list {
		if f.EncapType == netlink.FOU_ENCAP_GUE {
			ipv6 := f.Family == unix.AF_INET6
			ports = append(ports, GUEPort(uint16(f.Port), ipv6))
		}
	}
	slices.SortFunc(ports, netip.AddrPort.Compare)
	return slices.Compact(ports), nil
}

// noFOU reports whether an error means that the kernel lacks the module fou.
func noFOU(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) }

func fouOf(port netip.AddrPort) netlink.Fou {
	f := netlink.Fou{Family: unix.AF_INET, Port: int(port.Port()), EncapType: netlink.FOU_ENCAP_GUE}
	if port.Addr().Is6() {
		f.Family = unix.AF_INET6
	}
	return f
}

// AddGUEPort makes a port receive GUE, if it does not yet. The inner packets go to the
// tunnel device of their type.
func (s RealServer) AddGUEPort(ctx context.Context, port netip.AddrPort) error {
	ports, err := s.GUEPorts(ctx)
	if err != nil {
		return err
	}
	if slices.Contains(ports, port) {
		return nil
	}
	err = addGUEPort(port)
	switch {
	case noFOU(err):
		// The kernel never loads this module automatically.
		return &UnsupportedError{
			Feature: "GUE",
			Remedy: "load the kernel module fou " +
				"(modprobe fou, and a file in /etc/modules-load.d for the next boot), " +
				"or use a kernel that has it",
			Err: err,
		}
	case errors.Is(err, unix.EADDRINUSE), errors.Is(err, fs.ErrExist):
		err = fmt.Errorf("another program uses the port%s: %w",
			phrase.Remedy("find it with ss -ulpn or ip fou show, and stop it"), err)
	}
	return describe(err, "receiving GUE at UDP port %s", port)
}

// addGUEPort does what netlink.FouAdd does, but does not send an IP protocol, which Linux 6.12 refuses for GUE.
func addGUEPort(port netip.AddrPort) error {
	family, err := netlink.FouFamilyId()
	if err != nil {
		return err
	}
	f := fouOf(port)
	request := nl.NewNetlinkRequest(family, unix.NLM_F_ACK)
	request.AddData(&nl.Genlmsg{Command: netlink.FOU_CMD_ADD, Version: 1})
	add := func(kind int, value []byte) { request.AddData(nl.NewRtAttr(kind, value)) }
	add(netlink.FOU_ATTR_PORT, be16(port.Port()))
	add(netlink.FOU_ATTR_TYPE, []byte{byte(f.EncapType)})
	add(netlink.FOU_ATTR_AF, []byte{byte(f.Family)})
	_, err = request.Execute(unix.NETLINK_GENERIC, 0)
	return err
}

// RemoveGUEPort undoes AddGUEPort, if the port still receives GUE.
func (s RealServer) RemoveGUEPort(ctx context.Context, port netip.AddrPort) error {
	ports, err := s.GUEPorts(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(ports, port) {
		return nil
	}
	err = netlink.FouDel(fouOf(port))
	if noFOU(err) {
		return nil
	}
	return describe(err, "removing UDP port %s for GUE", port)
}
