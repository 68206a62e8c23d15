package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// maxListed is how many virtual routers, services, or real servers of a service are shown one by one. If there are
// more, similar ones are folded into one line.
const maxListed = 8

// Overview shows the verdict, the role of each node for each address, and the real servers of each service.
func Overview(s api.Status, p Paint) string {
	showNames := hasSeveralBlocks(s)
	// Evidence that clients are served needs no attention, so it moves to the end. A text about missing evidence stays
	// below the verdict.
	evidence := ""
	if strings.HasPrefix(s.Pair.Evidence, "Evidence: ") {
		evidence = p.faint(s.Pair.Evidence) + "\n"
		s.Pair.Evidence = ""
	}
	return sections(
		verdictText(s, p)+lastFailure(s),
		nodeTable(s, showNames, p),
		lingerNotes(s),
		anycastTable(s, p),
		unitAndTrackerTables(s, showNames, p),
		serviceTables(s, p),
		evidence+footer(s, p),
	)
}

// hasSeveralBlocks reports whether there is more than one [[vrrp]] or [[anycast]] block.
func hasSeveralBlocks(s api.Status) bool {
	if len(s.Anycast) > 0 {
		return len(s.Anycast) > 1 || len(s.Routers) > 0
	}
	return slices.ContainsFunc(s.Routers, func(r api.RouterStatus) bool {
		return config.Block(r.Name) != config.Block(s.Routers[0].Name)
	})
}

// routerEntry is a virtual router in the table of nodes.
type routerEntry struct {
	api.RouterStatus
	rows       [][]string
	duplicates int // further routers that look the same
}

// routerEntries returns an entry for each virtual router. If there are many, those that look the same share one.
func routerEntries(s api.Status, p Paint) []*routerEntry {
	const ageColumn = 3 // the only column in which routers that look the same may differ
	var entries []*routerEntry
	byAppearance := make(map[string]*routerEntry)
	for _, r := range s.Routers {
		e := &routerEntry{RouterStatus: r}
		appearance := "" // all cells except for the ages
		for _, n := range nodesOf(r, s) {
			row := nodeRow(n, s, p)
			e.rows = append(e.rows, row)
			appearance = fmt.Sprint(appearance, row[:ageColumn], row[ageColumn+1:])
		}
		first := byAppearance[appearance]
		if first != nil && len(s.Routers) > maxListed {
			first.duplicates++
			for i, row := range first.rows {
				if row[ageColumn] != e.rows[i][ageColumn] {
					row[ageColumn] = "-"
				}
			}
			continue
		}
		entries = append(entries, e)
		byAppearance[appearance] = e
	}
	return entries
}

// nodeTable shows each node of each virtual router. If showNames is false, the names of the routers are left out.
func nodeTable(s api.Status, showNames bool, p Paint) string {
	t := newTable("", "ROUTER", "ADDRESS", "NODE", "ROLE", "PRIORITY", "FOR", "NOTE")
	for _, e := range routerEntries(s, p) {
		names := []string{}
		addresses := addressesOf(e.RouterStatus)
		if showNames {
			names = []string{p.head(e.Name), phrase.More(e.duplicates)}
		}
		room := max(2, len(e.rows)) // the number of lines for addresses
		if len(addresses) > room {
			addresses = phrase.Abridge(addresses, room-1)
		}
		nameLines := 1
		if e.duplicates > 0 {
			nameLines = 2 // the second line counts the routers that look the same
		}
		height := max(len(e.rows), len(addresses), nameLines)
		for i := range height {
			cells := []string{elementAt(names, i), elementAt(addresses, i)}
			cells = append(cells, elementAt(e.rows, i)...)
			t.add(cells...)
		}
	}
	return t.text(p)
}

// elementAt returns an element of a list, or the zero value if the list is shorter.
func elementAt[T any](all []T, i int) (element T) {
	if i < len(all) {
		element = all[i]
	}
	return element
}

// addressesOf returns the addresses of a router without prefix lengths. Those that a cloud moves come first.
func addressesOf(r api.RouterStatus) []string {
	all := slicesx.Map(r.Addresses, func(a api.AddressStatus) string {
		address, _, _ := strings.Cut(a.Address, "/")
		return address
	})
	if r.Moved != nil {
		unmoved := slicesx.Filter(all, func(a string) bool {
			return !slices.Contains(r.Moved.Addresses, a)
		})
		all = slices.Concat(r.Moved.Addresses, unmoved)
	}
	return all
}

// nodesOf returns the nodes of a virtual router. A daemon before version 0.4.0 reports only its own role.
func nodesOf(r api.RouterStatus, s api.Status) []api.NodeRole {
	if len(r.Nodes) > 0 {
		return r.Nodes
	}
	here := api.NodeRole{
		Node:       s.Node,
		State:      r.State,
		Priority:   r.Priority,
		Configured: r.BasePriority,
		Hindrance:  r.Ineligible,
	}
	if r.Ineligible == string(vrrp.ReasonNotLeader) {
		here.HindranceKind = string(hindrance.NotLeader)
	}
	if !r.Since.IsZero() {
		here.For = api.Since(r.Since, s.At)
	}
	return []api.NodeRole{here}
}

// nodeRow returns the name, role, priority, age and note of a node.
func nodeRow(n api.NodeRole, s api.Status, p Paint) []string {
	name := n.Node
	role := n.State
	note := n.Hindrance
	priority := "-"
	age := "-"
	if name == s.Node {
		name += " (here)"
	}
	if n.Priority != 0 {
		priority = fmt.Sprint(n.Priority)
		if n.Configured != n.Priority {
			priority += phrase.IfSet(" (normally %d)", n.Configured)
		}
	}
	if n.For > 0 {
		age = phrase.Duration(n.For.Duration(), phrase.OneUnit)
	}

	switch {
	case n.Advert != "":
		role = p.good(role)
		note = "by adverts of " + n.Advert
	case n.State == vrrpstate.Master:
		role = p.good(role)
	case n.HindranceKind == string(hindrance.Stopped) && !n.Maintenance:
		role = p.bad("stopped")
		note = ""
	case n.State == vrrpstate.Unknown && n.Silent > 0:
		role = p.bad(role)
		note = "silent for " + phrase.Duration(n.Silent.Duration(), phrase.OneUnit)
	case n.State == vrrpstate.Unknown:
		role = p.warning(role)
	case n.Maintenance:
		role = p.warning("maintenance")
		note = ""
	case n.HindranceKind == string(hindrance.NotLeader):
		role, note = "replica", ""
	case n.State == vrrpstate.Init && note == "":
		role = p.warning("starting")
	case n.State == vrrpstate.Init:
		role = p.bad("ineligible")
	case n.Wait != nil:
		note = p.warning(n.Wait.Text)
	case n.AwaitsFailback && (note == "" || n.HindranceKind == string(hindrance.TrackerDown)):
		note = phrase.Join(note, p.warning("waits for haldir failback"))
	}
	return []string{name, role, priority, age, note}
}

// unitAndTrackerTables shows the units and trackers of this node. If there are many routers, it only counts the
// trackers that need no attention.
func unitAndTrackerTables(s api.Status, showNames bool, p Paint) string {
	owner := "ROUTER"
	if len(s.Anycast) > 0 {
		owner = "BLOCK"
	}
	units := newTable("", "UNIT", "ROUTER", "NODE", "STATE")
	trackers := newTable("", "TRACKER", owner, "NODE", "STATE", "FOR", "NOTE")

	seen := make(map[string]bool)
	hiddenUp := 0 // the trackers that are only counted
	anycastBlocks := slicesx.Map(s.Anycast, func(a api.AnycastStatus) api.RouterStatus {
		return api.RouterStatus{Name: a.Name, Trackers: a.Trackers}
	})
	for _, r := range slices.Concat(s.Routers, anycastBlocks) {
		block := config.Block(r.Name)
		router := ""
		if seen[block] {
			continue // both families have the same trackers and units
		}
		seen[block] = true
		if showNames {
			router = block
		}
		for _, u := range r.Units {
			units.add(u.Name, router, s.Node, unitState(u, r, p))
		}
		for _, t := range r.Trackers {
			healthy := t.State == api.HealthUp && !t.Warning
			if healthy && len(s.Routers) > maxListed {
				hiddenUp++
				continue
			}
			state := paintTracker(t, trackerState(t), p)
			trackers.add(t.Name, router, s.Node, state, briefAge(t.Since, s.At), trackerProblem(t))
		}
	}
	if hiddenUp > 0 {
		trackers.add(phrase.Count(hiddenUp, "tracker"), "", s.Node, p.good("up"))
	}
	return sections(units.text(p), trackers.text(p))
}

// footer shows the maintenance of this node, the drills, and how recent the reports of the other nodes are.
func footer(s api.Status, p Paint) string {
	var b strings.Builder
	if m := s.Maintenance; m != nil {
		fmt.Fprintf(&b, "%s has been in %s %s.\n", s.Node, p.warning("maintenance"), describeMaintenance(*m, s.At))
	}
	if d := s.Drill; d != nil {
		fmt.Fprintln(&b, describeDrills(*d, s.At))
	}
	for _, d := range s.Directors {
		fmt.Fprintln(&b, p.faint(describeNode(d, s.Release)))
	}
	fmt.Fprintln(&b, p.faintf("%s runs haldir %s. Details: haldir status --all", s.Node, s.Release))
	return b.String()
}

// describeNode returns when another node was heard, and how it compares with this one.
func describeNode(d api.DirectorStatus, release string) string {
	age := phrase.Duration(d.Age.Duration(), phrase.OneUnit)
	if d.Silent {
		return fmt.Sprintf("%s was last heard %s ago.", d.Node, age)
	}
	config := "same configuration"
	version := ""
	key := ""
	if !d.SameConfig {
		config = "different configuration"
	}
	if d.Release != release {
		version = "haldir " + d.Release
	}
	switch {
	case d.Sharing == nil, d.Sharing.Problem == api.PartnerSilent: // its key is unknown
	case d.Sharing.Problem == "":
		key = "pair key in use"
	default:
		key = "pair key not in use"
	}
	return fmt.Sprintf("%s was heard %s ago: %s.", d.Node, age, phrase.Join(config, version, key))
}

// describeMaintenance returns the age, the author and the reason of a maintenance, and when it ends by itself.
func describeMaintenance(m api.Maintenance, now time.Time) string {
	ends := phrase.IfSet(", ends in %s", elapsed(now, m.Until))
	return fmt.Sprintf("for %s, by %s%s%s", Age(m.Since, now), m.By, phrase.InParentheses(m.Reason), ends)
}

// describeDrills describes the running drill. If none is running, it describes the latest drill and states when a drill
// last passed.
func describeDrills(d api.DrillStatus, now time.Time) string {
	if u := d.Underway; u != nil {
		left := phrase.Duration(u.Until.Sub(now), phrase.TwoUnits)
		return fmt.Sprintf("drill %s by %s, ends in %s", u.Fault, u.By, left)
	}
	text := fmt.Sprintf("last drill: %s %s ago, %s", d.Last.Fault, Age(d.Last.At, now), d.Last.Result)
	switch {
	case d.Passed.IsZero():
		text += "; none has passed"
	case !d.Passed.Equal(d.Last.At):
		text += fmt.Sprintf("; the last that passed was %s ago", Age(d.Passed, now))
	}
	return text
}
