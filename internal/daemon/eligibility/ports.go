package eligibility

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// webPorts are for clients on any host.
var webPorts = []string{"80/tcp", "443/tcp"}

// ClientPorts returns those of a member's ports that are for clients. No other port may hinder a step, undo one, or
// raise an alarm, because an operator may have closed it on purpose.
func (r Router) ClientPorts(ports hindrance.Names) []string {
	return slicesx.Filter(ports.All(), r.isForClients)
}

// Untested reports whether a port of clients may be open on the master and closed on another node, because one of them
// has no result. The master has none in the first seconds after an upgrade.
func (r Router) Untested(node string) bool {
	master, _ := r.Master()
	other := r.At(node)
	return slices.ContainsFunc(r.ClientPorts(master.OpenPorts), other.lacksResult) ||
		slices.ContainsFunc(r.ClientPorts(other.ClosedPorts), master.lacksResult)
}

// lacksResult reports whether it is unknown if the firewall of a node closes a port.
func (m Member) lacksResult(port string) bool {
	return !m.OpenPorts.Has(port) && !m.ClosedPorts.Has(port)
}

// isForClients reports whether a port, such as "80/tcp", belongs to a service or to the web, or has had clients. A
// tracked TCP port counts only if clients have no such port, because it may be a port for health checks.
func (r Router) isForClients(port string) bool {
	uses := func(m Member) bool { return m.UsedPorts.Has(port) }
	hasOtherPort := func(m Member) bool {
		return m.UsedPorts.First() != "" || slices.ContainsFunc(webPorts, m.OpenPorts.Has)
	}
	checks := func(t config.Tracker) bool {
		return t.Kind == config.TrackCheck && port == doctor.PortName(t.Check.Port, "tcp")
	}
	switch {
	case len(r.Services) > 0: // the nodes test only the ports of the services
		return true
	case strings.HasSuffix(port, "/udp"): // they test only tracked ones, and cannot see their clients
		return true
	case slices.Contains(webPorts, port), slices.ContainsFunc(r.Members, uses):
		return true
	}
	return slices.ContainsFunc(r.Trackers, checks) && !slices.ContainsFunc(r.Members, hasOtherPort)
}

// compareFirewalls gives the master an outage if it has a port of clients closed that another node has open. By itself,
// the master does not know whether that is on purpose, as long as it has a second one open. It does know that of a
// service, and also sees whether its clients get through.
func (r *Router) compareFirewalls() {
	i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Master })
	if i < 0 || r.Members[i].Outage != "" || len(r.Services) > 0 {
		return
	}
	master := &r.Members[i]
	closed := r.ClientPorts(master.ClosedPorts)
	for _, other := range r.Members {
		if port, found := slicesx.Find(closed, other.OpenPorts.Has); found {
			master.Outage = fmt.Sprintf("port %s, which is open on %s, is closed", port, other.Node)
			master.Remedy = fmt.Sprintf("open port %s in the firewall on %s", port, master.Node)
			return
		}
	}
}
