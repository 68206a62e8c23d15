package condition

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
)

// Warns reports whether the pair's state is OK, but there are problems that make haldir status exit with 1.
func Warns(s api.Status) bool { return s.Pair.Well() && len(s.Problems)+len(s.Unknown) > 0 }

// Verdict returns the lines of the verdict. For a warning, the first one says why.
func Verdict(s api.Status) []string {
	lines := s.Pair.Lines
	if !Warns(s) || len(lines) == 0 {
		return lines
	}
	if s.Pair.WarningLines != nil { // "OK" would contradict the exit status
		lines = s.Pair.WarningLines
	}
	lines = slices.Clone(lines)
	lines[0] += " But " + whyWarning(s) + "."
	return lines
}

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
