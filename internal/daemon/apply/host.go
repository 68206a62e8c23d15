package apply

import (
	"context"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Host is the machine that a director runs on. Methods that only read are safe for concurrent
// use; the others must be called by one goroutine at a time.
type Host interface {
	LingerHost
	// PrepareLinks creates and removes links with virtual MAC addresses, but does not bring
	// them up. RaiseLinks does that.
	PrepareLinks(ctx context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error)
	RaiseLinks(ctx context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error)
	// Links reads the interfaces of the host.
	Links(ctx context.Context) ([]netif.Link, error)
	// ChangeAddresses starts to replace our addresses with the desired ones. The map holds the attributes of the
	// addresses that have any. For senders, see netif.Addresses.Senders.
	ChangeAddresses(
		ctx context.Context, desired []netif.Address, with map[netif.Address]netif.Attributes, senders []string,
	) (netif.AddressChange, error)
	// AddRouting is the quick part of SetRouting for routes and rules that are probably missing. It returns the added
	// ones, and whether that was all.
	AddRouting(ctx context.Context, fresh netif.Routing) (added []string, all bool)
	// SetRouting replaces our routes and rules.
	SetRouting(ctx context.Context, desired netif.Routing) (netif.RoutingResult, error)
	// Addresses reads the addresses of the host.
	Addresses(ctx context.Context) ([]netif.PresentAddress, error)
	// RouteTo returns the route that the kernel chooses for an address.
	RouteTo(ctx context.Context, to netip.Addr) (netif.Route, error)
	// IPVS returns the kernel's IPVS. A node without services does not use IPVS, so its kernel need not support it.
	IPVS() IPVS
	// Counters reads services like IPVS().ReadServices, but changes of the table do not wait for its end.
	Counters(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error)
	// TableFingerprint returns a number that changes with the IPVS table. It is cheap, and might not cover settings
	// that are rarely changed.
	TableFingerprint(ctx context.Context) (uint64, error)
	// Buckets reads the size of the hash table of IPVS connections.
	Buckets(ctx context.Context) (uint32, error)
	// Module returns the state of a kernel module. It never loads one.
	Module(name string) (netif.ModuleState, error)
	// SyncBacklog reads how much data waits in the sockets of the synchronisation daemons on a port.
	SyncBacklog(port uint16) (ipvsctl.SyncBacklog, error)
	// Connections calls fn with each entry of the connection table, until fn returns false or ctx ends.
	Connections(ctx context.Context, fn func(ipvsctl.Connection) bool) error
	// CopyConnections sends entries of the connection table as sync messages. It is safe for concurrent use.
	CopyConnections(ctx context.Context, c connsync.Copy) (sent int, err error)
	// SetMarks replaces our rules that mark packets, and reports whether that changed anything.
	SetMarks(ctx context.Context, rules []fwmark.Rule) (changed bool, err error)
	// SetSNAT replaces our rules for source NAT, and reports whether that changed anything.
	SetSNAT(ctx context.Context, rules []snat.Rule) (changed bool, err error)
	// SetNoTrack replaces our rules that let invalid packets pass the firewall, and reports whether that changed
	// anything.
	SetNoTrack(ctx context.Context, rules []notrack.Rule) (changed bool, err error)
	// TrySNAT returns an error if the kernel refuses these rules. It changes nothing, and is safe for concurrent use.
	TrySNAT(rules []snat.Rule) error
	// WatchRules calls the function changed once at the start, and after each change to nftables, until ctx ends. That
	// function must not block.
	WatchRules(ctx context.Context, changed func()) error
	// SetSysctls replaces the set of kernel parameters that haldir keeps. It records the
	// original values before the first change, and skips parameters of missing interfaces.
	SetSysctls(desired []netif.Sysctl) error
	// KeepsSysctl reports whether a kernel parameter is in that set, which a previous process may have left.
	KeepsSysctl(path string) bool
	// WatchSysctl calls the function changed after another program may have written a kernel parameter, until ctx ends.
	WatchSysctl(ctx context.Context, path string, changed func()) error
	// RestoreSysctls restores the original values of all kernel parameters.
	RestoreSysctls() error
	// Announce replaces the set of announced addresses. If the argument again is true, all announcements start over.
	// Announce does not block. The caller must not modify the map afterwards.
	Announce(targets map[arp.Target]arp.Schedule, again bool)
	// Announced returns the state of the announcements.
	Announced(ctx context.Context) (map[arp.Target]arp.TargetStatus, error)
	// Claims reports each ARP packet in which another station claims one of our addresses, until ctx ends. The function
	// held reports whether an address is ours.
	Claims(ctx context.Context, ifname string, held func(netip.Addr) bool, sink func(arp.Claim)) error
	// PauseEarly stops or resumes the listening for claims before the firewall. It does not block.
	PauseEarly(paused bool)
	// WatchFirewallAbsence calls the function absent if the host has no firewall, and returns as soon as it may have
	// one; see firewall.WatchAbsence.
	WatchFirewallAbsence(ctx context.Context, poll <-chan struct{}, absent func())
	// Claimants looks for stations on the segment that hold the given addresses. The addresses must be of one family.
	// It returns the hardware addresses of the stations that reply within the duration wait.
	Claimants(
		ctx context.Context, ifname string, addresses []netip.Addr, wait time.Duration,
	) (map[netip.Addr]string, error)
	// Run reports changes of links and addresses, and sends the announcements, until ctx ends.
	// The sink must not block.
	Run(ctx context.Context, sink func(netif.Event)) error
}

// IPVS reads and changes the kernel's IPVS.
type IPVS = interface {
	ipvsctl.Handle
	ipvsctl.SyncHandle
	ipvsctl.TimeoutHandle
	// Zero resets the counters of a service and its destinations.
	Zero(ctx context.Context, key ipvsctl.ServiceKey) error
}
