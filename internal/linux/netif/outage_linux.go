package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Outage takes an interface down temporarily. It saves what the kernel removes when the interface goes down: routes and
// IPv6 addresses, except those that haldir added.
type Outage struct {
	Interface string `json:"interface"`
	// MAC identifies the interface, because a different interface can have the same name, for example in another
	// namespace.
	MAC string `json:"mac,omitempty"`
	// Addresses and Routes are netlink messages of the kernel.
	Addresses [][]byte `json:"addresses,omitempty"`
	Routes    [][]byte `json:"routes,omitempty"`
}

// maxSavedRoutes limits the number of saved routes. If an interface has more routes, a routing daemon manages and
// restores them.
const maxSavedRoutes = 10000

// nexthopObject is RTA_NH_ID of the kernel.
const nexthopObject = 30

// NewOutage reads what the kernel removes when the interface goes down.
func NewOutage(ctx context.Context, ifname string) (Outage, error) {
	o := Outage{Interface: ifname}
	links, err := Links(ctx)
	if err != nil {
		return o, err
	}
	for _, l := range links {
		if l.Name == ifname {
			o.MAC = l.MAC.String()
		}
	}
	affected := affectedIndexes(links, ifname)
	if len(affected) == 0 {
		return o, fmt.Errorf("%w: %s", ErrNoInterface, ifname)
	}
	if err := o.saveAddresses(ctx, affected); err != nil {
		return o, err
	}
	err = o.saveRoutes(ctx, affected)
	return o, err
}

// affectedIndexes returns the indexes of an interface and of the interfaces above it, such as its VLANs.
func affectedIndexes(links []Link, ifname string) map[uint32]bool {
	affected := map[uint32]bool{}
	// Each pass finds one more layer, and there are no more layers than links.
	for range len(links) {
		for _, l := range links {
			parentAffected := l.Parent != 0 && affected[uint32(l.Parent)]
			if l.Name == ifname || parentAffected {
				affected[uint32(l.Index)] = true
			}
		}
	}
	return affected
}

// saveAddresses saves the IPv6 addresses of the affected interfaces that neither the kernel nor haldir would add again.
func (o *Outage) saveAddresses(ctx context.Context, affected map[uint32]bool) error {
	messages, err := nldump.AddressMessages(ctx, nldump.AllInterfaces, func(body []byte) ([]byte, bool) {
		a, ok := decodeAddress(body)
		if !ok || !a.Prefix.Addr().Is6() || !affected[uint32(a.index)] {
			return nil, false
		}
		permanent := body[addressFlagsAt]&unix.IFA_F_PERMANENT != 0
		linkLocal := a.attributes.Scope == "link"
		return slices.Clone(body), permanent && !linkLocal && !a.Ours
	})
	if err != nil {
		return fmt.Errorf("listing addresses: %w", explain(err))
	}
	o.Addresses = messages
	return nil
}

// saveRoutes saves the routes through the affected interfaces.
func (o *Outage) saveRoutes(ctx context.Context, affected map[uint32]bool) error {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		messages, err := host{}.list(ctx, unix.RTM_GETROUTE, unix.RTM_NEWROUTE, family, unix.SizeofRtMsg)
		if err != nil {
			return fmt.Errorf("listing routes: %w", err)
		}
		for _, m := range messages {
			switch m[routeProtocolAt] {
			case unix.RTPROT_KERNEL, unix.RTPROT_REDIRECT, unix.RTPROT_RA, Protocol:
				continue // the kernel or haldir adds them again
			}
			flags := binary.NativeEndian.Uint32(m[routeFlagsAt:])
			cached := flags&unix.RTM_F_CLONED != 0
			attributes := m[unix.SizeofRtMsg:]
			if cached || !leadsTo(attributes, affected) {
				continue
			}
			// The kernel also removes the nexthop object that another program added.
			isNexthopObject := func(a syscall.NetlinkRouteAttr) bool { return a.Attr.Type == nexthopObject }
			if slices.ContainsFunc(attributesOf(attributes), isNexthopObject) {
				return fmt.Errorf("a route through %s uses a nexthop object "+
					"(ip nexthop show), which haldir cannot restore", o.Interface)
			}
			o.Routes = append(o.Routes, m)
		}
	}
	if len(o.Routes) > maxSavedRoutes {
		return fmt.Errorf("%s has %d routes, more than the %d that haldir can restore",
			o.Interface, len(o.Routes), maxSavedRoutes)
	}
	return nil
}

// leadsTo reports whether a route uses one of the interfaces.
func leadsTo(attributes []byte, interfaces map[uint32]bool) bool {
	for _, a := range attributesOf(attributes) {
		switch a.Attr.Type {
		case unix.RTA_OIF:
			if len(a.Value) != 4 {
				return false
			}
			index := binary.NativeEndian.Uint32(a.Value)
			return interfaces[index]
		case unix.RTA_MULTIPATH:
			for _, hop := range decodeHops(a.Value) {
				if interfaces[uint32(hop.index)] {
					return true
				}
			}
		}
	}
	return false
}

func attributesOf(data []byte) []syscall.NetlinkRouteAttr {
	list, _ := nl.ParseRouteAttr(data) // none if they are malformed
	return list
}

// Begin takes the interface down.
func (o Outage) Begin() error {
	link, err := netlink.LinkByName(o.Interface)
	if err == nil {
		err = netlink.LinkSetDown(link)
	}
	if err != nil {
		return fmt.Errorf("taking %s down: %w", o.Interface, err)
	}
	return nil
}

// bringUp brings the interface up, unless a different interface has its name by now.
func (o Outage) bringUp() error {
	link, err := netlink.LinkByName(o.Interface)
	if err != nil {
		return err
	}
	if mac := link.Attrs().HardwareAddr; mac.String() != o.MAC {
		return fmt.Errorf("this is another interface: its MAC address is %s, not %s", mac, o.MAC)
	}
	return netlink.LinkSetUp(link)
}

// End brings the interface up and restores the missing addresses and routes.
func (o Outage) End() error {
	if err := o.bringUp(); err != nil {
		return fmt.Errorf("bringing %s up: %w", o.Interface, err)
	}
	if err := createAll(unix.RTM_NEWADDR, o.Addresses); err != nil {
		return fmt.Errorf("restoring the addresses of %s: %w", o.Interface, err)
	}
	if err := createAll(unix.RTM_NEWROUTE, o.Routes); err != nil {
		return fmt.Errorf("restoring the routes through %s: %w", o.Interface, err)
	}
	return nil
}

// createAll adds addresses or routes. It retries the failures as long as each round makes progress, because a route can
// depend on the route to its gateway.
func createAll(kind int, messages [][]byte) error {
	for len(messages) > 0 {
		var left [][]byte
		var errs []error
		for _, m := range messages {
			err := host{}.create(kind, m)
			if err != nil && !errors.Is(err, unix.EEXIST) {
				left = append(left, m)
				errs = append(errs, err)
			}
		}
		if len(left) == len(messages) {
			return errors.Join(errs...)
		}
		messages = left
	}
	return nil
}
