package nftrace

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// receiver is a TAP interface whose packets the kernel treats as received on another interface. It
// disappears when it is closed.
type receiver struct {
	*os.File
	index int
	mac   net.HardwareAddr // as it was last read
}

func newReceiver(ifname string) (*receiver, error) {
	tap := &netlink.Tuntap{
		LinkAttrs:  netlink.LinkAttrs{Name: "haldir-test%d"},
		Mode:       netlink.TUNTAP_MODE_TAP,
		Flags:      netlink.TUNTAP_NO_PI,
		Queues:     1,
		NonPersist: true,
	}
	if err := netlink.LinkAdd(tap); err != nil {
		return nil, fmt.Errorf("creating a TAP interface through /dev/net/tun: %w", err)
	}
	r := &receiver{File: tap.Fds[0]}
	if err := r.redirect(tap.Name, ifname); err != nil {
		_ = r.Close()
		return nil, fmt.Errorf("redirecting packets to %s: %w", ifname, err)
	}
	return r, nil
}

// redirect makes packets from the TAP interface arrive on the interface ifname, and sets the TAP interface up.
func (r *receiver) redirect(name, ifname string) error {
	_ = netif.WriteSysctl("net/ipv6/conf/"+name+"/disable_ipv6", "1") // a kernel without IPv6 lacks this
	tap, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	to, err := netlink.LinkByName(ifname)
	if err != nil {
		return err
	}
	r.index = tap.Attrs().Index
	r.mac = tap.Attrs().HardwareAddr
	ingress := netlink.MakeHandle(0xffff, 0)
	qdisc := &netlink.Ingress{
		QdiscAttrs: netlink.QdiscAttrs{LinkIndex: r.index, Handle: ingress, Parent: netlink.HANDLE_INGRESS},
	}
	if err := netlink.QdiscAdd(qdisc); err != nil {
		return err
	}
	redirect := &netlink.MirredAction{
		ActionAttrs:  netlink.ActionAttrs{Action: netlink.TC_ACT_STOLEN},
		MirredAction: netlink.TCA_INGRESS_REDIR,
		Ifindex:      to.Attrs().Index,
	}
	filter := &netlink.U32{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: r.index, Parent: ingress, Priority: 1, Protocol: unix.ETH_P_ALL},
		Actions:     []netlink.Action{redirect},
	}
	if err := netlink.FilterAdd(filter); err != nil {
		return err
	}
	return netlink.LinkSetUp(tap)
}

// inject makes the kernel receive a packet in an Ethernet frame from the MAC address source.
func (r *receiver) inject(source [6]byte, etherType uint16, b []byte) error {
	typeField := binary.BigEndian.AppendUint16(nil, etherType)
	frame := slices.Concat(r.mac, source[:], typeField, b)
	_, err := r.Write(frame)
	return err
}

// rereadMAC reads the MAC address again, and reports whether it has changed. udev replaces the address of a new
// interface at some time after its creation. The kernel then discards frames to the previous one.
func (r *receiver) rereadMAC() (changed bool, err error) {
	tap, err := netlink.LinkByIndex(r.index)
	if err != nil {
		return false, fmt.Errorf("reading the address of the TAP interface: %w", err)
	}
	before := r.mac
	r.mac = tap.Attrs().HardwareAddr
	return !slices.Equal(r.mac, before), nil
}
