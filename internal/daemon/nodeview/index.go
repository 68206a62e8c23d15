package nodeview

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Index is a config together with lookup tables and other values derived from it. They're computed once because many
// events need them: a takeover of a thousand virtual routers would otherwise derive them a thousand times. An Index is
// immutable.
type Index struct {
	Config  *config.Config
	Routers []config.VRRP           // all virtual routers: one for each IP family of each [[vrrp]] block
	Own     []vrrp.RouterConfig     // the virtual routers that this node runs, as the speaker needs them
	ByBlock map[string][]string     // virtual router names, by [[vrrp]] block name
	ByGroup map[string][]string     // virtual router names, by sync group (VRRP.Group)
	Holders map[netip.Addr][]string // virtual router names, by VIP
	Paths   []peermsg.Path          // the interfaces and addresses over which status messages are sent
	Nodes   []string                // the node names that the config mentions; see Config.Nodes
	Sysctls []netif.Sysctl          // the kernel parameters that the config needs
	// Forwarding lists the interfaces on which those parameters turn on forwarding.
	Forwarding []forwardguard.Interface
	// Elsewhere holds the VIPs that are on a different interface than their [[vrrp]] block's, by block name.
	Elsewhere  map[string][]netif.Address
	Schedulers []string      // the IPVS schedulers that the services use, sorted
	FTP        bool          // the result of config.Config.NeedsFTPModule
	Enforces   bool          // at least one virtual router has hmac = "enforce"
	Interval   time.Duration // the shortest advert interval in Own; zero if Own is empty
	// Lingering lists the IPVS services whose connections can finish on the old master after a handover, and
	// NotLingering lists the rest.
	Lingering, NotLingering []config.Service
	// Checks holds the health checks that this node runs for its trackers, by config.Tracker.Target.
	Checks map[string]TrackerCheck
	// Reals returns the sorted addresses of all real servers other than this node itself. The list is only built on
	// first use, so that a reload reaches the kernel sooner.
	Reals func() []netip.Addr

	byName    map[string]int             // indexes into Routers, by router name
	settings  map[string]policy.Settings // the election settings of the routers in Own, by router name
	tracking  map[string]bool            // true for each [[vrrp]] block that has trackers
	following map[string]bool            // true for each virtual router that has a leader tracker
}

// TrackerCheck is a tracker that runs a health check, with the names of the virtual routers that depend on it.
type TrackerCheck struct {
	config.Tracker
	Routers []string
}

// NewIndex builds the lookup tables for a config.
func NewIndex(c *config.Config) *Index {
	x := &Index{
		Config:     c,
		Routers:    c.Routers(),
		Own:        desired.Routers(c),
		Nodes:      c.Nodes(),
		Sysctls:    desired.Sysctls(c),
		Forwarding: desired.Forwarding(c),
		byName:     map[string]int{},
		settings:   map[string]policy.Settings{},
		following:  map[string]bool{},
		tracking:   map[string]bool{},
		Checks:     map[string]TrackerCheck{},
		ByBlock:    map[string][]string{},
		Holders:    map[netip.Addr][]string{},
		ByGroup:    map[string][]string{},
		Elsewhere:  map[string][]netif.Address{},
	}
	x.Lingering, x.NotLingering = c.LingeringServices()
	x.Paths = peerPaths(c, x.Routers)
	for i := range x.Own {
		interval := x.Own[i].Interval
		if x.Interval == 0 || interval < x.Interval {
			x.Interval = interval
		}
	}
	for i := range c.Services {
		x.Schedulers = slicesx.Include(x.Schedulers, c.Services[i].Scheduler)
	}
	slices.Sort(x.Schedulers)
	x.FTP = c.NeedsFTPModule()
	x.Reals = sync.OnceValue(func() []netip.Addr { return remoteReals(c) })

	for i, v := range x.Routers {
		block := config.Block(v.Name)
		x.byName[v.Name] = i
		if v.RunsHere() {
			x.settings[v.Name] = policy.SettingsOf(c, &v)
			x.addTrackers(v)
		}
		if v.HMAC == string(vrrp.HMACEnforce) {
			x.Enforces = true
		}
		x.ByBlock[block] = append(x.ByBlock[block], v.Name)
		link, _ := desired.VirtualLink(v) // haldir itself adds this interface
		for _, a := range desired.HeldAddresses(v) {
			if a.Interface != v.Interface && a.Interface != link.Name {
				x.Elsewhere[block] = append(x.Elsewhere[block], a)
			}
		}
		for _, prefix := range v.Addresses {
			x.Holders[prefix.Addr()] = append(x.Holders[prefix.Addr()], v.Name)
		}
		if v.Group != "" {
			x.ByGroup[v.Group] = append(x.ByGroup[v.Group], v.Name)
		}
	}
	return x
}

// addTrackers records a virtual router's trackers in Checks, tracking and following.
func (x *Index) addTrackers(v config.VRRP) {
	x.following[v.Name] = x.Config.FollowsLeader(v)
	for _, t := range x.Config.Trackers(v) {
		x.tracking[config.Block(v.Name)] = true
		if target := t.Target(); target != "" {
			x.Checks[target] = TrackerCheck{Tracker: t, Routers: append(x.Checks[target].Routers, v.Name)}
		}
	}
}

// Tracks reports whether this node runs the named [[vrrp]] block and the block has trackers.
func (x *Index) Tracks(block string) bool { return x.tracking[block] }

// FollowsLeader reports whether a virtual router of this node depends on a leader tracker.
func (x *Index) FollowsLeader(router string) bool { return x.following[router] }

// remoteReals returns the sorted addresses of all real servers other than this node itself, without duplicates.
func remoteReals(c *config.Config) (all []netip.Addr) {
	for i := range c.Services {
		for _, real := range c.Services[i].Real {
			if !real.Local() {
				all = append(all, real.Address)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	// Services often share their servers, so the copy is much smaller than the array behind all.
	return slices.Clone(slices.Compact(all))
}

// Router returns a virtual router by its name, or nil if there is none.
func (x *Index) Router(name string) *config.VRRP {
	if i, known := x.byName[name]; known {
		return &x.Routers[i]
	}
	return nil
}

// Runs reports whether this node takes part in the named virtual router, which means that it's listed in Own.
func (x *Index) Runs(router string) bool {
	_, runs := x.settings[router]
	return runs
}

// Holds reports whether a is one of the addresses that the master of the named [[vrrp]] block adds to its interfaces.
// It only looks at the config, not at who is master.
func (x *Index) Holds(block string, a netif.Address) bool {
	return slices.ContainsFunc(x.ByBlock[block], func(name string) bool {
		held := desired.HeldAddresses(*x.Router(name))
		return slices.Contains(held, a)
	})
}

// MovingWith returns the sorted names of all [[vrrp]] blocks that move when the given virtual routers do: their own
// blocks, and the other blocks in their sync groups.
func (x *Index) MovingWith(routers ...config.VRRP) (blocks []string) {
	for i := range routers {
		blocks = append(blocks, config.Block(routers[i].Name))
		for _, name := range x.ByGroup[routers[i].Group] {
			blocks = append(blocks, config.Block(name))
		}
	}
	slices.Sort(blocks)
	return slices.Compact(blocks)
}

// peerPaths returns the network paths over which this node exchanges status messages with the other nodes. They're the
// same paths that the VRRP adverts take, without duplicates, plus those from appendWatchedPaths. IPv6 is only used on
// interfaces that have no IPv4 path.
func peerPaths(c *config.Config, routers []config.VRRP) []peermsg.Path {
	var paths []peermsg.Path
	for _, ipv6 := range []bool{false, true} {
		for _, v := range routers {
			if v.Six() != ipv6 {
				continue
			}
			overIPv4 := func(p peermsg.Path) bool { return !p.IPv6 && p.Interface == v.Interface }
			if ipv6 && slices.ContainsFunc(paths, overIPv4) {
				continue
			}
			path := peermsg.Path{Interface: v.Interface, IPv6: ipv6, Peers: v.Peers, MinTTL: v.MinTTL}
			if i := slices.IndexFunc(paths, path.Equal); i >= 0 {
				paths[i].MinTTL = min(paths[i].MinTTL, path.MinTTL)
			} else {
				paths = append(paths, path)
			}
		}
	}
	return appendWatchedPaths(paths, c)
}

// appendWatchedPaths adds a path for each interface that has VIPs but isn't in paths yet, skipping blocks that use
// unicast. Messages on such a "watched" path only serve to show that the nodes can hear each other on that interface.
func appendWatchedPaths(paths []peermsg.Path, c *config.Config) []peermsg.Path {
	for _, ipv6 := range []bool{false, true} {
		for _, v := range c.VRRP {
			if len(v.Peers) > 0 {
				continue
			}
			for _, placed := range v.Placed() {
				name := placed.Interface
				if placed.Prefix.Addr().Is6() != ipv6 || name == "lo" {
					continue
				}
				samePath := func(p peermsg.Path) bool { return p.Interface == name }
				if !slices.ContainsFunc(paths, samePath) {
					paths = append(paths, peermsg.Path{Interface: name, IPv6: ipv6, Watched: true, Virtual: c.VIPs()})
				}
			}
		}
	}
	return paths
}
