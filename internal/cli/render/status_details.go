package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// renderDirector shows the last report from another node.
func renderDirector(b *strings.Builder, d api.DirectorStatus, own []api.RouterStatus, rows [][]condition.Node, p Paint) {
	heard := "heard " + inTwoUnits(d.Age) + " ago"
	if d.Silent {
		heard = p.bad("silent for " + inTwoUnits(d.Age))
	}
	config := p.good("same configuration")
	if !d.SameConfig {
		config = p.badf("different configuration, %.8s", d.Digest)
	}
	fmt.Fprintf(b, "\nnode %s at %s %s, %s  %s\n", p.head(d.Node), d.Address, heard, config, p.faint("haldir "+d.Release))
	routers := slicesx.Map(d.Routers, func(r api.PeerRouter) string {
		var nodes []condition.Node
		if i := slices.IndexFunc(own, func(o api.RouterStatus) bool { return o.Name == r.Name }); i >= 0 {
			nodes = rows[i]
		}
		c := conditionOf(nodes, d.Node, r.State)
		details := phrase.Join(fmt.Sprint("priority ", r.Priority), c.Flag, c.Why)
		return fmt.Sprintf("%s %s (%s)", r.Name, p.condition(c, c.Role), details)
	})
	PrintLines(b, "  ", phrase.Join(routers...))
	for _, j := range d.Judgements {
		disagreement := fmt.Sprintf("%s is %s there, but %s here", j.Target, j.Theirs, j.Ours)
		fmt.Fprintf(b, "  %s\n", p.warning(disagreement))
	}
}

// renderDrift shows how another program changed the IPVS table.
func renderDrift(b *strings.Builder, d *api.DriftStatus, p Paint) {
	if d == nil {
		return
	}
	fmt.Fprintf(b, "\n%s %s ago, %s since haldir started; undone by\n",
		p.warning("another program changed the IPVS table"), inTwoUnits(d.Age), phrase.Times(d.Times))
	PrintLines(b, "  ", d.Repairs...)
	unlisted := d.Operations - len(d.Repairs)
	more := phrase.More(unlisted)
	PrintLines(b, "  ", p.faint(more))
}

// strangersShown is how many unknown VRIDs of an interface are shown. There may be 255.
const strangersShown = 5

// renderInterface shows the packets that VRRP has dropped on an interface, if any.
func renderInterface(b *strings.Builder, i api.InterfaceStatus, p Paint) {
	if len(i.Dropped) == 0 {
		return
	}
	reasons := slices.Sorted(maps.Keys(i.Dropped))
	counts := slicesx.Map(reasons, func(reason string) string {
		return fmt.Sprint(reason, " ", i.Dropped[reason])
	})
	fmt.Fprintf(b, "\n%s over %s dropped VRRP packets: %s\n", p.head(i.Interface), i.Family, strings.Join(counts, ", "))
	shown := min(len(i.Strangers), strangersShown)
	for _, s := range i.Strangers[:shown] {
		age := inTwoUnits(s.Age)
		fmt.Fprintf(b, "  vrid %d from %s, %s ago: %s\n", s.VRID, s.Address, age, p.warning("not configured here"))
	}
	hidden := len(i.Strangers) - shown
	more := phrase.More(hidden)
	PrintLines(b, "  ", p.faint(more))
}

// renderSync shows the state of connection synchronization.
func renderSync(b *strings.Builder, s *api.SyncStatus, p Paint) {
	if s == nil {
		return
	}
	sends := describeFact(s.Sends, p.good("sends"), p.bad("does not send"), p.warning("unknown whether it sends"))
	listens := describeFact(s.Listens,
		p.good("listens"), p.bad("does not listen"), p.warning("unknown whether it listens"))
	fmt.Fprintf(b, "\n%s on %s, id %d: %s, %s\n", p.head("connection sync"), s.Interface, s.ID, sends, listens)

	if c := s.Connections; c != nil {
		more := ""
		if c.More {
			more = " and more (the table is too large to count)"
		}
		fmt.Fprintf(b, "  %d connections of this node, %d learned from others%s\n", c.Own, c.Learned, more)
	}
	if q := s.Backlog; q != nil {
		lost := fmt.Sprintf("%d messages lost", q.Lost)
		if q.Lost > 0 {
			lost = p.bad(lost)
		}
		fmt.Fprintf(b, "  %d bytes wait to be sent, %d to be read; %s because the buffer was full\n",
			q.Unsent, q.Unread, lost)
	} else {
		fmt.Fprintf(b, "  %s\n", p.warning("unknown how many messages are waiting"))
	}

	for _, o := range s.Others {
		more := ""
		if o.More {
			more = " and more"
		}
		fmt.Fprintf(b, "  %s has learned %d%s and has %d of its own, as of %s ago\n",
			o.Node, o.Learned, more, o.Own, inTwoUnits(o.Age))
	}
	if len(s.Others) == 0 {
		fmt.Fprintf(b, "  %s\n", p.warning("unknown how many the other node has: it does not report that"))
	}
}

func renderTracker(b *strings.Builder, t api.TrackerStatus, now time.Time, p Paint) {
	age := phrase.IfSet("for %s", elapsed(t.Since, now))
	notes := phrase.Join(age, describeChecked(t.Checked), trackerProblem(t))
	if t.Stale {
		notes = phrase.Join(notes, "stale")
	}
	if t.Follows { // on a replica, it is normal that the tracker is down
		t.Effect = ""
	}
	if t.Effect != "" {
		notes = phrase.IfSet(", %s", notes)
	}
	state := fmt.Sprintf("%-7s", trackerState(t))
	details := p.warning(t.Effect) + p.faint(notes)
	fmt.Fprintf(b, "  %-22s %s%s\n", t.Name, paintTracker(t, state, p), phrase.IfSet(" %s", details))
}

// trackerState returns the state of a tracker. One with leader = true reports the role of the node.
func trackerState(t api.TrackerStatus) string {
	switch {
	case t.Follows:
		return "replica"
	case t.Leader && t.State == api.HealthUp:
		return "leader"
	}
	return string(t.State)
}

// paintTracker colors a text by the state of a tracker. On a healthy replica it has no color.
func paintTracker(t api.TrackerStatus, text string, p Paint) string {
	if t.Follows {
		return text
	}
	return p.health(t.State, text)
}

// trackerProblem returns the result of the last check if that explains a problem.
func trackerProblem(t api.TrackerStatus) string {
	healthy := t.State == api.HealthUp || t.Follows
	if healthy && !t.Warning {
		return ""
	}
	return phrase.Join(t.Reason, t.Detail)
}

func renderNotified(b *strings.Builder, n *api.NotifyStatus, now time.Time, p Paint) {
	if n == nil {
		return
	}
	var how string
	switch {
	case n.Problem != "":
		how = p.bad(n.Problem)
	case n.Took == nil:
		how = p.warning("running")
	default:
		how = p.good("done") + p.faint(" in "+inTwoUnits(*n.Took))
	}
	again := phrase.IfSet(", again in %s", elapsed(now, n.Again))
	fmt.Fprintf(b, "  last notification: %s %s ago, %s%s\n", n.State, Age(n.At, now), how, p.faint(again))
}

// unitState returns the state of a unit in its color.
func unitState(u api.UnitStatus, r api.RouterStatus, p Paint) string {
	state := cmp.Or(u.State, "unknown")
	switch {
	case u.State == "active" && r.State == vrrpstate.Master:
		return p.good(state)
	case u.State == "inactive" && r.State != vrrpstate.Master:
		return p.faint(state)
	case u.State == "failed":
		return p.bad(state)
	}
	return p.warning(state)
}

// renderMoved shows the VIPs that a cloud provider moves between the nodes.
func renderMoved(b *strings.Builder, m *api.MovedStatus, now time.Time, p Paint) {
	if m == nil {
		return
	}
	where := p.faint("not sent here by the cloud")
	if m.Here {
		where = p.good("sent here by the cloud") + p.faintf(", taken %s ago", Age(m.Since, now))
	}
	if m.Problem != "" {
		again := phrase.IfSet(", again in %s", elapsed(now, m.Again))
		where += ", " + p.bad(m.Problem) + p.faint(again)
	}
	fmt.Fprintf(b, "  %-22s %s\n", strings.Join(m.Addresses, ", "), where)
}
