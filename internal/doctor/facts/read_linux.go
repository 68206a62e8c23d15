package facts

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/conntrack"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// Read takes a snapshot of this host in the caller's network namespace. It always returns a Host, and lists whatever it
// couldn't read in Unknown. Kernel modules are looked up separately, with ReadModules.
func Read(ctx context.Context, want Wants) *Host {
	h := &Host{}
	files := cmp.Or(want.Files, os.DirFS("/"))
	h.try("interfaces", func() (err error) {
		h.Links, err = netif.Links(ctx)
		return err
	})
	h.try("addresses", func() (err error) {
		h.Addresses, err = netif.NewAddresses().Read(ctx)
		return err
	})
	h.try("default routes", func() (err error) {
		h.Routes, err = netif.DefaultRoutes(ctx)
		return err
	})
	h.readRoutes(ctx, want.Ways)
	h.try("the routes of replies", func() error { return h.readReplies(ctx) })
	h.try("the neighbour table", func() error { return h.readNeighbours(ctx) })
	h.try("kernel parameters", h.readSysctls)
	h.try("listening sockets", func() error { return h.readListeners("tcp", "udp") })
	h.try("the published ports of Docker", func() (err error) {
		h.Published, err = PublishedPorts()
		return err
	})
	h.try("the IPVS table", func() error { return h.readTable(ctx) })
	h.readRelease()
	h.try(theFirewall, func() (err error) {
		h.Firewall, err = firewall.ReadTables()
		return err
	})
	if rules, err := firewall.ReadRules(ctx); err == nil { // otherwise the firewall test reports the error
		h.Redirects = rules.Redirects()
	}
	h.try("the running programs", func() (err error) {
		h.OtherManagers, err = readOtherManagers()
		return err
	})
	h.try("the limits of TCP segments", func() (err error) {
		h.Clamps, err = new(netif.RealServer).ReadClamps(ctx)
		return err
	})
	h.try("the programs that manage the network", func() (err error) {
		h.Managers, err = readManagers(files, h.Links)
		return err
	})
	return h
}

// ReadClientPorts is a cheaper Read that only covers what decides whether clients can get through to this host.
//
// It always lists the firewall's tables. If there's an nftables table or protocols isn't empty, it adds the interfaces,
// the addresses and the listening sockets for those protocols. If there's an nftables table, it also reads the
// conntrack parameters, the kernel's release and the routes that destinations returns.
func ReadClientPorts(ctx context.Context, protocols []string, destinations func() []Way) *Host {
	h := &Host{}
	h.try(theFirewall, func() (err error) {
		h.Firewall, err = firewall.ReadTables()
		h.Firewall.Unread = err != nil
		return err
	})
	hasFirewall := len(h.Firewall.NFT) > 0
	if len(protocols) > 0 || hasFirewall {
		h.try("interfaces", func() (err error) {
			h.Links, err = netif.Links(ctx)
			return err
		})
		h.try("addresses", func() (err error) {
			h.Addresses, err = netif.NewAddresses().Read(ctx)
			return err
		})
		h.try("listening sockets", func() error { return h.readListeners(protocols...) })
	}
	if hasFirewall {
		h.try("kernel parameters", func() error { return h.readValues(conntrackPaths) })
		h.readRelease()
		h.readRoutes(ctx, destinations())
	}
	return h
}

func (h *Host) readRelease() {
	h.try("the kernel's release", func() (err error) {
		h.Kernel, err = netif.ReadSysctl("kernel/osrelease")
		return err
	})
}

// try calls read, and records a failure in h.Unknown under the name what.
func (h *Host) try(what string, read func() error) {
	if err := read(); err != nil {
		h.Unknown = append(h.Unknown, Unknown{what, err.Error()})
	}
}

// readRoutes fills h.Ways, leaving out the unreachable destinations. h.Addresses must have been read.
func (h *Host) readRoutes(ctx context.Context, ways []Way) {
	h.Ways = make(map[netip.Addr]netif.Route, len(ways))
	for _, way := range ways {
		if way.From.IsValid() && len(h.Has(way.From)) == 0 {
			way.From = netip.Addr{}
		}
		if route, err := netif.RouteTo(ctx, way.To, way.From); err == nil {
			h.Ways[way.To] = route
		}
	}
}

func (h *Host) readReplies(ctx context.Context) error {
	h.Replies = make(map[netip.Addr][]netif.Route, len(h.Addresses))
	for _, a := range h.Addresses {
		addr := a.Prefix.Addr()
		if addr.IsLoopback() || addr.IsLinkLocalUnicast() || h.Replies[addr] != nil {
			continue
		}
		ways, err := new(netif.RealServer).ReplyWays(ctx, addr)
		if err != nil {
			return err
		}
		h.Replies[addr] = ways
	}
	return nil
}

func (h *Host) readNeighbours(ctx context.Context) error {
	list, err := nldump.Whole(ctx, func() ([]netlink.Neigh, error) {
		return netlink.NeighList(0, unix.AF_UNSPEC)
	})
	if err != nil {
		h.Neighbours = map[netip.Addr]net.HardwareAddr{}
		return err
	}
	h.Neighbours = make(map[netip.Addr]net.HardwareAddr, len(list))
	for _, n := range list {
		const useless = netlink.NUD_FAILED | netlink.NUD_INCOMPLETE | netlink.NUD_NOARP
		resolved := len(n.HardwareAddr) > 0 && n.State&useless == 0
		if addr, ok := netip.AddrFromSlice(n.IP); ok && resolved {
			h.Neighbours[addr.Unmap()] = n.HardwareAddr
		}
	}
	return nil
}

// readTable reads the IPVS table, the size of its connection hash table and its sync daemons. It does nothing if IPVS
// isn't loaded, because opening a handle would load the module.
func (h *Host) readTable(ctx context.Context) error {
	_, err := os.Stat("/proc/thread-self/net/ip_vs")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	h.HasIPVS = true
	handle, err := ipvsnl.Open()
	if err != nil {
		return err
	}
	defer func() { _ = handle.Close() }()
	if h.Table, err = handle.Read(ctx); err != nil {
		return err
	}
	info, err := handle.Info(ctx)
	if err != nil {
		return err
	}
	h.Buckets = info.ConnTableSize
	daemons, err := handle.SyncDaemons(ctx)
	if err != nil {
		return err
	}
	h.SyncDaemons = append([]ipvsctl.SyncDaemon{}, daemons...) // not nil, which would mean unknown
	return nil
}

// ReadModules looks up whether the named kernel modules are available, and replaces h.Modules with the results. A
// module whose state can't be determined is listed in h.Unknown instead.
func (h *Host) ReadModules(names ...string) {
	h.Modules = map[string]netif.ModuleState{}
	for _, name := range names {
		h.try("whether there is a kernel module "+name, func() error {
			state, err := netif.Module(name)
			if err != nil {
				return err
			}
			if state == netif.ModuleUnknown {
				return errors.New("the list of this kernel's modules is missing")
			}
			h.Modules[name] = state
			return nil
		})
	}
}

// sysctlKeys lists the kernel parameters that Read collects for each interface, by IP family.
var sysctlKeys = map[string][]string{
	"ipv4": {"arp_announce", "arp_filter", "arp_ignore", "accept_redirects", "forwarding", "rp_filter", "send_redirects"},
	"ipv6": {"accept_ra", "accept_redirects", "disable_ipv6", "force_forwarding", "forwarding"},
}

// sysctlPaths lists the kernel parameters that Read collects apart from the per-interface ones and conntrackPaths.
var sysctlPaths = []string{
	"net/ipv4/ip_forward",
	"net/ipv4/vs/conn_reuse_mode", "net/ipv4/vs/expire_nodest_conn",
	"net/ipv4/vs/expire_quiescent_template", "net/ipv4/vs/pmtu_disc",
	"net/ipv4/vs/sloppy_tcp", "net/ipv4/vs/sloppy_sctp", "net/ipv4/vs/schedule_icmp",
	"net/ipv4/vs/sync_version", "net/ipv4/vs/sync_threshold", "net/ipv4/vs/sync_refresh_period",
	"net/ipv4/vs/sync_retries", "net/ipv4/vs/sync_qlen_max", "net/ipv4/vs/sync_persist_mode", "net/ipv4/vs/backup_only",
	conntrack.CountPath, conntrack.LimitPath,
}

// conntrackPaths lists the kernel parameters that decide which conntrack state the packets of clients get.
var conntrackPaths = []string{
	netif.IPVSConntrack, "net/netfilter/nf_conntrack_tcp_loose", BridgeFilterPath(false), BridgeFilterPath(true),
}

func (h *Host) readSysctls() error {
	paths := slices.Concat(sysctlPaths, conntrackPaths)
	links := []netif.Link{{Name: "all"}, {Name: "default"}}
	links = append(links, h.Links...)
	for _, l := range links {
		for family, keys := range sysctlKeys {
			for _, key := range keys {
				paths = append(paths, "net/"+family+"/conf/"+l.Name+"/"+key)
			}
		}
	}
	return h.readValues(paths)
}

// readValues replaces h.Sysctls with the kernel parameters at paths, leaving out those that this kernel doesn't have.
func (h *Host) readValues(paths []string) error {
	h.Sysctls = map[string]string{}
	for _, path := range paths {
		if value, err := netif.ReadSysctl(path); err == nil {
			h.Sysctls[path] = value
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
