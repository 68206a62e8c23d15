package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Status shows every detail of a status.
func Status(s api.Status, p Paint) string {
	var b strings.Builder
	if text := verdictText(s, p) + lastFailure(s); text != "" {
		b.WriteString(text + "\n")
	}
	read := s.At.Format(time.RFC3339)
	loaded := s.Config.Loaded.Format(time.RFC3339)
	versions := p.faintf("haldir %s, %s, configuration %.8s of %s", s.Release, read, s.Config.Digest, loaded)
	fmt.Fprintf(&b, "%s  %s\n", p.head(s.Node), versions)
	if m := s.Maintenance; m != nil {
		effect := "will not become master"
		if s.OnlyAnycast() {
			effect = "offers no address"
		}
		fmt.Fprintf(&b, "%s %s: this node %s\n", p.warning("MAINTENANCE"), describeMaintenance(*m, s.At), effect)
	}

	nodes := condition.OfRouters(s)
	for i, r := range s.Routers {
		renderRouter(&b, r, conditionOf(nodes[i], s.Node, r.State), s.At, p)
	}
	b.WriteString(phrase.IfSet("\n%s", lingerNotes(s)))
	for i, c := range condition.OfAnycast(s) {
		renderAnycast(&b, s.Anycast[i], c, s.At, p)
	}
	for _, i := range s.Interfaces {
		renderInterface(&b, i, p)
	}
	for _, g := range s.Groups {
		members := strings.Join(g.Members, ", ")
		fmt.Fprintf(&b, "\n%s %s\n", p.head(g.Name), p.faint("sync group of "+members))
		renderNotified(&b, g.Notified, s.At, p)
	}

	for _, service := range s.Services {
		renderService(&b, service, s.At, p)
	}
	for _, d := range s.Directors {
		renderDirector(&b, d, s.Routers, nodes, p)
	}
	if t := s.ConnectionTable; t != nil {
		fmt.Fprintf(&b, "\n%s entries: %d, buckets: %d\n", p.head("connection table"), t.Entries, t.Buckets)
	}
	renderSync(&b, s.Sync, p)
	renderDrift(&b, s.Drift, p)
	for _, removed := range s.Removed {
		fmt.Fprintf(&b, "\nservice %s %s\n", removed.Service, p.warning("is no longer configured"))
		renderLeaving(&b, removed.Leaving, s.At, p)
	}
	for _, key := range s.Foreign {
		fmt.Fprintf(&b, "\nservice %s %s\n", key, p.faint("does not belong to haldir and is left unchanged"))
	}

	b.WriteByte('\n')
	for _, process := range s.Processes {
		renderProcess(&b, process, s.At, p)
	}
	return b.String()
}

// Verdict shows only the verdict on the pair and the problems, without colors.
func Verdict(s api.Status, width int) string { return verdictText(s, Paint{Width: width}) }

// verdictText shows the verdict on the pair, then the problems.
func verdictText(s api.Status, p Paint) string {
	b := new(strings.Builder)
	state := s.Pair.State
	warns := condition.Warns(s)
	for i, line := range condition.Verdict(s) {
		switch {
		case warns, state == api.PairUnknown, state == api.PairWithdrawn:
			line = p.warning(line)
		case s.Pair.Well():
			line = p.good(line)
		case i == 0 && !s.Pair.Critical():
			line = p.warning(line)
		case i == 0:
			line = p.bad(line)
		}
		if i == 0 && p.Width > 0 {
			line += remedyLine(s.Pair.Remedy, 2, p.Width)
		} else if i == 0 {
			line += phrase.IfSet(" Remedy: %s", s.Pair.Remedy)
		}
		fmt.Fprintln(b, line)
	}

	if since := s.Pair.Since; state != api.PairOK && !since.IsZero() {
		age := phrase.Duration(s.At.Sub(since), phrase.InWords)
		fmt.Fprintf(b, "Since %s, %s ago.\n", since.Format(time.DateTime), age)
	}
	if s.Pair.Evidence != "" {
		fmt.Fprintln(b, p.faint(s.Pair.Evidence))
	}
	for _, line := range s.Problems {
		if !slices.Contains(s.Pair.Lines, line) {
			fmt.Fprintf(b, "%s %s\n", p.bad("Problem:"), line)
		}
	}
	PrintLines(b, p.warning("Unknown:")+" ", s.Unknown...)
	return b.String()
}

// lastFailure returns the line about the last failure, or an empty string if there was none.
func lastFailure(s api.Status) string {
	f := condition.PastFailure(s)
	if f == nil {
		return ""
	}
	age := phrase.Duration(s.At.Sub(f.At), phrase.InWords)
	return fmt.Sprintf("Last failure: %s, %s ago: %s.\n", f.At.Format(time.TimeOnly), age, f.Text)
}

func renderRouter(b *strings.Builder, r api.RouterStatus, c condition.Condition, now time.Time, p Paint) {
	state := headline(c, p)
	settings := p.faintf("%s vrid %d, %s, advert every %s", r.Interface, r.VRID, priorityOf(r), r.Interval.Duration())
	fmt.Fprintf(b, "\n%s %s for %s%s  %s\n",
		p.head(r.Name), state, Age(r.Since, now), phrase.InParentheses(r.Reason), settings)

	if r.Ceded {
		fmt.Fprintf(b, "  %s\n", p.warning("handed over on request: waits for haldir failback, or for the master to fail"))
	}
	if peer := r.Peer; peer != nil {
		age := inTwoUnits(peer.Age)
		checksum := phrase.IfSet(", checksum %s", peer.Checksum)
		fmt.Fprintf(b, "  peer %s, priority %d, last advert %s ago%s\n", peer.Address, peer.Priority, age, checksum)
	} else if r.State != vrrpstate.Master { // a master expects no adverts, because backups send none
		fmt.Fprintf(b, "  %s\n", p.faint("no advert from a peer yet"))
	}
	if m := r.VirtualMAC; m != nil {
		state := describeFact(m.Up, p.good("up"), p.faint("down, silent"), p.warning("unknown"))
		known := m.Up != nil
		if known && m.MAC == "" {
			state = p.bad("missing")
		}
		fmt.Fprintf(b, "  virtual MAC %s on %s %s\n", cmp.Or(m.MAC, "-"), m.Interface, state)
	}

	for _, a := range r.Addresses {
		here := p.good("here")
		elsewhere := ""
		if !a.Ours {
			here = p.warning("here, added by another program")
		}
		switch {
		case a.Extra:
			elsewhere = " on " + a.Interface + ", not advertised"
		case a.Interface != r.Interface && r.VirtualMAC == nil:
			elsewhere = " on " + a.Interface
		}
		where := describeFact(a.Present, here, p.faint("not here"), p.warning("unknown"))
		fmt.Fprintf(b, "  %-22s %s%s", a.Address, where, p.faint(elsewhere))
		if a.Present != nil && *a.Present {
			announced := phrase.IfSet(", announced %s ago", elapsed(a.Announced, now))
			b.WriteString(p.faint(announced))
		}
		b.WriteByte('\n')
	}

	renderMoved(b, r.Moved, now, p)
	for _, u := range r.Units {
		fmt.Fprintf(b, "  %-22s %s\n", u.Name, unitState(u, r, p))
	}
	for _, t := range r.Trackers {
		renderTracker(b, t, now, p)
	}
	renderNotified(b, r.Notified, now, p)
}

// priorityOf returns the effective priority, with the configured one if it differs.
func priorityOf(r api.RouterStatus) string {
	if r.BasePriority == 0 || r.BasePriority == r.Priority {
		return fmt.Sprintf("priority %d", r.Priority)
	}
	why := cmp.Or(r.PriorityReason, "reason unknown")
	return fmt.Sprintf("priority %d (normally %d; %s)", r.Priority, r.BasePriority, why)
}

func renderService(b *strings.Builder, s api.ServiceStatus, now time.Time, p Paint) {
	loaded := describeFact(s.Loaded, p.good("loaded"), p.faint("not loaded"), p.warning("unknown whether loaded"))
	fmt.Fprintf(b, "\n%s %s %s %s, %s, %s", p.head(s.Name), s.Protocol, s.Listen, s.Forward, s.Scheduler, loaded)
	if s.Stats != nil {
		b.WriteString(p.faintf(", %d connections so far", s.Stats.Connections))
	}
	b.WriteByte('\n')
	switch pool := s.Pool; pool.State {
	case api.PoolOK, api.PoolUndecided, "": // there is no problem to show
	default:
		weights := fmt.Sprintf("weight %v of %v is up, quorum %d", pool.Up, pool.All, pool.Quorum)
		fmt.Fprintf(b, "  %s %s\n", p.bad(string(pool.State)), p.faint(weights))
	}
	for _, r := range s.Real {
		renderReal(b, r, now, p)
	}
	if s.Sorry != nil {
		sorry := *s.Sorry
		sorry.Health = "sorry"
		renderReal(b, sorry, now, p)
	}
	renderLeaving(b, s.Leaving, now, p)
	renderNotified(b, s.Notified, now, p)
}

func renderReal(b *strings.Builder, r api.RealStatus, now time.Time, p Paint) {
	weight := "-"
	if r.Weight != nil {
		weight = fmt.Sprint(*r.Weight)
	}
	health := p.health(r.Health, fmt.Sprintf("%-9s", r.Health))
	fmt.Fprintf(b, "  %-21s %s weight %-5s active %-6d inactive ", r.Label(), health, weight, r.Active)

	notes := slicesx.Map(r.Overrides, func(o api.Override) string {
		return renderOverride(o, now)
	})
	rising := phrase.IfSet("rising to weight %d", r.Rising)
	notes = append(notes, rising, describeChecked(r.Checked), describeTraffic(r.Traffic))
	if r.Health == api.HealthDown {
		notes = append(notes, r.Reason, r.Detail, "since "+Age(r.HealthSince, now), describeFailedDrain(r, now))
	} else if r.Warning {
		notes = append(notes, r.Reason, r.Detail)
	}
	if r.Stale {
		notes = append(notes, "stale")
	}
	if r.Notified != nil {
		notes = append(notes, phrase.IfSet("notification failed: %s", r.Notified.Problem))
	}
	if text := phrase.Join(notes...); text != "" {
		fmt.Fprintf(b, "%-6d %s\n", r.Inactive, p.faint(text))
	} else {
		fmt.Fprintf(b, "%d\n", r.Inactive)
	}
}

// describeTraffic returns what clients got from a real server, or an empty string if that is unknown. t may be nil.
func describeTraffic(t *api.TrafficStatus) string {
	switch {
	case t == nil:
		return ""
	case t.Fails():
		return fmt.Sprintf("%d attempts of clients failed", t.Failed)
	case t.Completed == nil:
		return ""
	}
	return "answered a client " + inTwoUnits(*t.Completed) + " ago"
}

func renderProcess(b *strings.Builder, c api.ProcessStatus, now time.Time, p Paint) {
	state := p.good(fmt.Sprintf("pid %d", c.PID))
	if c.PID == 0 {
		state = p.bad("not running")
	}
	fmt.Fprintf(b, "%-10s %s for %s", c.Role, state, Age(c.Since, now))
	if c.Restarts > 0 || c.LastExit != "" {
		fmt.Fprintf(b, ", restarted %s (last exit: %s", phrase.Times(c.Restarts), c.LastExit)
		if c.Down > 0 {
			fmt.Fprintf(b, ", was down for %s", inTwoUnits(c.Down))
		}
		b.WriteByte(')')
	}
	if c.PID != 0 {
		scheduling := p.faint(c.Scheduling)
		b.WriteString(phrase.IfSet("  %s", scheduling))
	}
	b.WriteByte('\n')
}

// describeChecked returns how long ago the last check ended, or an empty string before the first check.
func describeChecked(ago *api.Milliseconds) string {
	if ago == nil {
		return ""
	}
	return "checked " + inTwoUnits(*ago) + " ago"
}

// Outdated returns a hint if the daemon runs a different version than this program.
func Outdated(running, installed string) string {
	if running == installed {
		return ""
	}
	return fmt.Sprintf("\nthis program is haldir %s: run haldir upgrade to switch the daemon to it\n", installed)
}

// Redraw cuts the text to the height of the terminal, and adds the control sequences that draw it over the previous
// text without flicker. The parameter lines is that height, or 0 if the output is not a terminal.
func Redraw(text string, lines int) string {
	if lines == 0 {
		return text
	}
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	room := lines - 1 // the cursor takes the last line
	if len(all) > room {
		shown := room - 1
		hidden := len(all) - shown
		note := "… " + phrase.More(hidden) + " lines"
		all = append(all[:shown], note)
	}

	const (
		cursorHome = "\x1b[H"
		endLine    = "\x1b[K\n" // also clears the rest of the line
		clearBelow = "\x1b[J"
	)
	return cursorHome + strings.Join(all, endLine) + endLine + clearBelow
}
