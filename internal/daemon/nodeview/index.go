package nodeview

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Index is a configuration with values that are derived from it and are needed for many events. Otherwise a takeover
// of a thousand virtual routers would derive all of them a thousand times. It is immutable.
type Index struct {
	Config  *config.Config
	Routers []config.VRRP           // all virtual routers: one for each IP family of each [[vrrp]] block
	Own     []vrrp.RouterConfig     // the routers that this node runs, in the form for the speaker
	ByBlock map[string][]string     // names of routers by the name of their block
	ByGroup map[string][]string     // names of routers by VRRP.Group
	Holders map[netip.Addr][]string // names of routers by virtual address
	Paths   []peermsg.Path          // the paths to the other directors
	Nodes   []string                // the names of the nodes; see Config.Nodes
	Sysctls []netif.Sysctl          // the kernel parameters that the configuration needs
	// Elsewhere maps each block to those of its addresses that are not on the block's own interface.
	Elsewhere  map[string][]netif.Address
	Schedulers []string      // of all services, sorted
	Enforces   bool          // a router accepts only signed adverts
	Interval   time.Duration // the shortest advert interval in Own; zero if Own is empty
	// Lingering has the services whose connections can finish on the old master, and NotLingering the others.
	Lingering, NotLingering []config.Service
	// Checks has the checks of the trackers of the routers in Own, by target.
	Checks map[string]TrackerCheck
	// Reals returns the sorted addresses of the real servers, except for the director itself. They are sorted on
	// first use, so that a reload reaches the kernel sooner.
	Reals func() []netip.Addr

	byName    map[string]int             // positions in Routers
	settings  map[string]policy.Settings // of the routers in Own, by name
	tracking  map[string]bool            // the names of the blocks with trackers
	following map[string]bool            // the names of the routers with a leader tracker
}

// TrackerCheck is the check of a tracker, and the routers that depend on it.
type TrackerCheck struct {
	config.Tracker
	Routers []string
}

// NewIndex returns the index of a configuration.
func NewIndex(c *config.Config) *Index {
	x := &Index{
		Config:    c,
		Routers:   c.Routers(),
		Own:       desired.Routers(c),
		Nodes:     c.Nodes(),
		Sysctls:   desired.Sysctls(c),
		byName:    map[string]int{},
		settings:  map[string]policy.Settings{},
		following: map[string]bool{},
		tracking:  map[string]bool{},
		Checks:    map[string]TrackerCheck{},
		ByBlock:   map[string][]string{},
		Holders:   map[netip.Addr][]string{},
		ByGroup:   map[string][]string{},
		Elsewhere: map[string][]netif.Address{},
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

// addTrackers adds the trackers of a router.
func (x *Index) addTrackers(v config.VRRP) {
	x.following[v.Name] = x.Config.FollowsLeader(v)
	for _, t := range x.Config.Trackers(v) {
		x.tracking[config.Block(v.Name)] = true
		if target := t.Target(); target != "" {
			x.Checks[target] = TrackerCheck{Tracker: t, Routers: append(x.Checks[target].Routers, v.Name)}
		}
	}
}

// Tracks reports whether a block of this node has trackers.
func (x *Index) Tracks(block string) bool { return x.tracking[block] }

// FollowsLeader reports whether a virtual router of this node depends on a leader tracker.
func (x *Index) FollowsLeader(router string) bool { return x.following[router] }

// remoteReals returns the sorted addresses of the real servers, except for the director itself.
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

// Runs reports whether a virtual router is in Own.
func (x *Index) Runs(router string) bool {
	_, runs := x.settings[router]
	return runs
}

// Holds reports whether an address is among those that the master of a block holds.
func (x *Index) Holds(block string, a netif.Address) bool {
	return slices.ContainsFunc(x.ByBlock[block], func(name string) bool {
		held := desired.HeldAddresses(*x.Router(name))
		return slices.Contains(held, a)
	})
}

// MovingWith returns the blocks of the given routers. It includes the other blocks in their sync groups, because a
// group moves as a whole.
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

// peerPaths returns the paths to the other directors. These are the paths that the adverts take, without duplicates.
// IPv6 is used only on interfaces without a path over IPv4.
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

// appendWatchedPaths adds a watched path for each other interface with virtual addresses. Such a path shows that the
// directors hear each other there.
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
