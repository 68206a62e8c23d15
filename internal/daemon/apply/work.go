package apply

import (
	"errors"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Work is what the Applier applies to the host.
type Work struct {
	State      desired.State
	Lingering  desired.Lingering
	Configured map[ipvsctl.ServiceKey]bool // the services in the configuration
	Sync       []ipvsctl.SyncDaemon
	Sysctls    []netif.Sysctl
	Timeouts   ipvsctl.Timeouts
	Schedulers []string // of all configured services, also on a backup
	Generation uint64   // grows with each change; zero only before the first change
}

// Outcome is the result of the latest application.
type Outcome struct {
	Generation uint64    // of the Work that was applied; zero before the first application
	At         time.Time // when the application ended
	Links      netif.VirtualLinkResult
	Addresses  netif.AddressResult
	// PutBack counts, for each address, how often it was restored within the last minute
	// because another program had removed it.
	PutBack map[netif.Address]int
	Routing netif.RoutingResult
	// RoutingPutBack counts the same for each route and rule.
	RoutingPutBack map[string]int
	Table          ipvsctl.Result
	Sync           ipvsctl.SyncResult
	// Drift is the last change of the IPVS table by another program.
	Drift Drift
	// NoSchedulers lists the schedulers in Work.Schedulers that the kernel cannot load.
	NoSchedulers []string
	// These errors report that a kind of object could not be read or changed at all. The
	// results above list single objects that failed.
	LinkErr, AddressErr, RoutingErr, TableErr, MarkErr, SNATErr, SyncErr, SysctlErr, TimeoutErr error
	// LingerErr reports that the rules of a linger could not be set or removed.
	LingerErr error
	// NoTrackErr reports the same for the rules that let invalid packets pass the firewall.
	NoTrackErr error
}

// failedFor reports whether setting up an address, or its link, has failed.
func (o *Outcome) failedFor(t arp.Target) bool {
	onLink := func(f *netif.ChangeError) bool { return f.Address.Interface == t.Interface }
	ofAddress := func(f *netif.ChangeError) bool {
		return onLink(f) && f.Address.Prefix.Addr() == t.Address
	}
	return slices.ContainsFunc(o.Addresses.Failed, ofAddress) || slices.ContainsFunc(o.Links.Failed, onLink)
}

// ok reports whether the host is in its desired state.
func (o *Outcome) ok() bool { return o.Err() == nil }

// unsupported reports whether everything that failed needs a feature that the kernel lacks.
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

// rulesErr joins the failures of our rules in nftables.
func (o *Outcome) rulesErr() error {
	return errors.Join(o.MarkErr, o.SNATErr, o.LingerErr, o.NoTrackErr)
}

// Err joins all failures. It returns nil if the host is in its desired state.
func (o *Outcome) Err() error {
	return errors.Join(
		o.LinkErr, o.AddressErr, o.RoutingErr, o.TableErr, o.MarkErr, o.SNATErr,
		o.SyncErr, o.SysctlErr, o.TimeoutErr, o.LingerErr, o.NoTrackErr,
		o.Links.Err(), o.Addresses.Err(), o.Routing.Err(), o.Table.Err(), errors.Join(o.Sync.Failed...),
	)
}
