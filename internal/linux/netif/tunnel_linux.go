package netif

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// The devices that decapsulate packets from any sender. Each comes with its kernel module. Packets
// in GUE go to one of the first three.
const (
	DeviceIPIP   = "tunl0"   // IPv4 in IPv4
	DeviceSIT    = "sit0"    // IPv6 in IPv4
	DeviceIP6    = "ip6tnl0" // IPv4 or IPv6 in IPv6
	DeviceGRE    = "gre0"    // IPv4 or IPv6 in GRE over IPv4
	DeviceIP6GRE = "ip6gre0" // IPv4 or IPv6 in GRE over IPv6
)

// TunnelDevices lists the names of the devices, sorted.
func TunnelDevices() []string {
	return []string{DeviceGRE, DeviceIP6GRE, DeviceIP6, DeviceSIT, DeviceIPIP}
}

// Tunnel is the state of a tunnel device that RestoreTunnel restores.
type Tunnel struct {
	Name   string `json:"name"`
	Exists bool   `json:"exists"`
	Up     bool   `json:"up"`  // administratively
	MTU    int    `json:"mtu"` // bytes
	// Inside is the protocol that DeviceIP6 decapsulates: 41 for IPv6 (the default of the
	// kernel module), 4 for IPv4, zero for both. It is zero for other devices.
	Inside uint8 `json:"inside,omitempty"`
}

// v4compatible is the prefix of the addresses that the kernel adds to DeviceSIT for each IPv4 address of the host (RFC
// 4291, section 2.5.5.1).
var v4compatible = netip.MustParsePrefix("::/96")

// ByKernel reports whether the kernel itself adds an address to a tunnel, and removes it when
// the device goes down.
func ByKernel(a Address) bool {
	addr := a.Prefix.Addr()
	compatibleOnSIT := a.Interface == DeviceSIT && v4compatible.Contains(addr)
	return addr.IsLinkLocalUnicast() || compatibleOnSIT
}

// TunnelDevice returns the device that decapsulates a tunnel's packets, and the number of bytes that encapsulation adds
// to each packet. The argument kind is "ipip", "gue" or "gre", and checksum is "none", "full" or "remote". The flags
// inner6 and outer6 are true if the inner or the outer packet is IPv6.
func TunnelDevice(kind, checksum string, inner6, outer6 bool) (device string, overhead int) {
	device = DeviceIPIP
	overhead = rawip.Header4
	switch {
	case outer6:
		device = DeviceIP6
		overhead = rawip.Header6
	case inner6:
		device = DeviceSIT
	}
	switch kind {
	case "gre":
		device = DeviceGRE
		if outer6 {
			device = DeviceIP6GRE
		}
		overhead += 4 // GRE
		if checksum == "full" {
			overhead += 4 // the checksum, and a reserved field
		}
	case "gue":
		overhead += 8 + 4 // UDP and GUE
		if checksum == "remote" {
			overhead += 8 // private data for the remote checksum
		}
	}
	return device, overhead
}

// tunnelKind is a type of tunnel device.
type tunnelKind struct {
	link    string // as in Link.Type
	module  string // the kernel module that provides it
	feature string // its name in an UnsupportedError
}

// tunnelKinds maps the name of each tunnel device to its type.
var tunnelKinds = map[string]tunnelKind{
	DeviceIPIP:   {link: "ipip", module: "ipip", feature: "IP-in-IP tunnels"},
	DeviceSIT:    {link: "sit", module: "sit", feature: "tunnels of IPv6 in IPv4"},
	DeviceIP6:    {link: "ip6tnl", module: "ip6_tunnel", feature: "tunnels over IPv6"},
	DeviceGRE:    {link: "gre", module: "ip_gre", feature: "GRE tunnels"},
	DeviceIP6GRE: {link: "ip6gre", module: "ip6_gre", feature: "GRE tunnels over IPv6"},
}

func kindOf(name string) tunnelKind {
	if kind, known := tunnelKinds[name]; known {
		return kind
	}
	return tunnelKinds[DeviceIPIP]
}

// ReadTunnel reads the state of a tunnel device, to be saved before EnsureTunnel changes it.
func (RealServer) ReadTunnel(ctx context.Context, name string) (Tunnel, error) {
	link, err := findLink(ctx, name)
	if errors.Is(err, ErrNoInterface) {
		return Tunnel{Name: name}, nil
	}
	if err != nil {
		return Tunnel{}, fmt.Errorf("reading tunnel device %s: %w", name, err)
	}
	return tunnelOf(link), nil
}

func tunnelOf(link netlink.Link) Tunnel {
	l := linkOf(link)
	t := Tunnel{Name: l.Name, Exists: true, Up: l.Up, MTU: l.MTU}
	if tunnel6, ok := link.(*netlink.Ip6tnl); ok && l.Name == DeviceIP6 {
		t.Inside = tunnel6.Proto
	}
	return t
}

// EnsureTunnel makes a device decapsulate packets from any sender. Afterward, the device exists, is up, does not use
// ARP, and accepts both IP families if it can. A nonzero mtu becomes its MTU. The name must be listed in TunnelDevices,
// because for each type the kernel allows only one device that accepts any sender.
//
// EnsureTunnel loads the kernel module if that is allowed. The call can be repeated at any time.
func (RealServer) EnsureTunnel(ctx context.Context, name string, mtu int) error {
	err := ensureTunnel(ctx, name, mtu)
	return describe(err, "setting up tunnel device %s", name)
}

func ensureTunnel(ctx context.Context, name string, mtu int) error {
	kind := kindOf(name)
	link, err := findLink(ctx, name)
	if errors.Is(err, ErrNoInterface) {
		if err := addTunnel(name, kind); err != nil {
			return err
		}
		link, err = findLink(ctx, name)
	}
	if err != nil {
		return err
	}
	if link.Type() != kind.link {
		return fmt.Errorf("its type is %q, not %q", link.Type(), kind.link)
	}

	current := linkOf(link)
	if !current.NoARP {
		if err := netlink.LinkSetARPOff(link); err != nil {
			return fmt.Errorf("switching ARP off: %w", err)
		}
	}
	if tunnel6, ok := link.(*netlink.Ip6tnl); ok && tunnel6.Proto != 0 {
		if err := setInnerProtocol(name, 0); err != nil {
			return fmt.Errorf("enabling both IPv4 and IPv6: %w", err)
		}
	}
	if mtu != 0 && current.MTU != mtu {
		if err := netlink.LinkSetMTU(link, mtu); err != nil {
			return fmt.Errorf("setting its MTU to %d: %w", mtu, err)
		}
	}
	if !current.Up {
		if err := netlink.LinkSetUp(link); err != nil {
			return fmt.Errorf("setting it up: %w", err)
		}
	}
	return nil
}

func addTunnel(name string, kind tunnelKind) error {
	attrs := netlink.LinkAttrs{Name: name}
	err := netlink.LinkAdd(&netlink.GenericLink{LinkAttrs: attrs, LinkType: kind.link})
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return &UnsupportedError{
			Feature: kind.feature,
			Remedy: "load the kernel module " + kind.module + " (modprobe " + kind.module + ") " +
				"and list it in /etc/modules-load.d, " +
				"or use a kernel that has it",
			Err: err,
		}
	case errors.Is(err, fs.ErrExist): // loading the module has added the device
		return nil
	}
	return err
}

// RestoreTunnel restores the state that a tunnel device had before EnsureTunnel. The argument ours lists the MTUs that
// haldir has set. Any other MTU stays, because another program set it. A device that comes with the kernel module
// cannot be deleted, so it is only set down.
func (RealServer) RestoreTunnel(ctx context.Context, before Tunnel, ours ...int) error {
	link, err := findLink(ctx, before.Name)
	if errors.Is(err, ErrNoInterface) {
		return nil
	}
	wantType := kindOf(before.Name).link
	if err == nil && link.Type() == wantType {
		err = restoreTunnel(link, before, ours)
	}
	return describe(err, "restoring tunnel device %s", before.Name)
}

func restoreTunnel(link netlink.Link, before Tunnel, ours []int) error {
	current := tunnelOf(link)
	if current.Up && !before.Up {
		if err := netlink.LinkSetDown(link); err != nil {
			return fmt.Errorf("setting it down: %w", err)
		}
	}
	innerProtocol := before.Inside
	if !before.Exists && before.Name == DeviceIP6 {
		innerProtocol = unix.IPPROTO_IPV6 // the default of the module
	}
	if current.Inside != innerProtocol && innerProtocol != 0 {
		if err := setInnerProtocol(before.Name, innerProtocol); err != nil {
			return fmt.Errorf("restoring its inner protocol: %w", err)
		}
	}
	if !before.Exists {
		// The kernel ignores this for a device that comes with the module.
		if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("deleting it: %w", err)
		}
		return nil
	}
	mtuChanged := before.MTU != 0 && current.MTU != before.MTU
	if mtuChanged && slices.Contains(ours, current.MTU) {
		if err := netlink.LinkSetMTU(link, before.MTU); err != nil {
			return fmt.Errorf("restoring its MTU of %d: %w", before.MTU, err)
		}
	}
	return nil
}

func findLink(ctx context.Context, name string) (netlink.Link, error) {
	list, err := listWhole(ctx, netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	link, found := slicesx.Find(list, func(l netlink.Link) bool {
		return l.Attrs().Name == name
	})
	if !found {
		return nil, ErrNoInterface
	}
	return link, nil
}
