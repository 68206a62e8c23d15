package apply

import (
	"context"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Host is the director process's access to the kernel and the network. Kernel is the real implementation. Methods that
// only read are safe for concurrent use, while the others must be called by one goroutine at a time.
type Host interface {
	LingerHost
	// PrepareLinks creates and removes the interfaces that carry virtual MAC addresses, but doesn't bring them up.
	PrepareLinks(ctx context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error)
	// RaiseLinks brings up the interfaces from PrepareLinks that should be up.
	RaiseLinks(ctx context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error)
	// Links reads the host's network interfaces.
	Links(ctx context.Context) ([]netif.Link, error)
	// ChangeAddresses prepares to replace haldir's VIPs on the host with the desired ones. The caller carries out the
	// steps through the returned AddressChange. The with argument holds the attributes of VIPs that have any, and
	// senders lists the interfaces on which the host's own address must come before the VIPs.
	ChangeAddresses(
		ctx context.Context, desired []netif.Address, with map[netif.Address]netif.Attributes, senders []string,
	) (netif.AddressChange, error)
	// AddRouting is a shortcut for a takeover. It adds routes and routing rules that are probably missing, without
	// reading the existing routes as SetRouting does. It returns the ones it added, and whether it added all of them.
	AddRouting(ctx context.Context, fresh netif.Routing) (added []string, all bool)
	// SetRouting replaces haldir's routes and routing rules with the desired ones.
	SetRouting(ctx context.Context, desired netif.Routing) (netif.RoutingResult, error)
	// Addresses reads the host's IP addresses, including those that aren't haldir's.
	Addresses(ctx context.Context) ([]netif.PresentAddress, error)
	// RouteTo returns the route that the kernel chooses for an address.
	RouteTo(ctx context.Context, to netip.Addr) (netif.Route, error)
	// SourceTables returns the routing tables that rules select for packets from the given addresses.
	SourceTables(ctx context.Context, from []netip.Addr) ([]netif.SourceTable, error)
	// IPVS returns a handle for the kernel's IPVS. A node without services doesn't use it, so its kernel doesn't have
	// to support IPVS.
	IPVS() IPVS
	// Counters reads IPVS services with their statistics, like IPVS().ReadServices, but without holding up changes to
	// the table.
	Counters(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error)
	// TableFingerprint returns a checksum that changes when the IPVS table does. It's cheaper than reading the table,
	// but may miss settings that rarely change.
	TableFingerprint(ctx context.Context) (uint64, error)
	// Buckets reads the size of the IPVS connection hash table.
	Buckets(ctx context.Context) (uint32, error)
	// Module returns the state of a kernel module. It never loads one.
	Module(name string) (netif.ModuleState, error)
	// LoadModule loads a kernel module that the kernel doesn't load on demand.
	LoadModule(ctx context.Context, name string) error
	// SyncBacklog reads how much data is queued in the sockets of the IPVS sync daemons that use this port.
	SyncBacklog(port uint16) (ipvsctl.SyncBacklog, error)
	// Connections calls fn with each entry in the IPVS connection table, until fn returns false or ctx is done.
	Connections(ctx context.Context, fn func(ipvsctl.Connection) bool) error
	// CopyConnections sends the IPVS connections that c selects as connection sync messages, and returns how many it
	// sent. It's safe for concurrent use.
	CopyConnections(ctx context.Context, c connsync.Copy) (sent int, err error)
	// WatchCloses notes which connections their clients close until ctx is done; see connsync.WatchCloses.
	WatchCloses(ctx context.Context) (connsync.Revived, error)
	// SetMarks replaces haldir's nftables rules that set firewall marks, and reports whether anything changed.
	SetMarks(ctx context.Context, rules []fwmark.Rule) (changed bool, err error)
	// SetSNAT replaces haldir's source NAT rules, and reports whether anything changed.
	SetSNAT(ctx context.Context, rules []snat.Rule) (changed bool, err error)
	// SetNoTrack replaces haldir's notrack rules, which let packets that conntrack would consider invalid pass the
	// firewall. It reports whether anything changed.
	SetNoTrack(ctx context.Context, rules []notrack.Rule) (changed bool, err error)
	// GuardForwarding replaces the rules that keep other hosts from reaching the real servers' networks through these
	// interfaces, and reports whether anything changed.
	GuardForwarding(ctx context.Context, interfaces []forwardguard.Interface) (changed bool, err error)
	// TrySNAT returns an error if the kernel would reject these source NAT rules. It doesn't install them, and is safe
	// for concurrent use.
	TrySNAT(rules []snat.Rule) error
	// WatchRules calls changed once at the start and then after every change to nftables, until ctx is done. The
	// callback must not block.
	WatchRules(ctx context.Context, changed func()) error
	// SetSysctls replaces the set of kernel parameters that haldir manages. It saves each parameter's original value
	// before first changing it, and skips the parameters of interfaces that don't exist.
	SetSysctls(desired []netif.Sysctl) error
	// KeepsSysctl reports whether haldir manages a kernel parameter, because this process or a previous one passed it
	// to SetSysctls.
	KeepsSysctl(path string) bool
	// WatchSysctl calls changed whenever another program may have written the kernel parameter, until ctx is done.
	WatchSysctl(ctx context.Context, path string, changed func()) error
	// RestoreSysctls restores the original values of the kernel parameters that SetSysctls changed.
	RestoreSysctls() error
	// Announce replaces the set of VIPs that are announced with gratuitous ARP or neighbor advertisements. If again is
	// true, all announcements start over. Announce doesn't block, and the caller must not modify the map afterward.
	Announce(targets map[arp.Target]arp.Schedule, again bool)
	// Announced returns the status of each VIP that's being announced.
	Announced(ctx context.Context) (map[arp.Target]arp.TargetStatus, error)
	// Claims calls sink for each ARP packet or neighbor advertisement on ifname in which another host claims an address
	// for which held returns true. It runs until ctx is done.
	Claims(ctx context.Context, ifname string, held func(netip.Addr) bool, sink func(arp.Claim)) error
	// PauseEarly stops or resumes listening for other hosts' claims ahead of the firewall; see
	// arp.Announcer.PauseEarly. It doesn't block.
	PauseEarly(paused bool)
	// WatchFirewallAbsence calls absent if the host has no firewall, and returns as soon as it may have one; see
	// firewall.WatchAbsence.
	WatchFirewallAbsence(ctx context.Context, poll <-chan struct{}, absent func())
	// Claimants asks the network on ifname which other hosts hold the given addresses, which must all be of one IP
	// family. It returns the MAC addresses of the hosts that reply within wait.
	Claimants(
		ctx context.Context, ifname string, addresses []netip.Addr, wait time.Duration,
	) (map[netip.Addr]string, error)
	// Run sends the announcements and passes changes to interfaces, addresses and routes to sink, until ctx is done.
	// The sink must not block.
	Run(ctx context.Context, sink func(netif.Event)) error
}

// IPVS reads and changes the kernel's IPVS table, sync daemons and connection timeouts.
type IPVS = interface {
	ipvsctl.Handle
	ipvsctl.SyncHandle
	ipvsctl.TimeoutHandle
	// Zero resets the counters of a service and its destinations.
	Zero(ctx context.Context, key ipvsctl.ServiceKey) error
}
