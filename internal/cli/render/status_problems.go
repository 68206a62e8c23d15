package render

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// problemsShown is how many problems a terminal gets. More would push the verdict off the screen.
const problemsShown = 8

// whyWarning returns the reason for a warning about a pair whose verdict is OK.
func whyWarning(s api.Status) string {
	all := make(map[netip.AddrPort]bool)
	down := make(map[netip.AddrPort]bool)
	for _, service := range s.Services {
		for _, r := range service.Real {
			all[r.Address] = true
			if isUnexpectedlyDown(r) {
				down[r.Address] = true
			}
		}
	}
	problems := len(s.Problems) + len(s.Unknown)
	switch {
	case len(down) == 1 && len(all) > 1:
		return fmt.Sprintf("1 of %d real servers is down", len(all))
	case len(down) > 1:
		return fmt.Sprintf("%d of %d real servers are down", len(down), len(all))
	case problems > 1:
		return "there are problems"
	}
	return "there is a problem"
}

// isUnexpectedlyDown reports whether a real server is down, although no operator has drained or disabled it.
func isUnexpectedlyDown(r api.RealStatus) bool { return r.Health == "down" && r.TakenOut() == "" }

// serverDown matches the problem of a real server that is down: its service, its address with and without the port,
// and the reason.
var serverDown = lazyregexp.New(`^(service .*?): real server (\[?([^\s\]]+)\]?:\d+) is down: (.*)$`)

// FoldProblems shortens a list of problems for a terminal. Real servers of a service that are down for the same
// reason become one problem, and of many problems only the first ones stay.
func FoldProblems(problems []string) []string {
	type cause struct{ service, reason string }
	var folded []string
	indexes := make(map[cause]int) // the index in folded
	servers := make(map[cause][]string)
	for _, text := range problems {
		m := serverDown().FindStringSubmatch(text)
		if m == nil {
			folded = append(folded, text)
			continue
		}
		service, server, address := m[1], m[2], m[3]
		reason := " " + m[4] // with this space, an address at the start of the reason is replaced too
		reason = strings.ReplaceAll(reason, " "+address+" ", " the server ")
		key := cause{service: service, reason: reason}
		servers[key] = append(servers[key], server)
		if len(servers[key]) == 1 {
			indexes[key] = len(folded)
			folded = append(folded, text)
			continue
		}
		list := safetext.List(servers[key])
		folded[indexes[key]] = fmt.Sprintf("%s: real servers %s are down:%s", service, list, reason)
	}
	if more := len(folded) - problemsShown; more > 1 {
		shown := slices.Clip(folded[:problemsShown])
		return append(shown, fmt.Sprintf("%d more; haldir status --all lists them", more))
	}
	return folded
}
