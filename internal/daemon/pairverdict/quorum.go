package pairverdict

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// poolCause returns the cause for a service that has too few real servers. It blames the first node in f.Nodes that's
// one of the named masters and has this problem.
func (f facts) poolCause(service string, masters []string) Cause {
	n, _ := slicesx.Find(f.Nodes, func(n eligibility.Node) bool {
		return slices.Contains(masters, n.Name) && slices.Contains(n.Unserved, service)
	})
	return Cause{Name: api.CauseRealServers, Node: n.Name}
}

// quorumLine returns the verdict's line about services that have too few real servers. A service counts as "not served"
// even if it's in panic or using its sorry server, so the line also says where its clients are going.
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
		return fmt.Sprintf("; clients of %s go to %s", phrase.Few(of), goTo)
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
		// The master may be in panic, which a backup can't see, or the servers may only fail at the VIP.
		finding = "are known to work"
	}
	return fmt.Sprintf("Not served: too few real servers of %s %s%s%s.",
		phrase.Few(services), finding, clients(inPanic, "the failed servers"), clients(withSorry, sorry))
}
