package pairverdict

import (
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// withConntrack adds a full conntrack table to a line and its remedy, because its lost packets can cause any state.
func (f facts) withConntrack(state api.PairState, line, remedy string) (string, string) {
	nodes := list(f.fullConntrack())
	if nodes == "" {
		return line, remedy
	}
	line += " The conntrack table is full on " + nodes + ", so new connections and adverts are dropped."
	raise := "raise nf_conntrack_max on " + nodes + "; haldir status there prints the command"
	if state == api.PairNotServed { // an outage may have a cause of its own
		raise += phrase.IfSet("; if that is not enough: %s", remedy)
	}
	return line, raise
}

// conntrackOr returns the cause that goes with the remedy of withConntrack.
func (f facts) conntrackOr(state api.PairState, cause Cause) Cause {
	nodes := f.fullConntrack()
	if len(nodes) == 0 || state == api.PairOK || state == api.PairNotServed {
		return cause
	}
	return Cause{Name: api.CauseHost, Node: nodes[0]}
}

// fullConntrack lists the nodes whose conntrack table is full.
func (f facts) fullConntrack() (names []string) {
	for _, n := range f.Nodes {
		if n.ConntrackFull && !f.Silent(n) {
			names = append(names, n.Name)
		}
	}
	return names
}
