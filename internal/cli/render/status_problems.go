package render

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// problemsShown is how many problems a terminal gets. More would push the verdict off the screen.
const problemsShown = 8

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
