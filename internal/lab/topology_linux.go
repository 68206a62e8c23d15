package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// BridgeName is the name of the switch's bridge.
const BridgeName = "lan"

// baselineSysctls returns the initial kernel parameters of every node. Without them, a new namespace inherits the
// host's values.
func (s Spec) baselineSysctls() []SysctlSetting {
	settings := []SysctlSetting{{"net/ipv4/ip_forward", "0"}}
	if s.Lab.IPv6 {
		settings = append(settings, SysctlSetting{"net/ipv6/conf/all/forwarding", "0"})
	}
	perInterface := []struct{ key, value string }{
		{"rp_filter", "0"}, {"arp_ignore", "0"}, {"arp_announce", "0"}, {"arp_filter", "0"},
		{"send_redirects", "1"}, {"accept_redirects", "1"}, {"accept_local", "0"},
	}
	for _, name := range []string{"all", "default"} {
		for _, setting := range perInterface {
			path := "net/ipv4/conf/" + name + "/" + setting.key
			settings = append(settings, SysctlSetting{path, setting.value})
		}
	}
	return settings
}

// build writes the config, and creates and connects the nodes.
func (c *Cluster) build() error {
	if err := os.WriteFile(c.ConfigPath, []byte(c.Spec.Configuration()), 0o644); err != nil {
		return fmt.Errorf("writing the configuration: %w", err)
	}
	for _, p := range c.Spec.Layout() {
		ns, err := NewNamespace(c.lease.namespace(p.Name))
		if err != nil {
			return err
		}
		node := &Node{
			Name:    p.Name,
			Kind:    p.kind,
			Address: p.Address(IPv4).Addr(),
			MAC:     p.mac,
			cluster: c,
			NS:      ns,
		}
		c.order = append(c.order, node)
		renameErr := node.Rename(p.Name)
		dirErr := os.MkdirAll(node.RunDir(), 0o755)
		if err := errors.Join(renameErr, dirErr); err != nil {
			return err
		}
		if err := c.setUpNetwork(node, p); err != nil {
			return fmt.Errorf("connecting %s: %w", p.Name, err)
		}
	}
	return nil
}

// setUpNetwork sets up a node's sysctls, links, addresses and routes. The switch gets only its bridge.
func (c *Cluster) setUpNetwork(n *Node, p Place) error {
	if p.kind == KindSwitch {
		return makeBridge(n.NS)
	}
	if err := n.NS.Sysctl(c.Spec.baselineSysctls()...); err != nil {
		return err
	}
	if err := c.plug(n, p); err != nil {
		return err
	}
	for _, f := range c.Spec.Families() {
		if err := c.addAddresses(n, p, f); err != nil {
			return err
		}
	}
	return nil
}

// plug connects the client to the router, and every other node to the switch. The second router also gets a link to
// the first one.
func (c *Cluster) plug(n *Node, p Place) error {
	switch {
	case p.kind == KindClient:
		return Connect(n.NS, c.Node(Router).NS, clientPort, p.mac)
	case p.Name == Router2:
		if err := Cable(n.NS, uplinkPort, c.Node(Router).NS, uplinkPort, nil); err != nil {
			return err
		}
	}
	switchNS := c.Node(Switch).NS
	return errors.Join(
		Connect(n.NS, switchNS, p.Name, p.mac),
		Enslave(switchNS, p.Name),
	)
}

// addAddresses adds the node's addresses and routes of one family.
func (c *Cluster) addAddresses(n *Node, p Place, f Networks) error {
	if err := AddAddress(n.NS, Interface, p.Address(f)); err != nil {
		return err
	}
	switch p.kind {
	case KindRouter:
		forwarding := "net/ipv4/ip_forward"
		if f == IPv6 {
			forwarding = "net/ipv6/conf/all/forwarding"
		}
		if err := n.NS.Sysctl(SysctlSetting{forwarding, "1"}); err != nil {
			return err
		}
		if !p.private {
			return nil
		}
		return c.setUpUplink(n, f)
	case KindDirector:
		if c.Spec.Lab.PrivateReal {
			if err := AddAddress(n.NS, Interface, HostPrefix(f.private, p.number)); err != nil {
				return err
			}
		}
	case KindClient:
		if err := c.addClientAddresses(n, f); err != nil {
			return err
		}
	}
	gateway := Host(p.Network(f), p.Gateway)
	return AddDefaultRoute(n.NS, gateway)
}

// addClientAddresses adds the client's other addresses, and the router's address on the link between them.
func (c *Cluster) addClientAddresses(n *Node, f Networks) error {
	for i := 1; i < ClientAddresses; i++ {
		address := HostPrefix(f.ClientSide, HostClient+i)
		if err := AddAddress(n.NS, Interface, address); err != nil {
			return err
		}
	}
	return AddAddress(c.Node(Router).NS, clientPort, HostPrefix(f.ClientSide, HostRouter))
}

// setUpUplink routes the second router's packets through the first one.
func (c *Cluster) setUpUplink(n *Node, f Networks) error {
	return errors.Join(
		AddAddress(n.NS, uplinkPort, HostPrefix(f.uplink, hostRouter2)),
		AddAddress(c.Node(Router).NS, uplinkPort, HostPrefix(f.uplink, HostRouter)),
		AddDefaultRoute(n.NS, Host(f.uplink, HostRouter)),
	)
}

func makeBridge(ns *Namespace) error {
	// Without IGMP snooping, multicast goes to every port.
	bridge := &netlink.Bridge{Name: BridgeName, MulticastSnooping: new(false)}
	if err := ns.Links.LinkAdd(bridge); err != nil {
		return fmt.Errorf("adding bridge %s: %w", BridgeName, err)
	}
	return ns.Links.LinkSetUp(bridge)
}

// Connect joins the namespaces a and b with a veth pair. The end in a is named Interface, and the parameter port
// names the end in b.
func Connect(a, b *Namespace, port string, address net.HardwareAddr) error {
	return Cable(a, Interface, b, port, address)
}

// Cable joins the namespaces a and b with a veth pair. The parameters name and port name the ends in a and b. The end
// in a gets the given MAC address, unless that is nil.
func Cable(a *Namespace, name string, b *Namespace, port string, address net.HardwareAddr) error {
	pair := &netlink.Veth{
		LinkAttrs:        netlink.LinkAttrs{Name: port},
		PeerName:         name,
		PeerHardwareAddr: address,
		PeerNamespace:    netlink.NsFd(int(a.FD)),
	}
	if err := b.Links.LinkAdd(pair); err != nil {
		return fmt.Errorf("adding interfaces %s and %s: %w", port, name, err)
	}
	return errors.Join(SetUp(a, name), SetUp(b, port))
}

// SetUp brings an interface up.
func SetUp(ns *Namespace, name string) error {
	return ns.Change("setting up", name, ns.Links.LinkSetUp)
}

// Enslave makes an interface a port of the bridge.
func Enslave(ns *Namespace, port string) error {
	return ns.Change("connecting the bridge to port", port, func(link netlink.Link) error {
		bridge, err := ns.Links.LinkByName(BridgeName)
		if err != nil {
			return err
		}
		return ns.Links.LinkSetMaster(link, bridge)
	})
}

// AddAddress adds an address to an interface.
func AddAddress(ns *Namespace, name string, prefix netip.Prefix) error {
	what := fmt.Sprintf("adding address %s to", prefix)
	return ns.Change(what, name, func(link netlink.Link) error {
		// Skip duplicate address detection, which would delay IPv6 addresses.
		return ns.Links.AddrAdd(link, &netlink.Addr{IPNet: IPNet(prefix), Flags: unix.IFA_F_NODAD})
	})
}

// AddDefaultRoute adds the default route of the gateway's family.
func AddDefaultRoute(ns *Namespace, via netip.Addr) error {
	all, _ := via.Prefix(0)
	route := &netlink.Route{Dst: IPNet(all), Gw: via.AsSlice()}
	if err := ns.Links.RouteAdd(route); err != nil {
		return fmt.Errorf("adding the default route via %s: %w", via, err)
	}
	return nil
}

// IPNet converts a prefix for package netlink.
func IPNet(p netip.Prefix) *net.IPNet {
	mask := net.CIDRMask(p.Bits(), p.Addr().BitLen())
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: mask}
}
