package pairverdict

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// poolCause returns the cause for a service of which one of the masters reaches too few real servers.
func (f facts) poolCause(service string, masters []string) Cause {
	n, _ := slicesx.Find(f.Nodes, func(n eligibility.Node) bool {
		return slices.Contains(masters, n.Name) && slices.Contains(n.Unserved, service)
	})
	return Cause{Name: api.CauseRealServers, Node: n.Name}
}

// quorumLine returns the line about services with too few real servers, with where their clients go in the meantime.
func (f facts) quorumLine(services []string) string {
	var inPanic, withSorry, sorryServers []string
	for _, name := range services {
		switch fallback, inUse := f.Fallbacks[name]; {
		case fallback.Sorry != "":
			withSorry = append(withSorry, name)
			sorryServers = append(sorryServers, fallback.Sorry)
		case inUse:
			inPanic = append(inPanic, name)
		}
	}
	clients := func(of []string, goTo string) string {
		switch len(of) {
		case 0:
			return ""
		case len(services):
			return "; clients go to " + goTo
		}
		return fmt.Sprintf("; clients of %s go to %s", list(of), goTo)
	}
	sorry := "their sorry servers"
	if len(slices.Compact(sorryServers)) == 1 {
		sorry = "the sorry server " + sorryServers[0]
	}

	finding := "answer clients"
	hasPanic := func(name string) bool { return slices.Contains(f.WithPanic, name) }
	switch {
	case len(inPanic) == len(services):
		finding = "pass their checks"
	case slices.ContainsFunc(services, hasPanic):
		// The master may be in a panic, which a backup cannot see. Or the servers fail only at the virtual address.
		finding = "are known to work"
	}
	return fmt.Sprintf("Not served: too few real servers of %s %s%s%s.",
		list(services), finding, clients(inPanic, "the failed servers"), clients(withSorry, sorry))
}
