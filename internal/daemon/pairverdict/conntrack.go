package pairverdict

import (
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// withConntrack returns a verdict's line and remedy, adjusted if any node's conntrack table is full. The packets that a
// full table drops can cause any state, so the line mentions the table, and the remedy is to enlarge it. The original
// remedy is only kept for an outage, as a second step.
func (f facts) withConntrack(state api.PairState, line string, remedy advice) (string, advice) {
	nodes := phrase.Few(f.fullConntrack())
	if nodes == "" {
		return line, remedy
	}
	line += " The conntrack table is full on " + nodes + ", so new connections and adverts are dropped."
	raise := "raise nf_conntrack_max on " + nodes + "; haldir status there prints the command"
	if state == api.PairNotServed { // an outage may have a cause of its own
		remedy.text = raise + phrase.IfSet("; if that is not enough: %s", remedy.text)
		return line, remedy
	}
	return line, advice{text: raise}
}

// conntrackOr blames the first node whose conntrack table is full, to match the remedy from withConntrack. It returns
// cause unchanged if no table is full, if the state is OK, or during an outage, which may have a cause of its own.
func (f facts) conntrackOr(state api.PairState, cause Cause) Cause {
	nodes := f.fullConntrack()
	if len(nodes) == 0 || state == api.PairOK || state == api.PairNotServed {
		return cause
	}
	return Cause{Name: api.CauseHost, Node: nodes[0]}
}

// fullConntrack returns the names of the nodes whose conntrack table is full. It ignores a silent node's old report,
// which would hide the fact that the node is gone.
func (f facts) fullConntrack() (names []string) {
	for _, n := range f.Nodes {
		if n.ConntrackFull && !f.Silent(n) {
			names = append(names, n.Name)
		}
	}
	return names
}
