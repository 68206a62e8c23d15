package clientwatch

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// needMemory is how long a port stays needed after its last client. It has to outlast a quiet night, because that's
	// when operators hand over.
	needMemory = 24 * time.Hour
	// heardMemory is how long a backup keeps a port that the master no longer reports. A master that has just started
	// needs a moment to learn the ports from the backup.
	heardMemory = 30 * time.Second
	// minSightings is how often we must have seen clients on a port before it's needed, since once may be a scan.
	minSightings = 2
	// firstEphemeral is the lowest port that the kernel picks by default. An RPC or FTP server that leaves the choice
	// to the kernel has a different port on each node.
	firstEphemeral = 32768
)

// needs finds the ports on which every node has to listen, because clients use a tracked server there. That knowledge
// travels with the VIP: the master learns it from its connections, backups copy it, and a node that has just started
// gets it from any other. The zero value is ready to use.
type needs struct {
	sightings map[netip.AddrPort]sightings // by VIP and port
	ports     map[blockPort]need
	heard     bool // another node has reported its ports
}

type blockPort struct{ block, port string }

type need struct {
	confirmed time.Time // when this node last saw a client, or heard the master report the port
	served    bool      // this node has listened on it since it became master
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
	if now.Sub(n.sightings[at].last) > needMemory {
		delete(n.sightings, at)
	}
	n.sightings[at] = sightings{count: n.sightings[at].count + count, last: now}
}

// hear copies what the other nodes report, and returns the needed ports by block name.
func (n *needs) hear(now time.Time, peers FromPeers) map[string][]string {
	if n.ports == nil {
		n.ports = make(map[blockPort]need)
	}
	for block, ports := range peers.Needed {
		for _, port := range ports {
			if peers.HasMaster[block] || !n.heard {
				n.ports[blockPort{block, port}] = need{confirmed: now}
			}
		}
	}
	n.heard = n.heard || len(peers.Needed) > 0
	all := make(map[string][]string)
	for key, need := range n.ports {
		age := now.Sub(need.confirmed)
		if age > needMemory || (peers.HasMaster[key.block] && age > heardMemory) {
			delete(n.ports, key)
		} else {
			all[key.block] = append(all[key.block], key.port)
		}
	}
	for _, ports := range all {
		slices.Sort(ports)
	}
	return all
}

// learn updates the needed ports of the blocks that this node holds, both here and in all. listeners are this host's
// listening sockets.
func (n *needs) learn(
	ctx context.Context, all map[string]doctor.Ports, held map[string]bool, c *config.Config, listeners []facts.Listener,
) {
	for at, seen := range n.sightings {
		if seen.count < minSightings {
			continue
		}
		delete(n.sightings, at)
		for _, v := range c.Blocks() {
			canCompare := held[v.Name] && slices.Contains(v.VIPs(), at.Addr()) && listensOnBackups(at, listeners, c.VIPs())
			key := blockPort{v.Name, doctor.PortName(at.Port(), "tcp")}
			known := n.ports[key].served // which saves looking at every process again
			if canCompare && (known || tcpconn.SameServer(ctx, at.Port(), doctor.TrackedPorts(c, v))) {
				n.ports[key] = need{confirmed: seen.last, served: true}
				p := all[v.Name]
				p.AddNeeded(key.port)
				all[v.Name] = p
			}
		}
	}
	for key, need := range n.ports {
		p := all[key.block]
		need.served = held[key.block] && (need.served || slices.Contains(p.Needed, key.port))
		n.ports[key] = need
		// If the master itself stops listening, the operator is retiring the port.
		if need.served && slices.Contains(p.Missing, key.port) {
			delete(n.ports, key)
			p.Missing = slicesx.Filter(p.Missing, func(port string) bool { return port != key.port })
			all[key.block] = p
		}
	}
}

// listensOnBackups reports whether a server that listens at a VIP and port would do so without the VIP too. One with a
// socket for each of the host's addresses, such as BIND, may only bind a VIP once it arrives.
func listensOnBackups(at netip.AddrPort, listeners []facts.Listener, vips []netip.Addr) bool {
	onPort := slicesx.Filter(listeners, func(l facts.Listener) bool {
		return l.Protocol == "tcp" && l.At.Port() == at.Port()
	})
	isWildcard := func(l facts.Listener) bool { return l.At.Addr().IsUnspecified() }
	onlyVIPs := !slices.ContainsFunc(onPort, func(l facts.Listener) bool { return !slices.Contains(vips, l.At.Addr()) })
	anywhere := slices.ContainsFunc(onPort, isWildcard) || (onlyVIPs && bindsAbsentAddresses(at.Addr()))
	return at.Port() < firstEphemeral && anywhere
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
