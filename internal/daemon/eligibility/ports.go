package eligibility

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// webPorts are assumed to be meant for clients on any host, even if no client has been seen on them.
var webPorts = []string{"80/tcp", "443/tcp"}

// ClientPorts returns those of the given ports that clients use. Only these may block a planned step such as haldir
// failover, move the VIP, or raise an alarm, because the operator may have closed any other port on purpose.
func (r Router) ClientPorts(ports hindrance.Names) []string {
	return slicesx.Filter(ports.All(), r.isForClients)
}

// Untested reports whether a missing firewall test leaves it unclear if a client port is open on the master but closed
// on the named node. The missing result can be on either side: the master has none for the first few seconds after an
// upgrade.
func (r Router) Untested(node string) bool {
	master, _ := r.Master()
	other := r.At(node)
	return slices.ContainsFunc(r.ClientPorts(master.OpenPorts), other.lacksResult) ||
		slices.ContainsFunc(r.ClientPorts(other.ClosedPorts), master.lacksResult)
}

// lacksResult reports whether the node's firewall test has no result for a port.
func (m Member) lacksResult(port string) bool {
	return !m.OpenPorts.Has(port) && !m.ClosedPorts.Has(port)
}

// isForClients reports whether clients are assumed to use a port such as "80/tcp". That's true of the ports of IPVS
// services, of UDP and web ports, and of ports that have had connections. A TCP port that a tracker checks only counts
// if no node has a used port or an open web port, because it may be just for health checks.
func (r Router) isForClients(port string) bool {
	uses := func(m Member) bool { return m.UsedPorts.Has(port) }
	hasOtherPort := func(m Member) bool {
		return m.UsedPorts.First() != "" || slices.ContainsFunc(webPorts, m.OpenPorts.Has)
	}
	checks := func(t config.Tracker) bool {
		return t.Kind == config.TrackCheck && port == doctor.PortName(t.Check.Port, "tcp")
	}
	switch {
	// With IPVS services, the nodes only test the ports of those services.
	case len(r.Services) > 0:
		return true
	// The nodes only test UDP ports that are tracked, and can't see whether they have clients.
	case strings.HasSuffix(port, "/udp"):
		return true
	case slices.Contains(webPorts, port), slices.ContainsFunc(r.Members, uses):
		return true
	}
	return slices.ContainsFunc(r.Trackers, checks) && !slices.ContainsFunc(r.Members, hasOtherPort)
}

// comparePorts sets the master's Outage if it turns clients away on a port that another node would serve. It can't tell
// on its own whether that's deliberate, unless it has IPVS services, whose ports it knows.
func (r *Router) comparePorts() {
	i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Master })
	if i < 0 || r.Members[i].Outage != "" || len(r.Services) > 0 {
		return
	}
	master := &r.Members[i]
	if missing := r.UnservedPorts(*master); len(missing) > 0 {
		master.Outage = hindrance.Of(hindrance.NotListening, missing...).String()
		master.Remedy = ListenRemedy(master.Node, missing)
	}
	closed := r.ClientPorts(master.ClosedPorts)
	for _, other := range r.Members {
		if port, found := slicesx.Find(closed, other.OpenPorts.Has); found {
			master.Outage = fmt.Sprintf("port %s, which is open on %s, is closed", port, other.Node)
			master.Remedy = fmt.Sprintf("open port %s in the firewall on %s", port, master.Node)
			return
		}
	}
}

// closedPorts returns the client ports that a node's firewall closes although another node's doesn't. A master has none
// unless it has an outage, because its clients may have disproved the test.
func (r Router) closedPorts(member Member) []string {
	if member.Master && member.Outage == "" {
		return nil
	}
	return slicesx.Filter(r.ClientPorts(member.ClosedPorts), func(port string) bool {
		return slices.ContainsFunc(r.Members, func(other Member) bool { return other.OpenPorts.Has(port) })
	})
}

// UnservedPorts returns the ports on which a node doesn't listen, although they have clients on another node that does.
func (r Router) UnservedPorts(member Member) []string {
	return slicesx.Filter(member.MissingPorts.All(), func(port string) bool {
		return slices.ContainsFunc(r.Members, func(other Member) bool { return other.NeededPorts.Has(port) })
	})
}

// ListenRemedy returns the advice for a node that doesn't listen on ports that clients use.
func ListenRemedy(node string, ports []string) string {
	const advice = "configure the server on %s to listen on %s, or redirect that port, as on the other node"
	return fmt.Sprintf(advice, node, phrase.And(ports))
}
