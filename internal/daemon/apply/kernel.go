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
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/realserver"
)

// Kernel is the Host that this process runs on.
type Kernel struct {
	sysctls   string // path of the file that records the original kernel parameters
	addresses *netif.Addresses
	netif.Director
	*arp.Announcer
	ipvs     *ipvsnl.Handle
	counters *ipvsnl.Handle // a second one, because a handle executes one call at a time
	log      *slog.Logger
}

// NewKernel returns the host that this process runs on. It records the original values of kernel
// parameters in the run directory.
func NewKernel(runDir string, log *slog.Logger) *Kernel {
	addresses := netif.NewAddresses()
	// One host can be both a director and a real server. The addresses of the real server are on
	// interfaces that the director does not touch.
	addresses.Interfaces = func(name string) bool { return !realserver.Owns(name) }
	return &Kernel{
		sysctls:   filepath.Join(runDir, "sysctls.json"),
		addresses: addresses,
		Director:  netif.NewDirector(),
		Announcer: arp.NewAnnouncer(arp.Open, log),
		ipvs:      ipvsnl.New(),
		counters:  ipvsnl.New(),
		log:       log,
	}
}

// Close closes the connections to the kernel. It changes nothing on the host.
func (h *Kernel) Close() {
	_ = h.ipvs.Close()
	_ = h.counters.Close()
}

func (h *Kernel) ChangeAddresses(
	ctx context.Context, desired []netif.Address, with map[netif.Address]netif.Attributes,
) (netif.AddressChange, error) {
	h.addresses.Attributes = with
	return h.addresses.Begin(ctx, desired)
}

func (h *Kernel) Links(ctx context.Context) ([]netif.Link, error) { return netif.Links(ctx) }

func (h *Kernel) Addresses(ctx context.Context) ([]netif.PresentAddress, error) {
	return h.addresses.Read(ctx)
}

func (h *Kernel) IPVS() IPVS { return h.ipvs }

func (h *Kernel) Counters(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	return h.counters.ReadServices(ctx, keys)
}

func (h *Kernel) TableFingerprint(context.Context) (uint64, error) { return ipvsnl.Fingerprint() }

func (h *Kernel) Buckets(ctx context.Context) (uint32, error) {
	info, err := h.ipvs.Info(ctx)
	return info.ConnTableSize, err
}

func (h *Kernel) Module(name string) (netif.ModuleState, error) { return netif.Module(name) }

func (h *Kernel) SyncBacklog(port uint16) (ipvsctl.SyncBacklog, error) {
	return ipvsnl.ReadSyncBacklog(port)
}

func (h *Kernel) Connections(ctx context.Context, fn func(ipvsctl.Connection) bool) error {
	return ipvsnl.Connections(ctx, fn)
}

func (h *Kernel) SetMarks(ctx context.Context, rules []fwmark.Rule) (bool, error) {
	return fwmark.Set(ctx, rules)
}

func (h *Kernel) SetSNAT(ctx context.Context, rules []snat.Rule) (bool, error) {
	return snat.Set(ctx, rules)
}

func (h *Kernel) TrySNAT(rules []snat.Rule) error { return snat.Try(rules) }

func (h *Kernel) WatchSysctl(ctx context.Context, path string, changed func()) error {
	return netif.WatchSysctl(ctx, path, changed)
}

func (h *Kernel) WatchRules(ctx context.Context, changed func()) error {
	return nft.Watch(ctx, changed)
}

func (h *Kernel) SetSysctls(desired []netif.Sysctl) error {
	if err := os.MkdirAll(filepath.Dir(h.sysctls), 0o755); err != nil {
		return fmt.Errorf("creating the run directory: %w", err)
	}
	changes, err := netif.ApplySysctls(h.sysctls, desired)
	for _, c := range changes {
		h.log.Info("kernel parameter", "path", c.Path, "value", c.Value, "was", c.From)
	}
	return err
}

func (h *Kernel) RestoreSysctls() error {
	result, err := netif.RestoreSysctls(h.sysctls)
	for _, c := range result.Restored {
		h.log.Info("kernel parameter restored", "path", c.Path, "value", c.Value)
	}
	for _, l := range result.Left {
		h.log.Warn("kernel parameter not restored: another program changed it",
			"path", l.Path, "now", l.Now, "earlier", l.Earlier)
	}
	return err
}

func (h *Kernel) Announce(targets map[arp.Target]arp.Schedule, again bool) {
	h.Announcer.Set(targets)
	if again {
		h.Announcer.Repeat()
	}
}

func (h *Kernel) Announced(ctx context.Context) (map[arp.Target]arp.TargetStatus, error) {
	list, err := h.Announcer.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the state of the announcements: %w", err)
	}
	announced := make(map[arp.Target]arp.TargetStatus, len(list))
	for _, s := range list {
		announced[s.Target] = s
	}
	return announced, nil
}

func (h *Kernel) Claimants(
	ctx context.Context, ifname string, addresses []netip.Addr, wait time.Duration,
) (map[netip.Addr]string, error) {
	answers, err := arp.ReachAll(ctx, ifname, addresses, wait)
	claimants := make(map[netip.Addr]string, len(answers))
	for address, mac := range answers {
		claimants[address] = mac.String()
	}
	return claimants, err
}

func (h *Kernel) Run(ctx context.Context, sink func(netif.Event)) error {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := func(what string, run func(context.Context) error) {
		watchers.Go(func() { retry.Forever(ctx, h.log, what, run) })
	}
	watch("watching links and addresses", func(ctx context.Context) error {
		return netif.Watch(ctx, func(e netif.Event) {
			if e.Renews() {
				h.Announcer.Renew(e.Link.Name, e.Link.MAC)
			}
			sink(e)
		})
	})
	watch("watching routes", func(ctx context.Context) error {
		return netif.WatchRouting(ctx, func() { sink(netif.Event{Kind: netif.RoutingGone}) })
	})
	return h.Announcer.Run(ctx)
}
