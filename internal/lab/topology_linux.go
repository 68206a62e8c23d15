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

const bridgeName = "lan"

// baselineSysctls returns the initial kernel parameters of every node. Without them, a new namespace inherits the
// host's values.
func (s Spec) baselineSysctls() []sysctlSetting {
	settings := []sysctlSetting{{"net/ipv4/ip_forward", "0"}}
	if s.Lab.IPv6 {
		settings = append(settings, sysctlSetting{"net/ipv6/conf/all/forwarding", "0"})
	}
	perInterface := []struct{ key, value string }{
		{"rp_filter", "0"}, {"arp_ignore", "0"}, {"arp_announce", "0"}, {"arp_filter", "0"},
		{"send_redirects", "1"}, {"accept_redirects", "1"}, {"accept_local", "0"},
	}
	for _, name := range []string{"all", "default"} {
		for _, setting := range perInterface {
			path := "net/ipv4/conf/" + name + "/" + setting.key
			settings = append(settings, sysctlSetting{path, setting.value})
		}
	}
	return settings
}

// build writes the config, and creates and connects the nodes.
func (c *Cluster) build() error {
	if err := os.WriteFile(c.ConfigPath, []byte(c.Spec.Configuration()), 0o644); err != nil {
		return fmt.Errorf("writing the configuration: %w", err)
	}
	for _, p := range c.Spec.layout() {
		ns, err := newNamespace(c.lease.namespace(p.name))
		if err != nil {
			return err
		}
		node := &Node{
			Name:    p.name,
			Kind:    p.kind,
			Address: p.address(ipv4).Addr(),
			MAC:     p.mac,
			cluster: c,
			ns:      ns,
		}
		c.order = append(c.order, node)
		renameErr := node.Rename(p.name)
		dirErr := os.MkdirAll(node.RunDir(), 0o755)
		if err := errors.Join(renameErr, dirErr); err != nil {
			return err
		}
		if err := c.setUpNetwork(node, p); err != nil {
			return fmt.Errorf("connecting %s: %w", p.name, err)
		}
	}
	return nil
}

// setUpNetwork sets up a node's sysctls, links, addresses and routes. The switch gets only its bridge.
func (c *Cluster) setUpNetwork(n *Node, p place) error {
	if p.kind == KindSwitch {
		return makeBridge(n.ns)
	}
	if err := n.ns.sysctl(c.Spec.baselineSysctls()...); err != nil {
		return err
	}
	if err := c.plug(n, p); err != nil {
		return err
	}
	for _, f := range c.Spec.families() {
		if err := c.addAddresses(n, p, f); err != nil {
			return err
		}
	}
	return nil
}

// plug connects the client to the router, and every other node to the switch. The second router also gets a link to
// the first one.
func (c *Cluster) plug(n *Node, p place) error {
	switch {
	case p.kind == KindClient:
		return connect(n.ns, c.Node(Router).ns, clientPort, p.mac)
	case p.name == Router2:
		if err := cable(n.ns, uplinkPort, c.Node(Router).ns, uplinkPort, nil); err != nil {
			return err
		}
	}
	switchNS := c.Node(Switch).ns
	return errors.Join(
		connect(n.ns, switchNS, p.name, p.mac),
		enslave(switchNS, p.name),
	)
}

// addAddresses adds the node's addresses and routes of one family.
func (c *Cluster) addAddresses(n *Node, p place, f networks) error {
	if err := addAddress(n.ns, Interface, p.address(f)); err != nil {
		return err
	}
	switch p.kind {
	case KindRouter:
		forwarding := "net/ipv4/ip_forward"
		if f == ipv6 {
			forwarding = "net/ipv6/conf/all/forwarding"
		}
		if err := n.ns.sysctl(sysctlSetting{forwarding, "1"}); err != nil {
			return err
		}
		if !p.private {
			return nil
		}
		return c.setUpUplink(n, f)
	case KindDirector:
		if c.Spec.Lab.PrivateReal {
			if err := addAddress(n.ns, Interface, hostPrefix(f.private, p.number)); err != nil {
				return err
			}
		}
	case KindClient:
		if err := c.addClientAddresses(n, f); err != nil {
			return err
		}
	}
	gateway := host(p.network(f), p.gateway)
	return addDefaultRoute(n.ns, gateway)
}

// addClientAddresses adds the client's other addresses, and the router's address on the link between them.
func (c *Cluster) addClientAddresses(n *Node, f networks) error {
	for i := 1; i < clientAddresses; i++ {
		address := hostPrefix(f.clientSide, hostClient+i)
		if err := addAddress(n.ns, Interface, address); err != nil {
			return err
		}
	}
	return addAddress(c.Node(Router).ns, clientPort, hostPrefix(f.clientSide, hostRouter))
}

// setUpUplink routes the second router's packets through the first one.
func (c *Cluster) setUpUplink(n *Node, f networks) error {
	return errors.Join(
		addAddress(n.ns, uplinkPort, hostPrefix(f.uplink, hostRouter2)),
		addAddress(c.Node(Router).ns, uplinkPort, hostPrefix(f.uplink, hostRouter)),
		addDefaultRoute(n.ns, host(f.uplink, hostRouter)),
	)
}

func makeBridge(ns *namespace) error {
	// Without IGMP snooping, multicast goes to every port.
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: bridgeName}, MulticastSnooping: new(false)}
	if err := ns.links.LinkAdd(bridge); err != nil {
		return fmt.Errorf("adding bridge %s: %w", bridgeName, err)
	}
	return ns.links.LinkSetUp(bridge)
}

// connect joins the namespaces a and b with a veth pair. The end in a is named Interface, and the parameter port
// names the end in b.
func connect(a, b *namespace, port string, address net.HardwareAddr) error {
	return cable(a, Interface, b, port, address)
}

// cable joins the namespaces a and b with a veth pair. The parameters name and port name the ends in a and b. The end
// in a gets the given MAC address, unless that is nil.
func cable(a *namespace, name string, b *namespace, port string, address net.HardwareAddr) error {
	pair := &netlink.Veth{
		LinkAttrs:        netlink.LinkAttrs{Name: port},
		PeerName:         name,
		PeerHardwareAddr: address,
		PeerNamespace:    netlink.NsFd(int(a.fd)),
	}
	if err := b.links.LinkAdd(pair); err != nil {
		return fmt.Errorf("adding interfaces %s and %s: %w", port, name, err)
	}
	return errors.Join(setUp(a, name), setUp(b, port))
}

func setUp(ns *namespace, name string) error {
	return ns.change("setting up", name, ns.links.LinkSetUp)
}

// enslave makes an interface a port of the bridge.
func enslave(ns *namespace, port string) error {
	return ns.change("connecting the bridge to port", port, func(link netlink.Link) error {
		bridge, err := ns.links.LinkByName(bridgeName)
		if err != nil {
			return err
		}
		return ns.links.LinkSetMaster(link, bridge)
	})
}

func addAddress(ns *namespace, name string, prefix netip.Prefix) error {
	what := fmt.Sprintf("adding address %s to", prefix)
	return ns.change(what, name, func(link netlink.Link) error {
		// Skip duplicate address detection, which would delay IPv6 addresses.
		return ns.links.AddrAdd(link, &netlink.Addr{IPNet: ipNet(prefix), Flags: unix.IFA_F_NODAD})
	})
}

func addDefaultRoute(ns *namespace, via netip.Addr) error {
	all, _ := via.Prefix(0)
	route := &netlink.Route{Dst: ipNet(all), Gw: via.AsSlice()}
	if err := ns.links.RouteAdd(route); err != nil {
		return fmt.Errorf("adding the default route via %s: %w", via, err)
	}
	return nil
}

func ipNet(p netip.Prefix) *net.IPNet {
	mask := net.CIDRMask(p.Bits(), p.Addr().BitLen())
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: mask}
}
