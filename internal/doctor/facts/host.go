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

// Host is the state of this host at one time. A nil slice or map means that there are no entries, unless Unknown lists
// the value as unreadable.
type Host struct {
	Links     []netif.Link
	Addresses []Address
	// Routes are the default routes of the main table, the preferred one first.
	Routes []netif.Route
	// Ways maps each address in Wants.WaysTo to the route that the kernel chooses for it, as "ip route get" shows it.
	// Unreachable addresses are omitted.
	Ways map[netip.Addr]netif.Route
	// Replies maps each address of this host to the routes that its replies to clients take, as netif.ReplyWays
	// returns them.
	Replies map[netip.Addr][]netif.Route
	// Neighbours holds the MAC addresses from the kernel's neighbour table.
	Neighbours map[netip.Addr]net.HardwareAddr
	// Sysctls holds the kernel parameters that matter to a director or a real server, by path:
	// "net/ipv4/conf/all/arp_ignore". Parameters that the kernel lacks are absent.
	Sysctls   map[string]string
	Modules   map[string]netif.ModuleState // those that ReadModules looked up
	Listeners []Listener
	Published []Server // the result of PublishedPorts
	// Table is the IPVS table. HasIPVS is true if IPVS is available.
	Table   ipvsctl.LiveTable
	HasIPVS bool
	// Buckets is the size of the hash table of IPVS connections; zero if unknown.
	Buckets uint32
	// SyncDaemons are the kernel's daemons that synchronise connections; nil if unknown.
	SyncDaemons []ipvsctl.SyncDaemon
	// OtherManagers are the names of other programs in this network namespace that manage virtual
	// addresses or the IPVS table, sorted.
	OtherManagers []string
	// Kernel is the release of the kernel, such as "6.1.0-18-amd64".
	Kernel   string
	Managers Managers
	Firewall firewall.Tables
	// Clamps are haldir's limits on the size of the TCP segments that clients send.
	Clamps  netif.Clamps
	Unknown []Unknown // the values that could not be read
}

// Wants selects optional values for Read.
type Wants struct {
	WaysTo []netip.Addr // read the routes to these addresses
	// Files is the file system from which the files of network managers are read. Nil means the host's file system.
	Files fs.FS
}

// Unknown is a value that could not be read.
type Unknown struct {
	What   string `json:"what"`
	Reason string `json:"reason"`
}

// Address is an address of this host.
type Address = netif.PresentAddress

// Listener is a socket that waits for connections or datagrams.
type Listener struct {
	Protocol string // "tcp" or "udp"
	// At is the address and port. The unspecified address stands for all addresses of its
	// family. With :: the socket usually accepts IPv4 too.
	At netip.AddrPort
	// OnlyIPv6 is true if a socket at :: is known not to accept IPv4. That is read only for TCP.
	OnlyIPv6 bool
}

// Managers are programs that configure the network and may undo changes of other programs.
type Managers struct {
	// Networkd lists the interfaces that systemd-networkd manages.
	Networkd []string
	// ForeignRoutes and ForeignRules are the systemd-networkd settings ManageForeignRoutes= and
	// ManageForeignRoutingPolicyRules=. An empty value means the default, which is yes.
	ForeignRoutes, ForeignRules string
}

// Clock is the state of the system clock.
type Clock struct{ Synchronised bool }

// Link finds an interface by name.
func (h *Host) Link(name string) (netif.Link, bool) {
	return slicesx.Find(h.Links, func(l netif.Link) bool { return l.Name == name })
}

// Has returns the entries for an address, on any interface.
func (h *Host) Has(addr netip.Addr) []Address {
	return slicesx.Filter(h.Addresses, func(a Address) bool { return a.Prefix.Addr() == addr })
}

// theFirewall is the name of the field Firewall in Host.Unknown.
const theFirewall = "the firewall"

// FirewallUnknown reports whether the firewall's tables could not be listed.
func (h *Host) FirewallUnknown() bool {
	return slices.ContainsFunc(h.Unknown, func(u Unknown) bool { return u.What == theFirewall })
}

// Conf returns the number in net/FAMILY/conf/NAME/KEY; false if it is unknown.
func (h *Host) Conf(family, name, key string) (int, bool) {
	return h.Number("net/" + family + "/conf/" + name + "/" + key)
}

// Number returns a kernel parameter that is a number; false if it is unknown.
func (h *Host) Number(path string) (int, bool) {
	n, err := strconv.Atoi(h.Sysctls[path])
	return n, err == nil
}

// Larger returns the effective value of arp_ignore, arp_announce or rp_filter. For these keys, the kernel uses the
// larger of the values in conf/all and conf/NAME.
func (h *Host) Larger(name, key string) (int, bool) {
	all, ok := h.Conf("ipv4", "all", key)
	own, okOwn := h.Conf("ipv4", name, key)
	return max(all, own), ok && okOwn
}
