package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// cell is one field of a table.
type cell struct {
	text  string
	paint func(string) string // may be nil
}

// columns writes rows with aligned columns. The last column is not padded.
func columns(b *strings.Builder, rows [][]cell) {
	widths := make(map[int]int)
	for _, row := range rows {
		for i, c := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(c.text))
		}
	}
	for _, row := range rows {
		for i, c := range row {
			text := c.text
			if c.paint != nil {
				text = c.paint(text)
			}
			b.WriteString(text)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(c.text)+2))
			}
		}
		b.WriteByte('\n')
	}
}

// Overview shows one line for each virtual router, tracker, service and other director.
func Overview(s api.Status, p Paint) string {
	var b strings.Builder
	renderVerdict(&b, s, p)
	if m := s.Maintenance; m != nil {
		fmt.Fprintf(&b, "%s of %s %s\n\n", p.middle("MAINTENANCE"), s.Node, describeMaintenance(*m, s.At))
	}
	heading := func(names ...string) []cell {
		return slicesx.Map(names, func(name string) cell { return cell{name, p.faint} })
	}
	routers := [][]cell{heading("ROUTER", "STATE", "FOR", "PRIORITY", "ADDRESSES")}
	units := [][]cell{heading("UNIT", "ROUTER", "STATE")}
	trackers := [][]cell{heading("TRACKER", "ROUTER", "STATE", "FOR", "RESULT")}
	for _, r := range s.Routers {
		routers = append(routers, routerRow(r, s.At, p))
		if four, _, six := strings.Cut(r.Name, "/"); six && slices.ContainsFunc(s.Routers, func(o api.RouterStatus) bool { return o.Name == four }) {
			continue // both families have the same trackers and units
		}
		for _, u := range r.Units {
			units = append(units, []cell{{u.Name, p.head}, {r.Name, nil}, {cmp.Or(u.State, "unknown"), paintUnit(u, r, p)}})
		}
		for _, t := range r.Trackers {
			colour := func(text string) string { return paintTracker(t, text, p) }
			trackers = append(trackers, []cell{{t.Name, p.head}, {r.Name, nil}, {t.State, colour}, {elapsed(t.Since, s.At), nil}, {trackerProblem(t), nil}})
		}
	}
	services := [][]cell{heading("SERVICE", "LISTENS AT", "REAL SERVERS", "CONNECTIONS")}
	for _, service := range s.Services {
		services = append(services, serviceRow(service, p))
	}
	directors := [][]cell{heading("DIRECTOR", "HEARD", "HALDIR", "CONFIGURATION")}
	if slices.ContainsFunc(s.Directors, func(d api.DirectorStatus) bool { return d.Sharing != nil }) {
		directors[0] = append(directors[0], cell{"PAIR KEY", p.faint})
	}
	for _, d := range s.Directors {
		directors = append(directors, directorRow(d, p))
	}
	between := ""
	for _, table := range [][][]cell{routers, units, trackers, services, directors} {
		if len(table) > 1 {
			b.WriteString(between)
			columns(&b, table)
			between = "\n"
		}
	}
	if d := s.Drill; d != nil {
		fmt.Fprintf(&b, "%s%s\n", between, describeDrills(*d, s.At))
	}
	fmt.Fprintf(&b, "%s%s\n", between, p.faint(s.Node+" runs haldir "+s.Release+"; for details: haldir status NAME, or --all"))
	return b.String()
}

func routerRow(r api.RouterStatus, now time.Time, p Paint) []cell {
	colour := p.bad
	switch {
	case r.State == "master":
		colour = p.good
	case r.State == "backup", r.Reason == string(vrrp.ReasonNotLeader):
		colour = nil
	}
	priority := fmt.Sprint(r.Priority)
	if r.BasePriority != r.Priority {
		priority += phrase.IfSet(" of %d", r.BasePriority)
	}
	addresses := ""
	if len(r.Addresses) > 0 {
		first, _, _ := strings.Cut(r.Addresses[0].Address, "/")
		addresses = first + phrase.IfSet(" and %d more", len(r.Addresses)-1)
	}
	return []cell{{r.Name, p.head}, {strings.ToUpper(r.State), colour}, {Age(r.Since, now), nil}, {priority, nil}, {addresses, nil}}
}

func serviceRow(s api.ServiceStatus, p Paint) []cell {
	up, active, unused := 0, uint32(0), make(map[string]int)
	for _, r := range s.Real {
		switch order := r.TakenOut(); {
		case order != "":
			unused[order]++
		case r.Health != "up" && r.Health != "unchecked":
		case r.Traffic.Fails() || s.Traffic.Fails() || s.Pool.State == "unreached":
			unused["failing"]++
		default:
			up++
		}
		active += r.Active
	}
	colour := p.good
	switch {
	case up == 0:
		colour = p.bad
	case up < len(s.Real):
		colour = p.middle
	}
	servers := fmt.Sprintf("%d of %d up", up, len(s.Real))
	if len(unused)+len(s.Leaving) > 0 {
		servers = phrase.Join(fmt.Sprintf("%d of %d in use", up, len(s.Real)), phrase.IfSet("%d failing", unused["failing"]),
			phrase.IfSet("%d drained", unused[api.OverrideDrain]), phrase.IfSet("%d disabled", unused[api.OverrideDisable]), phrase.IfSet("%d leaving", len(s.Leaving)))
	}
	connections := fmt.Sprintf("%d active", active)
	if s.Loaded != nil && !*s.Loaded {
		connections = "not loaded here"
	}
	return []cell{{s.Name, p.head}, {s.Listen + " " + s.Protocol, nil}, {servers, colour}, {connections, nil}}
}

func directorRow(d api.DirectorStatus, p Paint) []cell {
	heard, colour := Short(d.Age.Duration())+" ago", p.good
	if d.Silent {
		colour = p.bad
	}
	config := cell{"same", nil}
	if !d.SameConfig {
		config = cell{"different", p.bad}
	}
	row := []cell{{d.Node, p.head}, {heard, colour}, {d.Release, nil}, config}
	switch {
	case d.Sharing == nil:
	case d.Sharing.Problem == "":
		row = append(row, cell{"in use", nil})
	default:
		row = append(row, cell{"not in use", p.middle})
	}
	return row
}

// describeMaintenance returns the age, the author and the reason of a maintenance, and when it ends by itself.
func describeMaintenance(m api.Maintenance, now time.Time) string {
	return fmt.Sprintf("for %s, by %s%s%s", Age(m.Since, now), m.By, phrase.InParentheses(m.Reason), phrase.IfSet(", ends in %s", elapsed(now, m.Until)))
}

// describeDrills describes the running drill. If none is running, it describes the latest drill and states when a drill
// last passed.
func describeDrills(d api.DrillStatus, now time.Time) string {
	if u := d.Underway; u != nil {
		return fmt.Sprintf("drill %s by %s, ends in %s", u.Fault, u.By, Short(u.Until.Sub(now)))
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
