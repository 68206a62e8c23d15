package netif

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// kernelLinks manages links in the network namespace of this process.
type kernelLinks struct{ hostSysctls }

func (kernelLinks) links(ctx context.Context) ([]Link, error) { return Links(ctx) }

// addrGenNone is IN6_ADDR_GEN_MODE_NONE: no link-local address.
const addrGenNone = 1

// add creates a macvlan in bridge mode. In other modes the parent would not receive the adverts
// of a second master with the same MAC address.
func (kernelLinks) add(parent Link, l VirtualLink) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = l.Name
	attrs.ParentIndex = parent.Index
	attrs.Group = virtualGroup
	attrs.HardwareAddr = net.HardwareAddr(l.MAC[:])
	if parent.Master != 0 {
		master, err := netlink.LinkByIndex(parent.Master)
		if err != nil {
			return fmt.Errorf("reading the master of %s: %w", parent.Name, err)
		}
		// The link must be in the VRF of its parent, because each VRF has its own routes.
		if master.Type() == "vrf" {
			attrs.MasterIndex = parent.Master
		}
	}
	link := &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}
	err := netlink.LinkAdd(link)
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return &UnsupportedError{
			Feature: "macvlan",
			Remedy: "load the kernel module macvlan (modprobe macvlan) and list it in /etc/modules-load.d, " +
				"use a kernel that has it, or set vmac = false",
			Err: err,
		}
	case errors.Is(err, unix.EBUSY):
		return fmt.Errorf("%s belongs to a bridge, a bond or the like%s: %w",
			parent.Name, phrase.Remedy("use that as the interface of the virtual router"), err)
	case err != nil:
		return err
	}
	err = netlink.LinkSetIP6AddrGenMode(link, addrGenNone)
	if err != nil && l.IPv6 { // without IPv6, the kernel adds no link-local address anyway
		_ = netlink.LinkDel(link)
		return fmt.Errorf("disabling its automatic link-local address: %w", err)
	}
	return nil
}

func (kernelLinks) addDummy(name string) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	attrs.Group = virtualGroup
	err := netlink.LinkAdd(&netlink.Dummy{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) {
		return &UnsupportedError{
			Feature: "dummy interfaces",
			Remedy: "load the kernel module dummy (modprobe dummy) and list it in /etc/modules-load.d, " +
				"or set interface to an existing one",
			Err: err,
		}
	}
	return err
}

func device(index int) netlink.Link {
	return &netlink.Device{Index: index}
}

func (kernelLinks) remove(index int) error {
	err := netlink.LinkDel(device(index))
	return ignoreGone(err, unix.ENODEV)
}

func (kernelLinks) setUp(index int, up bool) error {
	if !up {
		return netlink.LinkSetDown(device(index))
	}
	err := netlink.LinkSetUp(device(index))
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("another interface here has the MAC address%s: %w",
			phrase.Remedy("stop the other VRRP program"), err)
	}
	return err
}

// dropAll is a queueing discipline that drops all outgoing packets. Every kernel with traffic
// control has it.
const dropAll = "blackhole"

func (kernelLinks) muted(index int) (bool, error) {
	list, err := listWhole(context.Background(), func() ([]netlink.Qdisc, error) {
		return netlink.QdiscList(device(index))
	})
	if err != nil {
		return false, fmt.Errorf("reading its queueing disciplines: %w", err)
	}
	drops := func(q netlink.Qdisc) bool {
		return q.Type() == dropAll && q.Attrs().Parent == netlink.HANDLE_ROOT
	}
	return slices.ContainsFunc(list, drops), nil
}

func (kernelLinks) mute(index int, mute bool) error {
	q := &netlink.GenericQdisc{
		QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Parent: netlink.HANDLE_ROOT},
		QdiscType:  dropAll,
	}
	if !mute {
		return netlink.QdiscDel(q)
	}
	q.Handle = netlink.MakeHandle(1, 0)
	return netlink.QdiscReplace(q)
}
