package render

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// problemsShown is how many problems a terminal gets. More would push the verdict off the screen.
const problemsShown = 8

// whyWarning returns the reason for a warning about a pair whose verdict is OK.
func whyWarning(s api.Status) string {
	all := make(map[netip.AddrPort]bool)
	down := make(map[netip.AddrPort]bool)
	portless := portlessServers(s.Services)
	for _, service := range s.Services {
		for _, r := range service.Real {
			server := r.Address
			if portless[server] {
				server = netip.AddrPortFrom(server.Addr(), 0)
			}
			all[server] = true
			if r.UnexpectedlyDown() {
				down[server] = true
			}
		}
	}
	problems := len(s.Problems) + len(s.Unknown)
	switch {
	case slices.ContainsFunc(s.Routers, func(r api.RouterStatus) bool { return r.Flapping }):
		return "a VIP is flapping"
	case len(down) == 1 && len(all) > 1:
		return fmt.Sprintf("1 of %d real servers is down", len(all))
	case len(down) > 1:
		return fmt.Sprintf("%d of %d real servers are down", len(down), len(all))
	case s.Config.Until != nil:
		return "the last change is not confirmed"
	case problems > 1:
		return "see the problems below"
	}
	return "see the problem below"
}

// portlessServers returns the real servers that a service reaches on its own port. The status lists such a server once
// for each port that clients use, so its port doesn't tell it apart from others.
func portlessServers(services []api.ServiceStatus) map[netip.AddrPort]bool {
	portless := make(map[netip.AddrPort]bool)
	for _, service := range services {
		listen, err := netip.ParseAddrPort(service.Listen)
		for _, r := range service.Real {
			if err == nil && listen.Port() == r.Address.Port() {
				portless[r.Address] = true
			}
		}
	}
	return portless
}

// downServer is a real server that is down.
type downServer struct {
	address string
	cause   downCause
}

// downCause is what the real servers of a service have in common if they are down for the same reason.
type downCause struct{ service, reason string }

// downServers returns the real servers that are down, by their entries in the list of problems.
func downServers(s api.Status) map[string]downServer {
	down := make(map[string]downServer)
	for _, service := range s.Services {
		for _, r := range slicesx.Filter(service.Real, api.RealStatus.UnexpectedlyDown) {
			cause := downCause{service: service.Title(), reason: r.WhyDown()}
			down[r.Problem] = downServer{address: r.Label(), cause: cause}
		}
	}
	return down
}

// FoldProblems shortens the list of problems for a terminal. Real servers of a service that are down for the same
// reason become one problem, and of many problems only the first ones stay.
func FoldProblems(s api.Status) []string {
	down := downServers(s)
	var folded []string
	indexes := make(map[downCause]int) // the index in folded
	servers := make(map[downCause][]string)
	for _, text := range s.Problems {
		server, isDown := down[text]
		if !isDown {
			folded = append(folded, text)
			continue
		}
		key := server.cause
		servers[key] = append(servers[key], server.address)
		if len(servers[key]) == 1 {
			indexes[key] = len(folded)
			folded = append(folded, text)
			continue
		}
		list := safetext.List(servers[key])
		folded[indexes[key]] = fmt.Sprintf("%s: real servers %s are down: %s", key.service, list, key.reason)
	}
	if more := len(folded) - problemsShown; more > 1 {
		shown := slices.Clip(folded[:problemsShown])
		return append(shown, fmt.Sprintf("%d more; haldir status --all lists them", more))
	}
	return folded
}
