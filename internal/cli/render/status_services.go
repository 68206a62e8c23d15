package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// serviceTables shows each service with its real servers. If there are many, a healthy one gets only its heading.
func serviceTables(s api.Status, p Paint) string {
	var tables []string
	var folded strings.Builder
	for _, service := range s.Services {
		rows := serverRows(service, s.At, p)
		heading := serviceHeading(service, rows, isMaster(s, service), p)
		needsAttention := slices.ContainsFunc(rows, func(r serverRow) bool { return !r.healthy })
		if len(s.Services) > maxListed && !needsAttention {
			folded.WriteString(heading)
		} else {
			mayBeLoaded := service.Loaded == nil || *service.Loaded
			servers := serverTable(rows, mayBeLoaded, p)
			tables = append(tables, heading+servers)
		}
	}
	tables = append(tables, folded.String(), serviceHints(s))
	return sections(tables...)
}

// isMaster reports whether this node is the master for a service's VIP, or has it as an anycast VIP.
func isMaster(s api.Status, service api.ServiceStatus) bool {
	offers := func(a api.AnycastStatus) bool { return a.Name == service.Router }
	isMasterRouter := func(r api.RouterStatus) bool {
		return r.Name == service.Router && r.State == vrrpstate.Master
	}
	return slices.ContainsFunc(s.Anycast, offers) || slices.ContainsFunc(s.Routers, isMasterRouter)
}

// serverRow is a real server in the overview, or several that were folded.
type serverRow struct {
	name, state, note string
	paint             func(string) string // colors the state
	weight            *uint32             // nil if the kernel does not have the server
	active            uint32
	used              bool // gets new connections, and answers them
	healthy           bool // needs no attention
}

func serverRows(s api.ServiceStatus, now time.Time, p Paint) []serverRow {
	rows := slicesx.Map(s.Real, func(r api.RealStatus) serverRow { return rowOf(r, s, now, p) })
	sorryInUse := s.Sorry != nil && s.Sorry.Weight != nil
	if sorryInUse {
		r := s.Sorry
		rows = append(rows, serverRow{
			name:   r.Address.String(),
			state:  "in use",
			note:   "the sorry server",
			paint:  p.warning,
			weight: r.Weight,
			active: r.Active,
		})
	}
	for _, l := range s.Leaving {
		rows = append(rows, serverRow{
			name:   l.Address.String(),
			state:  "leaving",
			paint:  p.warning,
			weight: new(uint32),
			active: l.Active,
			note:   "cut in " + phrase.Duration(l.Until.Sub(now), phrase.OneUnit),
		})
	}
	return rows
}

// rowOf returns the row of the real server r in the service s.
func rowOf(r api.RealStatus, s api.ServiceStatus, now time.Time, p Paint) serverRow {
	row := serverRow{
		name:   r.Label(),
		state:  string(r.Health),
		paint:  p.good,
		weight: r.Weight,
		active: r.Active,
	}
	var notes []string
	for _, o := range r.Overrides {
		note := fmt.Sprintf("%s, %s ago%s", o.By, briefAge(o.At, now), phrase.IfSet(": %s", o.Reason))
		if o.What == api.OverrideWeight {
			note = o.String() + " by " + note
		} else {
			row.state = o.String()
			row.paint = p.warning
		}
		notes = append(notes, note)
	}

	takenOut := r.TakenOut() != ""
	switch {
	case r.Health == api.HealthDown:
		note := "for " + briefAge(r.HealthSince, now) + phrase.IfSet(": %s", r.Reason)
		if takenOut {
			note = "down " + note // the state column shows the override
		} else {
			row.paint = p.bad
		}
		notes = append(notes, note)
	case takenOut: // the row already shows the override
	case !r.Health.Good():
		row.paint = p.warning
		notes = append(notes, cmp.Or(r.Reason, "not checked yet"))
	case s.Pool.State == api.PoolUnreached:
		row.state = "failing"
		row.paint = p.bad
		notes = append(notes, "no answer at the VIP")
	case r.Traffic.Fails() || serversFail(s):
		row.state = "failing"
		row.paint = p.bad
		notes = append(notes, "clients get no answers")
	default:
		row.used = true
		if r.Warning {
			notes = append(notes, r.Reason)
		}
		if r.Rising != 0 {
			notes = append(notes, fmt.Sprintf("rising to weight %d", r.Rising))
		}
	}

	if note := describeFailedDrain(r, now); note != "" {
		notes = append(notes, note)
	}
	if r.Stale {
		notes = append(notes, "not checked lately")
	}
	row.note = strings.Join(notes, "; ")
	row.healthy = row.used && len(notes) == 0
	return row
}

// describeFailedDrain returns the connections and the time that a failed server has left, or an empty string.
func describeFailedDrain(r api.RealStatus, now time.Time) string {
	if r.Active == 0 || !r.DrainsUntil.After(now) {
		return ""
	}
	left := phrase.Duration(r.DrainsUntil.Sub(now), phrase.TwoUnits)
	return fmt.Sprintf("%s may finish for %s more", phrase.Count(int(r.Active), "connection"), left)
}

func serviceHeading(s api.ServiceStatus, rows []serverRow, master bool, p Paint) string {
	usedRows := slicesx.Filter(rows, func(r serverRow) bool { return r.used })
	used := len(usedRows)
	paint := p.good
	switch {
	case used == 0:
		paint = p.bad
	case used < len(s.Real):
		paint = p.warning
	}
	how := "in use"
	switch {
	case s.Pool.State == api.PoolPanic: // the others are in use too
		how = "up"
	case !master:
		how = "ready"
	}
	count := fmt.Sprintf("%d of %s %s", used, phrase.Count(len(s.Real), "real server"), how)
	return fmt.Sprintf("%s  %s %s, %s, %s: %s\n",
		p.head(s.Name), s.Listen, s.Protocol, s.Forward, s.Scheduler, paint(count))
}

// serverTable shows the real servers of a service. Weights and connections are the kernel's, if it has the service.
func serverTable(rows []serverRow, loaded bool, p Paint) string {
	t := newTable("  ", "REAL SERVER", "STATE", "WEIGHT", "ACTIVE", "NOTE")
	for _, r := range fold(rows) {
		weight, active := "", ""
		if loaded {
			weight = "-"
			active = fmt.Sprint(r.active)
		}
		if r.weight != nil {
			weight = fmt.Sprint(*r.weight)
		}
		t.add(r.name, r.paint(r.state), weight, active, r.note)
	}
	return t.text(p)
}

// fold shortens a large pool. It keeps the first servers of each state that need attention, and sums up the others.
func fold(rows []serverRow) []serverRow {
	if len(rows) <= maxListed {
		return rows
	}
	var kept, sums []serverRow
	shown := make(map[string]int)  // by state: how many servers are in kept
	summed := make(map[string]int) // by state: how many servers its row in sums stands for
	for _, r := range rows {
		if !r.healthy && shown[r.state] < maxListed {
			kept = append(kept, r)
			shown[r.state]++
			continue
		}
		summed[r.state]++
		if summed[r.state] == 1 {
			sums = append(sums, r)
			continue
		}
		i := slices.IndexFunc(sums, func(sum serverRow) bool { return sum.state == r.state })
		sum := &sums[i]
		sum.name = fmt.Sprintf("%d more", summed[r.state])
		sum.note = ""
		sum.active += r.active
		if r.weight != nil {
			total := *r.weight
			if sum.weight != nil {
				total += *sum.weight
			}
			sum.weight = &total
		}
	}
	allInOneRow := len(kept) == 0 && len(sums) == 1
	if allInOneRow {
		sums[0].name = fmt.Sprint("all ", len(rows))
	}
	return append(kept, sums...)
}

// serviceHints explains what the tables of the services cannot show.
func serviceHints(s api.Status) string {
	var b strings.Builder
	masterHere := func(service api.ServiceStatus) bool { return isMaster(s, service) }
	learned := s.Sync != nil && s.Sync.Connections != nil && s.Sync.Connections.Learned > 0
	switch {
	case len(s.Services) == 0: // there are no tables to explain
	case !slices.ContainsFunc(s.Services, masterHere):
		b.WriteString("These are the checks of this node. The master shows the connections of clients.\n")
	case learned:
		fmt.Fprintf(&b, "ACTIVE may not count %s: see haldir connections\n",
			phrase.Count(s.Sync.Connections.Learned, "synchronised connection"))
	}

	for _, service := range s.Services {
		if r, found := slicesx.Find(service.Real, api.RealStatus.UnexpectedlyDown); found {
			if r.Reason != string(healthcheck.ReasonVIP) { // that problem has its own remedy
				fmt.Fprintf(&b, "For the cause: haldir status --real %s, or haldir doctor on that server\n", r.Address.Addr())
			}
			break
		}
	}
	return b.String()
}

// serversFail reports whether all clients of a service fail, and the daemon knows no cause on the director.
func serversFail(s api.ServiceStatus) bool {
	fails := func(r api.RealStatus) bool { return r.Traffic.Fails() }
	return s.Traffic.Fails() && slices.ContainsFunc(s.Real, fails)
}
