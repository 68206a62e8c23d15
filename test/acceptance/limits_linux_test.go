package acceptance

import (
	"slices"
	"strings"
)

// limit is something that the manual does not promise, and that some cells would fail without.
type limit struct {
	columns  string // names, separated by spaces
	fits     func(recipe) bool
	footnote string
}

const handovers = "failover maintenance restart drill failover-dies master-closed"

var limits = []limit{
	{
		columns:  handovers,
		fits:     func(r recipe) bool { return r.lingers() && !r.syncs() },
		footnote: "Connections that outlast the linger break, so these last only 10 s.",
	},
	{
		columns:  handovers + " crash cable server-dies server-hangs proxy-loop peak",
		fits:     func(r recipe) bool { return !r.lingers() },
		footnote: "Without linger, each move resets the open connections.",
	},
	{
		columns:  "crash cable stall",
		fits:     func(r recipe) bool { return r.slowed },
		footnote: "The guest plays an interval of 1 s, not 100 ms.",
	},
	{
		columns:  "server-hangs",
		fits:     func(r recipe) bool { return !r.findsHangs() },
		footnote: "A check of the port misses a hang until the backlog is full, so the table fills it.",
	},
	{
		columns:  "peak",
		fits:     func(r recipe) bool { return r.movesInAPeak() && !r.swingsInAPeak() },
		footnote: "A peak moves the address up to three times, which resets connections.",
	},
	{
		columns:  "master-closed",
		fits:     recipe.onlyScript,
		footnote: "The address stays with the closed port, and no client connects.",
	},
	{
		columns:  "server-dies proxy-loop failover-dies master-closed backup-closed",
		fits:     recipe.onlyScript,
		footnote: "With only a script, haldir misses a closed port, and its verdict counts on a backup without a proxy.",
	},
	{
		columns:  "drain server-stops peak",
		fits:     recipe.hasUDP,
		footnote: "A UDP flow moves at the deadline of a drain, or when its server fails. That can cost one datagram.",
	},
	{
		columns:  handovers + " crash cable",
		fits:     recipe.snat,
		footnote: "A connection can stall for the linger of its second move, so these last only 10 s.",
	},
	{
		columns:  "peak",
		fits:     recipe.swingsInAPeak,
		footnote: "Without preempt_delay, the address can move back and forth throughout, and then counts as flapping.",
	},
	{
		columns:  "server-hangs",
		fits:     recipe.drainsFailed,
		footnote: "The connections of a frozen server hang while it drains.",
	},
	{
		columns:  "server-dies failover-dies",
		fits:     recipe.drainsFailed,
		footnote: "wlc still counts a crashed server's connections, so the other one gets more before it returns.",
	},
	{
		columns:  "drain server-stops",
		fits:     recipe.balances,
		footnote: "Connections that outlast a drain break, so these last only 10 s.",
	},
	{
		columns:  "crash cable stall server-dies server-hangs proxy-loop failover-dies peak",
		fits:     func(r recipe) bool { return r.dualStack && r.proxies() },
		footnote: "An IPv6 socket still sends when its address has left, so the last 2 s of a download prove nothing.",
	},
}

func (l limit) affects(p place) bool {
	return slices.Contains(strings.Fields(l.columns), p.column.name) && l.fits(p.recipe)
}

// letterOf names the limit with this index.
func letterOf(i int) string { return string(rune('a' + i)) }

// passingMark returns what a cell shows that breaks no rule.
func passingMark(p place) string {
	letters := ""
	for i, l := range limits {
		if l.affects(p) {
			letters += letterOf(i)
		}
	}
	if letters == "" {
		return "ok"
	}
	return "limit:" + letters
}
