package apply

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/realserver"
)

// Kernel implements Host for the machine that this process runs on. See Host for what its methods do.
type Kernel struct {
	sysctls   string // path of the file that records the original kernel parameters
	addresses *netif.Addresses
	netif.Director
	*arp.Announcer
	ipvs     *ipvsnl.Handle
	counters *ipvsnl.Handle // a separate handle for Counters, because a handle runs one call at a time
	log      *slog.Logger
}

// NewKernel returns the Host for this machine. When it changes a kernel parameter, it saves the original value in
// runDir.
func NewKernel(runDir string, log *slog.Logger) *Kernel {
	addresses := netif.NewAddresses()
	// A node can also be a real server, which has the VIPs on interfaces of its own. Leave those alone.
	addresses.Interfaces = func(name string) bool { return !realserver.Owns(name) }
	return &Kernel{
		sysctls:   filepath.Join(runDir, "sysctls.json"),
		addresses: addresses,
		Director:  netif.NewDirector(),
		Announcer: arp.NewAnnouncer(arp.SharedOpener(), log),
		ipvs:      ipvsnl.New(),
		counters:  ipvsnl.New(),
		log:       log,
	}
}

// Close closes the IPVS netlink sockets. It changes nothing on the host.
func (k *Kernel) Close() {
	_ = k.ipvs.Close()
	_ = k.counters.Close()
}

func (k *Kernel) ChangeAddresses(
	ctx context.Context, desired []netif.Address, with map[netif.Address]netif.Attributes, senders []string,
) (netif.AddressChange, error) {
	k.addresses.Attributes = with
	k.addresses.Senders = senders
	return k.addresses.Begin(ctx, desired)
}

func (k *Kernel) Links(ctx context.Context) ([]netif.Link, error) { return netif.Links(ctx) }

func (k *Kernel) Addresses(ctx context.Context) ([]netif.PresentAddress, error) {
	return k.addresses.Read(ctx)
}

func (k *Kernel) IPVS() IPVS { return k.ipvs }

func (k *Kernel) RouteTo(ctx context.Context, to netip.Addr) (netif.Route, error) {
	return netif.RouteTo(ctx, to, netip.Addr{})
}

func (k *Kernel) SourceTables(ctx context.Context, from []netip.Addr) ([]netif.SourceTable, error) {
	return netif.SourceTables(ctx, from)
}

func (k *Kernel) Counters(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	return k.counters.ReadServices(ctx, keys)
}

func (k *Kernel) TableFingerprint(context.Context) (uint64, error) { return ipvsnl.Fingerprint() }

func (k *Kernel) Buckets(ctx context.Context) (uint32, error) {
	info, err := k.ipvs.Info(ctx)
	return info.ConnTableSize, err
}

func (k *Kernel) Module(name string) (netif.ModuleState, error) { return netif.Module(name) }

func (k *Kernel) LoadModule(ctx context.Context, name string) error {
	return ipvsnl.LoadModule(ctx, name)
}

func (k *Kernel) SyncBacklog(port uint16) (ipvsctl.SyncBacklog, error) {
	return ipvsnl.ReadSyncBacklog(port)
}

func (k *Kernel) Connections(ctx context.Context, fn func(ipvsctl.Connection) bool) error {
	return ipvsnl.Connections(ctx, fn)
}

func (k *Kernel) CopyConnections(ctx context.Context, c connsync.Copy) (int, error) {
	return c.Send(ctx)
}

func (k *Kernel) WatchCloses(ctx context.Context) (connsync.Revived, error) {
	return connsync.WatchCloses(ctx)
}

func (k *Kernel) SetMarks(ctx context.Context, rules []fwmark.Rule) (bool, error) {
	return fwmark.Set(ctx, rules)
}

func (k *Kernel) SetSNAT(ctx context.Context, rules []snat.Rule) (bool, error) {
	return snat.Set(ctx, rules)
}

func (k *Kernel) GuardForwarding(ctx context.Context, interfaces []forwardguard.Interface) (bool, error) {
	return forwardguard.Set(ctx, interfaces, k.sysctls)
}

func (k *Kernel) TrySNAT(rules []snat.Rule) error { return snat.Try(rules) }

func (k *Kernel) WatchSysctl(ctx context.Context, path string, changed func()) error {
	return netif.WatchSysctl(ctx, path, changed)
}

func (k *Kernel) WatchRules(ctx context.Context, changed func()) error {
	return nft.Watch(ctx, changed)
}

func (k *Kernel) WatchFirewallAbsence(ctx context.Context, poll <-chan struct{}, absent func()) {
	firewall.WatchAbsence(ctx, poll, absent)
}

func (k *Kernel) SetSysctls(desired []netif.Sysctl) error {
	if err := os.MkdirAll(filepath.Dir(k.sysctls), 0o755); err != nil {
		return fmt.Errorf("creating the run directory: %w", err)
	}
	changes, err := netif.ApplySysctls(k.sysctls, desired)
	for _, c := range changes {
		k.log.Info("kernel parameter", "path", c.Path, "value", c.Value, "was", c.From)
	}
	return err
}

func (k *Kernel) KeepsSysctl(path string) bool { return netif.KeepsSysctl(k.sysctls, path) }

func (k *Kernel) RestoreSysctls() error {
	result, err := netif.RestoreSysctls(k.sysctls)
	for _, c := range result.Restored {
		k.log.Info("kernel parameter restored", "path", c.Path, "value", c.Value)
	}
	for _, l := range result.Left {
		k.log.Warn("kernel parameter not restored: another program changed it",
			"path", l.Path, "now", l.Now, "earlier", l.Earlier)
	}
	return err
}

func (k *Kernel) Announce(targets map[arp.Target]arp.Schedule, again bool) {
	k.Announcer.Set(targets)
	if again {
		k.Announcer.Repeat()
	}
}

func (k *Kernel) Announced(ctx context.Context) (map[arp.Target]arp.TargetStatus, error) {
	list, err := k.Announcer.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the state of the announcements: %w", err)
	}
	announced := make(map[arp.Target]arp.TargetStatus, len(list))
	for _, s := range list {
		announced[s.Target] = s
	}
	return announced, nil
}

func (k *Kernel) Claimants(
	ctx context.Context, ifname string, addresses []netip.Addr, wait time.Duration,
) (map[netip.Addr]string, error) {
	answers, err := arp.ReachAll(ctx, ifname, addresses, wait) // may return answers along with an error
	claimants := make(map[netip.Addr]string, len(answers))
	for address, mac := range answers {
		claimants[address] = mac.String()
	}
	return claimants, err
}

func (k *Kernel) Run(ctx context.Context, sink func(netif.Event)) error {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := func(what string, run func(context.Context) error) {
		watchers.Go(func() { retry.Forever(ctx, k.log, what, run) })
	}
	watch("watching links and addresses", func(ctx context.Context) error {
		return netif.Watch(ctx, func(e netif.Event) {
			if e.Renews() {
				k.Announcer.Renew(e.Link.Name, e.Link.MAC)
			}
			sink(e)
		})
	})
	watch("watching routes", func(ctx context.Context) error {
		return netif.WatchRouting(ctx, func() { sink(netif.Event{Kind: netif.RoutingGone}) })
	})
	return k.Announcer.Run(ctx)
}
