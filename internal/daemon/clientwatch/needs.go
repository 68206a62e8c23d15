package clientwatch

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

const (
	// needMemory is how long a port stays needed after its last client. It has to outlast a quiet night, because that's
	// when operators hand over.
	needMemory = 24 * time.Hour
	// minSightings is how often we must have seen clients on a port before it's needed, since once may be a scan.
	minSightings = 2
	// firstEphemeral is the lowest port that the kernel picks by default. An RPC or FTP server that leaves the choice
	// to the kernel has a different port on each node.
	firstEphemeral = 32768
)

// needs finds the ports on which every node has to listen: those that have clients here, and that belong to a process
// that a tracker checks. Any other port may be meant for the master only, because a unit or a hook starts its server
// there. The zero value is ready to use.
type needs struct {
	sightings map[netip.AddrPort]sightings // by VIP and port
	// processes caches facts.ListeningProcesses for as long as the host's listeners stay the same.
	processes []facts.Process
	listeners []facts.Listener
}

// sightings counts the requests to one VIP and port, and the inspections that found an open connection to it.
type sightings struct {
	count int
	last  time.Time
}

// see records sightings of clients at a VIP and port.
func (n *needs) see(now time.Time, at netip.AddrPort, count int) {
	if n.sightings == nil {
		n.sightings = make(map[netip.AddrPort]sightings)
	}
	n.sightings[at] = sightings{count: min(n.sightings[at].count+count, minSightings), last: now}
}

// addTo fills in each block's needed ports in all, and forgets those that have had no client for needMemory. listeners
// are this host's listening sockets.
func (n *needs) addTo(all map[string]doctor.Ports, now time.Time, c *config.Config, listeners []facts.Listener) {
	maps.DeleteFunc(n.sightings, func(_ netip.AddrPort, s sightings) bool { return now.Sub(s.last) > needMemory })
	if len(n.sightings) == 0 {
		return
	}
	if !slices.Equal(listeners, n.listeners) {
		n.listeners = listeners
		n.processes = facts.ListeningProcesses()
	}
	endpoints := slices.SortedFunc(maps.Keys(n.sightings), netip.AddrPort.Compare)
	allVIPs := c.VIPs()
	for _, v := range c.Blocks() {
		p, compared := all[v.Name]
		if !compared {
			continue
		}
		vips := v.VIPs()
		for _, at := range endpoints {
			hasClients := n.sightings[at].count >= minSightings && slices.Contains(vips, at.Addr())
			if hasClients && n.isTrackedServer(at, doctor.TrackedPorts(c, v), allVIPs) {
				p.AddNeeded(doctor.PortName(at.Port(), "tcp"))
			}
		}
		all[v.Name] = p
	}
}

// isTrackedServer reports whether one process listens both on a tracked port and at the given VIP and port, and would
// do so on a backup too.
func (n *needs) isTrackedServer(at netip.AddrPort, tracked []uint16, vips []netip.Addr) bool {
	isTracked := func(bound netip.AddrPort) bool { return slices.Contains(tracked, bound.Port()) }
	isWildcard := func(bound netip.AddrPort) bool { return bound.Port() == at.Port() && bound.Addr().IsUnspecified() }
	isOwn := func(bound netip.AddrPort) bool {
		return bound.Port() == at.Port() && !slices.Contains(vips, bound.Addr())
	}
	return at.Port() < firstEphemeral && slices.ContainsFunc(n.processes, func(p facts.Process) bool {
		if !slices.ContainsFunc(p.Listens, isTracked) {
			return false
		}
		// A server with a socket for each of the host's addresses, such as BIND, may only bind a VIP once it arrives.
		bindsOnlyVIPs := slices.Contains(p.Listens, at) && !slices.ContainsFunc(p.Listens, isOwn)
		return slices.ContainsFunc(p.Listens, isWildcard) || (bindsOnlyVIPs && bindsAbsentAddresses(at.Addr()))
	})
}

// bindsAbsentAddresses reports whether a server on this host can bind a VIP that the host doesn't hold.
func bindsAbsentAddresses(vip netip.Addr) bool {
	path := "net/ipv4/ip_nonlocal_bind"
	if vip.Is6() {
		path = "net/ipv6/ip_nonlocal_bind"
	}
	value, _ := netif.ReadSysctl(path) // if it's unknown, the port isn't compared
	return value == "1"
}
