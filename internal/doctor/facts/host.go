package facts

import (
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Host is a snapshot of this host's state. A nil slice or map means that there are no entries, unless Unknown lists the
// value as unreadable.
type Host struct {
	Links     []netif.Link
	Addresses []Address
	// Routes are the default routes of the main table, the preferred one first.
	Routes []netif.Route
	// Ways maps each destination in Wants.Ways to the route that the kernel chooses for it, as "ip route get" shows it.
	// Unreachable addresses are omitted.
	Ways map[netip.Addr]netif.Route
	// Replies maps each of this host's addresses, except loopback and link-local ones, to the routes that replies from
	// that address take to clients. A zero Route means that some clients are unreachable.
	Replies map[netip.Addr][]netif.Route
	// Neighbours holds the resolved entries of the kernel's neighbor table (ARP and NDP).
	Neighbours map[netip.Addr]net.HardwareAddr
	// Sysctls holds the kernel parameters that matter on a node or a real server, keyed by their path under /proc/sys,
	// such as "net/ipv4/conf/all/arp_ignore". Parameters that this kernel doesn't have are left out.
	Sysctls   map[string]string
	Modules   map[string]netif.ModuleState // the kernel modules that ReadModules looked up, by name
	Listeners []Listener
	Published []Server // the sockets that docker-proxy listens on for containers
	// Table is the kernel's IPVS table. It's only read if HasIPVS is true, which means that IPVS is loaded.
	Table   ipvsctl.LiveTable
	HasIPVS bool
	// Buckets is the size of the IPVS connection hash table, or zero if it's unknown.
	Buckets uint32
	// SyncDaemons lists the kernel's IPVS connection sync daemons. It's empty if none are running, and nil if unknown.
	SyncDaemons []ipvsctl.SyncDaemon
	// OtherManagers holds the sorted names of other daemons in this network namespace that manage VIPs or the IPVS
	// table, such as keepalived.
	OtherManagers []string
	// Kernel is the kernel release, such as "6.1.0-18-amd64".
	Kernel   string
	Managers Managers
	Firewall firewall.Tables
	// Redirects lists the NAT rules that change a port. ReadClientPorts leaves it out, since that takes reading all rules.
	Redirects []firewall.Redirect
	// Clamps holds the TCP MSS limits that haldir has set on this real server, so that clients' packets fit into a
	// tunnel.
	Clamps  netif.Clamps
	Unknown []Unknown // the values that could not be read
}

// BridgeFilterPath returns the kernel parameter that makes the IPv4 or IPv6 firewall see the packets on a bridge. It
// only exists while the br_netfilter module is loaded.
func BridgeFilterPath(ipv6 bool) string {
	if ipv6 {
		return "net/bridge/bridge-nf-call-ip6tables"
	}
	return "net/bridge/bridge-nf-call-iptables"
}

// Way is a route to look up. If this host has the address From, the route is that of a packet from there, so that
// routing rules for a VIP apply.
type Way struct{ From, To netip.Addr }

// Wants holds the options for Read.
type Wants struct {
	Ways []Way // the routes to look up for Host.Ways
	// Files is the root file system in which Read looks for systemd-networkd's files. Nil means the host's own.
	Files fs.FS
}

// Unknown names a fact about the host that couldn't be read, and says why.
type Unknown struct {
	What   string `json:"what"`
	Reason string `json:"reason"`
}

// Address is an IP address on one of this host's interfaces.
type Address = netif.PresentAddress

// Listener is a listening TCP socket or an unconnected UDP socket.
type Listener struct {
	Protocol string // "tcp" or "udp"
	// At is the address and port that the socket is bound to. An unspecified address stands for every address in its
	// family, and a socket on :: usually accepts IPv4 too.
	At netip.AddrPort
	// OnlyIPv6 is true if the socket is bound to :: and is known not to accept IPv4. It's only determined for TCP.
	OnlyIPv6 bool
}

// Accepts reports whether the socket gets the packets that arrive on its port for the local address a.
func (l Listener) Accepts(a netip.Addr) bool {
	bound := l.At.Addr()
	coversFamily := bound.Is4() == a.Is4() || (bound.Is6() && !l.OnlyIPv6)
	return bound == a || (bound.IsUnspecified() && coversFamily)
}

// Managers describes the network managers on this host, which may undo haldir's changes. Only systemd-networkd is
// covered.
type Managers struct {
	// Networkd lists the interfaces that systemd-networkd manages.
	Networkd []string
	// ForeignRoutes and ForeignRules are the systemd-networkd settings ManageForeignRoutes= and
	// ManageForeignRoutingPolicyRules=. An empty value means the default, which is yes.
	ForeignRoutes, ForeignRules string
}

// Clock says whether the kernel considers the system clock synchronized, for example by NTP.
type Clock struct{ Synchronised bool }

// Link finds an interface by name.
func (h *Host) Link(name string) (netif.Link, bool) {
	return slicesx.Find(h.Links, func(l netif.Link) bool { return l.Name == name })
}

// Has returns an entry for each place where this host has addr, on any interface. It's empty if the host doesn't have
// the address.
func (h *Host) Has(addr netip.Addr) []Address {
	return slicesx.Filter(h.Addresses, func(a Address) bool { return a.Prefix.Addr() == addr })
}

// theFirewall is the Unknown.What that's used when Host.Firewall can't be read.
const theFirewall = "the firewall"

// FirewallUnknown reports whether the firewall's tables could not be listed.
func (h *Host) FirewallUnknown() bool {
	return slices.ContainsFunc(h.Unknown, func(u Unknown) bool { return u.What == theFirewall })
}

// Conf returns the numeric kernel parameter net/FAMILY/conf/NAME/KEY, or false if it's unknown. family is "ipv4" or
// "ipv6", and name is an interface, "all" or "default".
func (h *Host) Conf(family, name, key string) (int, bool) {
	return h.Number("net/" + family + "/conf/" + name + "/" + key)
}

// Number returns the numeric kernel parameter at path, such as "net/ipv4/ip_forward", or false if it's unknown.
func (h *Host) Number(path string) (int, bool) {
	n, err := strconv.Atoi(h.Sysctls[path])
	return n, err == nil
}

// Larger returns the effective value of an IPv4 parameter such as arp_ignore, arp_announce or rp_filter on the named
// interface. For these parameters, the kernel uses conf/all or conf/NAME, whichever is larger. The second result is
// false if either value is unknown.
func (h *Host) Larger(name, key string) (int, bool) {
	all, ok := h.Conf("ipv4", "all", key)
	own, okOwn := h.Conf("ipv4", name, key)
	return max(all, own), ok && okOwn
}
