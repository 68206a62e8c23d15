package rawip

import (
	"net"

	"github.com/vishvananda/netlink"
)

// Interface is like net.InterfaceByName, but does not read all interfaces to find one that exists.
func Interface(name string) (*net.Interface, error) {
	link, err := netlink.LinkByName(name)
	if err != nil || link.Attrs().Name != name { // the kernel also accepts alternative names
		return net.InterfaceByName(name)
	}
	a := link.Attrs()
	return &net.Interface{Index: a.Index, MTU: a.MTU, Name: a.Name, HardwareAddr: a.HardwareAddr, Flags: a.Flags}, nil
}
