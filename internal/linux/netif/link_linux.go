package netif

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Link is a network interface as the kernel describes it.
type Link struct {
	Name  string
	Index int
	// Up is the administrative state.
	Up bool
	// Carrier means that the lower layer is up, and that the operational state is up or not
	// reported.
	Carrier  bool
	Loopback bool
	NoARP    bool
	MAC      net.HardwareAddr
	MTU      int    // bytes
	Master   int    // index of its bridge, bond or VRF, or zero
	Parent   int    // index of the interface below it, or zero
	Type     string // as in `ip -d link`: "device", "veth", "bridge", "ipip"...
	Virtual  bool   // a VirtualLink that haldir added
}

// Running reports whether the link is administratively up and has a carrier.
func (l Link) Running() bool { return l.Up && l.Carrier }

// Dummy reports whether the link is a dummy or the loopback interface. Such a link only holds addresses, and packets for
// them arrive on another one.
func (l Link) Dummy() bool { return l.Loopback || l.Type == "dummy" }

// namesOf returns the names of links by index.
func namesOf(links []Link) map[int]string {
	names := make(map[int]string, len(links))
	for _, l := range links {
		names[l.Index] = l.Name
	}
	return names
}

// listWhole calls list until no concurrent change interrupts it, and returns that result.
func listWhole[T any](ctx context.Context, list func() ([]T, error)) ([]T, error) {
	all, err := nldump.Whole(ctx, list)
	return all, explain(err)
}

// Links reads all interfaces of this network namespace, ordered by index.
func Links(ctx context.Context) ([]Link, error) {
	const skipStatistics = 1 << 3 // RTEXT_FILTER_SKIP_STATS
	request := make([]byte, unix.SizeofIfInfomsg)
	request = appendAttribute(request, unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStatistics))
	var malformed error // the first error of decodeLink
	links, err := nldump.List(ctx, unix.RTM_GETLINK, request, func(body []byte) (Link, bool) {
		link, err := decodeLink(body)
		if malformed == nil {
			malformed = err
		}
		return link, true
	})
	if err == nil {
		err = malformed
	}
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", explain(err))
	}
	slices.SortFunc(links, func(a, b Link) int { return a.Index - b.Index })
	return links, nil
}

// decodeLink reads the body of RTM_NEWLINK and RTM_DELLINK. The library gets a copy with only the attributes that Link
// needs, a tenth of the message.
func decodeLink(body []byte) (Link, error) {
	if len(body) < unix.SizeofIfInfomsg {
		return Link{}, errors.New("the message about an interface is too short")
	}
	needed := slices.Clone(body[:unix.SizeofIfInfomsg])
	for kind, value := range nldump.Attributes(body[unix.SizeofIfInfomsg:]) {
		switch kind {
		case unix.IFLA_IFNAME, unix.IFLA_ADDRESS, unix.IFLA_MTU, unix.IFLA_MASTER, unix.IFLA_LINK, unix.IFLA_GROUP,
			unix.IFLA_LINKINFO:
			needed = appendAttribute(needed, int(kind), value)
		}
	}
	link, err := netlink.LinkDeserialize(nil, needed)
	if err != nil {
		return Link{}, err
	}
	return linkOf(link), nil
}

// isVirtual reports whether haldir added a link.
func isVirtual(l netlink.Link) bool {
	switch l := l.(type) {
	case *netlink.Dummy:
		return l.Group == virtualGroup
	case *netlink.Macvlan:
		return l.Group == virtualGroup && l.Mode == netlink.MACVLAN_MODE_BRIDGE
	}
	return false
}

func linkOf(l netlink.Link) Link {
	const carrier = unix.IFF_LOWER_UP | unix.IFF_RUNNING
	attrs := l.Attrs()
	return Link{
		Name:     attrs.Name,
		Index:    attrs.Index,
		Up:       attrs.RawFlags&unix.IFF_UP != 0,
		Carrier:  attrs.RawFlags&carrier == carrier,
		Loopback: attrs.RawFlags&unix.IFF_LOOPBACK != 0,
		NoARP:    attrs.RawFlags&unix.IFF_NOARP != 0,
		MAC:      attrs.HardwareAddr,
		MTU:      attrs.MTU,
		Master:   attrs.MasterIndex,
		Parent:   attrs.ParentIndex,
		Type:     l.Type(),
		Virtual:  isVirtual(l),
	}
}

// KernelName returns the name of the interface with the alternative name ifname (`ip link
// property add altname`), or ifname if there is none.
func KernelName(ifname string) string {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return ifname
	}
	return link.Attrs().Name
}

// IsDummy reports whether an interface exists and is a dummy interface.
func IsDummy(ifname string) bool {
	link, err := netlink.LinkByName(ifname)
	return err == nil && link.Type() == "dummy"
}
