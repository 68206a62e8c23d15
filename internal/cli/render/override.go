package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Server returns the overrides of a server and its state in the kernel.
func Server(server api.Server) string {
	parts := slicesx.Map(server.Overrides, api.Override.String)
	overrides := cmp.Or(phrase.Join(parts...), "as configured")
	text := fmt.Sprintf("%s %s: %s", server.Service, server.Label(), overrides)
	if !server.Changed {
		text += ", unchanged"
	}
	switch {
	case !server.Master:
		text += "; this node does not hold the VIP"
	case server.Loaded == 0:
		text += "; not in the kernel"
	default:
		text += fmt.Sprintf("; in the kernel with weight %d, %d active and %d inactive connections",
			server.Weight, server.Active, server.Inactive)
		text += persistentClients("; it keeps %s", server)
	}
	return text + Others(server.Others)
}

// persistentClients formats the number of clients that stay on a server at weight 0. It is empty if there are none.
func persistentClients(format string, server api.Server) string {
	if server.Persistent == 0 {
		return ""
	}
	return fmt.Sprintf(format, phrase.Count(int(server.Persistent), "persistent client"))
}

// Others lists the other nodes to which the order also applies.
func Others(all []api.Partnership) (text string) {
	for _, o := range all {
		text += aboutOther(o, "also on", "will follow when it can be reached")
	}
	return text
}

// OnlyHere returns the warning that a command changes only this node, or an empty string if there is no other node. The
// parameter intended is true if the operator asked for that.
func OnlyHere(s api.Status, intended bool) string {
	otherNodes := slicesx.Filter(s.Pair.Nodes, func(n string) bool { return n != s.Node })
	others := strings.Join(otherNodes, " and ")
	mayHaveUnknownNodes := others == "" && len(s.Anycast) > 0
	if mayHaveUnknownNodes && !intended {
		return fmt.Sprintf("warning: this applies only to %s%s\n",
			s.Node, phrase.Remedy("repeat the command on each node that offers the VIP"))
	}
	if others == "" {
		return ""
	}
	text := fmt.Sprintf("warning: this applies only to %s, not to %s, which may take over", s.Node, others)
	if !intended {
		text += phrase.Remedy("repeat the command there; with a pair key (see haldir pair key), " +
			"one command applies to both")
	}
	return text + "\n"
}

// Missed lists the other nodes that a command has not reached, with the reasons. It is empty if there are none.
func Missed(all []api.Partnership) string {
	missed := slicesx.Filter(all, func(o api.Partnership) bool { return o.Problem != "" })
	reasons := slicesx.Map(missed, func(o api.Partnership) string {
		return o.Node + ": " + o.Problem
	})
	return strings.Join(reasons, "; ")
}

// aboutOther returns a clause about another node. It uses the text in done if the change reached that node, and
// otherwise the text in missed.
func aboutOther(o api.Partnership, done, missed string) string {
	if o.Problem == "" {
		return fmt.Sprintf("; %s %s", done, o.Node)
	}
	return fmt.Sprintf("; %s %s: %s", o.Node, missed, o.Problem)
}

// Drained describes the result of a drain.
func Drained(server api.Server) string {
	d := server.Draining()
	how := "gets no new clients; this node does not hold the VIP, so there are none to wait for"
	took := phrase.Duration(d.Ended.Sub(d.At), phrase.TwoUnits)
	switch {
	case d.Uncounted:
		how = fmt.Sprintf("removed after %s; unknown how many connections were cut", took)
	case d.Left > 0:
		how = fmt.Sprintf("removed after %s; %s cut", took, phrase.Count(int(d.Left), "connection"))
	case !d.Ended.IsZero():
		how = fmt.Sprintf("removed after %s; no connection was cut", took)
	}
	if !d.Ended.IsZero() {
		how += persistentClients("; %s had to move", server)
	}
	return fmt.Sprintf("%s %s: %s%s", server.Service, server.Label(), how, Others(server.Others))
}

// Returned describes a server for whose return a command has waited.
func Returned(server api.Server) string {
	if len(server.Members) == 0 || len(server.Members[0].TakenOut) > 0 {
		return Server(server)
	}
	m := server.Members[0]
	check := "has passed its checks"
	if m.Health == api.HealthUnchecked {
		check = "has no check to wait for"
	}
	clients := m.Node + " sends it clients"
	switch {
	case !m.Master:
		clients = "this node does not hold the VIP"
	case m.Idle:
		clients = "it gets no new clients, because its weight is 0 on " + m.Node
	}
	missed := slicesx.Filter(server.Others, func(o api.Partnership) bool { return o.Problem != "" })
	return fmt.Sprintf("%s %s: %s; %s%s", server.Service, server.Label(), check, clients, Others(missed))
}

// LostQuorum returns a warning for each server that an order has taken out although its service needed it.
func LostQuorum(servers []api.Server) (text string) {
	for _, s := range servers {
		if s.WasNeeded {
			text += fmt.Sprintf("warning: without %s, %s has too few working real servers\n", s.Label(), s.Service)
		}
	}
	return text
}

// NeededBy returns the reason why a machine was not taken out.
func NeededBy(machine string, services []string) string {
	return fmt.Sprintf("without %s, %s would have too few working real servers; nothing was changed%s",
		machine, phrase.List(services, maxListed),
		phrase.Remedy("first add a server, or fix or undrain one that haldir status lists; --force accepts the outage"))
}

// DrainProgress returns the progress line of a drain. The parameter peak is the largest number of connections so far.
func DrainProgress(server api.Server, d api.Override, peak uint32) string {
	const width = 20
	open := server.Active + server.Inactive
	done := width
	if peak > 0 {
		closed := uint64(peak - open)
		done = int(width * closed / uint64(peak))
	}
	bar := strings.Repeat("=", done) + strings.Repeat(" ", width-done)

	left := "no deadline"
	if remaining := elapsed(server.At, d.Until); remaining != "" {
		left = remaining + " left"
	}
	return fmt.Sprintf("draining %s %s [%s] %d active, %d inactive%s, %s",
		server.Service, server.Label(), bar, server.Active, server.Inactive, persistentClients(", %s", server), left)
}

// renderOverride returns an override with its author, age and reason.
func renderOverride(o api.Override, now time.Time) string {
	text := fmt.Sprintf("%s by %s %s ago", o, o.By, Age(o.At, now))
	draining := o.What == api.OverrideDrain && o.Ended.IsZero()
	if draining {
		text += phrase.IfSet(", at most %s longer", elapsed(now, o.Until))
	}
	if o.Uncounted {
		text += ", unknown how many connections were cut"
	} else if o.Left > 0 {
		text += fmt.Sprintf(", %s cut", phrase.Count(int(o.Left), "connection"))
	}
	return text + phrase.InParentheses(o.Reason)
}

func renderLeaving(b *strings.Builder, leaving []api.LeavingStatus, now time.Time, p Paint) {
	for _, l := range leaving {
		state := p.warning(fmt.Sprintf("%-9s", "leaving"))
		left := phrase.Duration(l.Until.Sub(now), phrase.TwoUnits)
		note := p.faintf("for %s, cut in %s", Age(l.Since, now), left)
		fmt.Fprintf(b, "  %-21s %s active %-6d inactive %-6d %s\n", l.Address, state, l.Active, l.Inactive, note)
	}
}
