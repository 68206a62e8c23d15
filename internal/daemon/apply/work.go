package apply

import (
	"errors"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Work is the complete desired state of the host, as passed to Applier.Set.
type Work struct {
	State      desired.State
	Lingering  desired.Lingering
	Configured map[ipvsctl.ServiceKey]bool // the IPVS services in the config, whatever this node's role
	Sync       []ipvsctl.SyncDaemon
	Sysctls    []netif.Sysctl
	Forwarding []forwardguard.Interface // where Sysctls turns on forwarding
	Timeouts   ipvsctl.Timeouts
	Schedulers []string // the IPVS schedulers of all configured services, even on a backup
	FTP        bool     // a service needs config.FTPModule, even on a backup
	Generation uint64   // increases with each change; zero means that there's no work yet
}

// Outcome is the result of one attempt to apply a Work to the host.
type Outcome struct {
	Generation uint64    // the Work's generation; zero if nothing has been applied yet
	At         time.Time // when the attempt finished
	Links      netif.VirtualLinkResult
	Addresses  netif.AddressResult
	// PutBack counts how often each VIP was restored within the last minute because another program had removed it.
	PutBack map[netif.Address]int
	Routing netif.RoutingResult
	// RoutingPutBack is like PutBack, but for routes and routing rules.
	RoutingPutBack map[string]int
	Table          ipvsctl.Result
	Sync           ipvsctl.SyncResult
	// Drift describes the last time that haldir undid another program's changes to the IPVS table.
	Drift Drift
	// Unloaded is desired.State.Unloaded once the kernel has no more of those routers' VIPs and IPVS services.
	Unloaded map[string]bool
	// NoSchedulers lists the schedulers in Work.Schedulers that the kernel cannot load.
	NoSchedulers []string
	// Each of these errors means that a whole kind of object couldn't be read or changed. Failures of individual
	// objects are in the results above.
	LinkErr, AddressErr, RoutingErr, TableErr, MarkErr, SNATErr, SyncErr, SysctlErr, TimeoutErr error
	// LingerErr is set if the rules for a linger couldn't be added or removed.
	LingerErr error
	// NoTrackErr is set if the notrack rules, which let invalid packets pass the firewall, couldn't be added or
	// removed.
	NoTrackErr error
	// GuardErr is set if the rules that restrict forwarding couldn't be set. Clients are served without them, so Err
	// leaves it out, or it would make every reload fail.
	GuardErr error
	// FTPErr is set if the FTP helper couldn't be loaded. Other services work without it, so Err leaves it out too.
	FTPErr error
}

// failedFor reports whether setting up the target's VIP or its interface failed.
func (o *Outcome) failedFor(t arp.Target) bool {
	onLink := func(f *netif.ChangeError) bool { return f.Address.Interface == t.Interface }
	ofAddress := func(f *netif.ChangeError) bool {
		return onLink(f) && f.Address.Prefix.Addr() == t.Address
	}
	return slices.ContainsFunc(o.Addresses.Failed, ofAddress) || slices.ContainsFunc(o.Links.Failed, onLink)
}

// ok reports whether the host is in its desired state.
func (o *Outcome) ok() bool { return o.Err() == nil }

// unsupported reports whether there were failures, and all of them were IPVS operations that need a module or a tunnel
// type that the kernel lacks.
func (o *Outcome) unsupported() bool {
	rest := *o // the outcome without the failed operations on the IPVS table
	rest.Table.Failed = nil
	onlyTableFailed := !o.ok() && rest.ok()
	if !onlyTableFailed {
		return false
	}
	for _, f := range o.Table.Failed {
		lacksFeature := errors.Is(f, ipvsctl.ErrNoModule) || errors.Is(f, ipvsctl.ErrNoTunnel)
		if !lacksFeature {
			return false
		}
	}
	return true
}

// rulesErr joins the errors from setting haldir's nftables rules.
func (o *Outcome) rulesErr() error {
	return errors.Join(o.MarkErr, o.SNATErr, o.LingerErr, o.NoTrackErr, o.GuardErr)
}

// Err joins all failures. It returns nil if the host is in its desired state.
func (o *Outcome) Err() error {
	return errors.Join(
		o.LinkErr, o.AddressErr, o.RoutingErr, o.TableErr, o.MarkErr, o.SNATErr,
		o.SyncErr, o.SysctlErr, o.TimeoutErr, o.LingerErr, o.NoTrackErr,
		o.Links.Err(), o.Addresses.Err(), o.Routing.Err(), o.Table.Err(), errors.Join(o.Sync.Failed...),
	)
}
