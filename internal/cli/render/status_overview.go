package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxListed is how many virtual routers, services, or real servers of a service are shown one by one. If there are
// more, similar ones are folded into one line.
const maxListed = 8

// Overview shows the verdict, the role of each node for each VIP, and the real servers of each service.
func Overview(s api.Status, p Paint) string {
	showNames := hasSeveralBlocks(s)
	// Evidence that clients are served needs no attention, so it moves to the end. A text about missing evidence stays
	// below the verdict.
	evidence := ""
	if s.Pair.Proven {
		evidence = p.faint(s.Pair.Evidence) + "\n"
		s.Pair.Evidence = ""
	}
	return sections(
		verdictText(s, p)+lastFailure(s),
		nodeTables(s, p),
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
	nodes := condition.OfRouters(s)
	for i, r := range s.Routers {
		e := &routerEntry{RouterStatus: r}
		appearance := "" // all cells except for the ages
		for _, n := range nodes[i] {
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

// nodeColumns are the headings for the cells of nodeRow.
var nodeColumns = []string{"NODE", "ROLE", "PRIORITY", "FOR", "NOTE"}

// nodeTables shows each node of each virtual router. A column of several VIPs next to a column of nodes would read as
// one VIP per node, so in that case each router gets its own table, with the VIPs above it.
func nodeTables(s api.Status, p Paint) string {
	entries := routerEntries(s, p)
	hasSeveralVIPs := func(e *routerEntry) bool { return len(addressesOf(e.RouterStatus)) > 1 }
	if !slices.ContainsFunc(entries, hasSeveralVIPs) {
		showNames := len(s.Routers)+len(s.Anycast) > 1
		return compactNodeTable(entries, showNames, p)
	}
	return sections(slicesx.Map(entries, func(e *routerEntry) string { return routerTable(e, p) })...)
}

// routerTable shows one virtual router: a heading with its VIPs, then its nodes.
func routerTable(e *routerEntry, p Paint) string {
	const mostVIPs = 4
	heading := p.head(e.Name)
	switch vips := addressesOf(e.RouterStatus); {
	case len(vips) == 1:
		heading += "  VIP " + vips[0]
	case len(vips) > 1:
		heading += "  VIPs " + phrase.List(vips, mostVIPs)
	}
	if e.duplicates > 0 {
		heading += " (and " + phrase.Count(e.duplicates, "more router") + " like it)"
	}
	t := newTable("  ", nodeColumns...)
	t.rows = e.rows
	return heading + "\n" + t.text(p)
}

// compactNodeTable shows virtual routers with at most one VIP each. It leaves out their names unless showNames is set.
func compactNodeTable(entries []*routerEntry, showNames bool, p Paint) string {
	t := newTable("", append([]string{"ROUTER", "VIP"}, nodeColumns...)...)
	for _, e := range entries {
		var names []string
		if showNames {
			names = []string{p.head(e.Name)}
		}
		if e.duplicates > 0 {
			names = append(names, phrase.More(e.duplicates))
		}
		vips := addressesOf(e.RouterStatus)
		for i := range max(len(e.rows), len(names)) {
			cells := []string{elementAt(names, i), elementAt(vips, i)}
			t.add(append(cells, elementAt(e.rows, i)...)...)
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

// addressesOf returns the VIPs of a router without prefix lengths. Those that a cloud moves come first.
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

// nodeRow returns the name, role, priority, age and note of a node.
func nodeRow(n condition.Node, s api.Status, p Paint) []string {
	name := n.Node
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

	note := n.Why
	switch {
	case n.Advert != "":
		note = phrase.Join(note, "by adverts of "+n.Advert)
	case n.Level == condition.Failed || n.Maintenance: // it wouldn't take over anyway
	case n.Wait != nil:
		note = phrase.Join(note, n.Wait.Text)
	case n.AwaitsFailback:
		note = phrase.Join(note, "waits for haldir failback")
	}
	return []string{name, p.condition(n.Condition, n.Label()), priority, age, note}
}

// unitAndTrackerTables shows the units and trackers of this node. If there are many routers, it only counts the
// trackers that need no attention.
func unitAndTrackerTables(s api.Status, showNames bool, p Paint) string {
	owner := "ROUTER"
	if len(s.Anycast) > 0 {
		owner = "BLOCK"
	}
	units := newTable("", "UNIT (this node)", "ROUTER", "NODE", "STATE")
	trackers := newTable("", "TRACKER (this node)", owner, "NODE", "STATE", "FOR", "NOTE")

	seen := make(map[string]bool)
	hiddenUp := 0 // the trackers that are only counted
	groupOf := make(map[string]string)
	for _, g := range s.Groups {
		for _, member := range g.Members {
			groupOf[config.Block(member)] = g.Name
		}
	}
	counted := make(map[string]bool) // the sync groups whose trackers are in hiddenUp; all members have the same ones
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
		group, inGroup := groupOf[block]
		repeated := inGroup && counted[group]
		counted[group] = counted[group] || len(r.Trackers) > 0
		for _, t := range r.Trackers {
			if t.CausedBy != "" {
				continue
			}
			healthy := t.State == api.HealthUp && !t.Warning
			if healthy && len(s.Routers) > maxListed {
				if !repeated {
					hiddenUp++
				}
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
	case d.Sharing == nil, d.Sharing.Problem == api.PartnerSilent, d.Sharing.Problem == api.PartnerNotAsked:
		// its key is unknown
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
