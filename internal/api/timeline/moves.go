package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// Move is one move of VIPs, with what its old and its new master have recorded about it.
type Move struct {
	At time.Time `json:"at"` // when the new master took over, or else when the old one gave up the role
	journal.Move
	rows []*Row // what the nodes have recorded about it
}

// Route returns the old and the new master.
func (m Move) Route() string {
	missing := "?"
	if m.Kind == journal.MoveStart {
		missing = "none"
	}
	return cmp.Or(m.From, missing) + " -> " + cmp.Or(m.To, missing)
}

// Why returns the virtual routers, and the command or else the cause that explains the move.
func (m Move) Why() string {
	text := safetext.List(m.Routers) + ": "
	if m.Request.Command == "" {
		return text + m.Cause
	}
	text += "haldir " + m.Request.String() + phrase.IfSet(", by %s", m.Request.By)
	if m.Kind == journal.MoveFailure {
		text += "; " + m.Cause
	}
	return text
}

// account is what one node has recorded about a move of one virtual router.
type account struct {
	journal.Move // without Routers
	at           time.Time
	router       string
	rows         []*Row
	gained       bool // the node is the new master
	failed       bool // it saw a failure, which a drill may have caused
}

// Moves returns the moves in the events of one or more nodes, oldest first. Virtual routers that moved together for the
// same reason share one Move.
func Moves(nodes []api.OtherEvents) []Move { return movesIn(nodes, slicesx.Map(nodes, sortedRows)) }

// sortedRows returns the rows of a node's events in the order of their times.
func sortedRows(n api.OtherEvents) []*Row {
	events := slices.Clone(n.Events)
	slices.SortStableFunc(events, byTime)
	return Rows(events)
}

func byTime(a, b journal.Event) int { return a.At.Compare(b.At) }

// movesIn is Moves for a caller that has the sortedRows of each node.
func movesIn(nodes []api.OtherEvents, rows [][]*Row) []Move {
	var accounts []account
	for i, n := range nodes {
		accounts = append(accounts, accountsOf(n.Node, rows[i])...)
	}
	slices.SortStableFunc(accounts, func(a, b account) int { return a.at.Compare(b.at) })

	var moves []account
	unmatched := make(map[string]int) // by router: the index of its last move, until the other node's account turns up
	for _, a := range accounts {
		if i, found := unmatched[a.router]; found && moves[i].matches(a) {
			moves[i] = moves[i].with(a)
			delete(unmatched, a.router)
			continue
		}
		unmatched[a.router] = len(moves)
		moves = append(moves, a)
	}
	slices.SortStableFunc(moves, func(a, b account) int { return a.at.Compare(b.at) })
	grouped := groupRouters(moves)
	for i := range grouped {
		if m := &grouped[i]; m.Kind == journal.MoveDrill && m.Request.By == "" {
			m.Request.By = drillAuthor(nodes, m.Request.Node, m.At)
		}
	}
	return grouped
}

// Recent is how far back the status page goes, and for how long a node keeps the other nodes' events about moves.
const Recent = 24 * time.Hour

// AboutMoves reports whether Moves needs an event.
func AboutMoves(e journal.Event) bool {
	holds := vrrpstate.State(e.From).Holds() || vrrpstate.State(e.To).Holds()
	beginsDrill := e.Kind == journal.KindDrill && e.To == journal.DrillBegan
	return e.Move != nil || beginsDrill || (e.Kind == journal.KindTransition && holds)
}

// drillAuthor returns who started the drill that was running on a node at the given time, or "" if that's unknown. A
// node that the drill has killed has no account of the move, but it has recorded the drill's beginning.
func drillAuthor(nodes []api.OtherEvents, name string, at time.Time) (by string) {
	n, _ := slicesx.Find(nodes, func(n api.OtherEvents) bool { return n.Node == name })
	for _, e := range n.Events {
		age := at.Sub(e.At)
		if e.Kind == journal.KindDrill && e.To == journal.DrillBegan && age >= 0 && age < journal.DrillTimeout {
			by = e.By
		}
	}
	return by
}

// accountsOf returns an account for each time that a node gained or lost a virtual router.
func accountsOf(node string, rows []*Row) (accounts []account) {
	for _, row := range rows {
		a := account{at: row.At, failed: row.Failed, rows: []*Row{row}}
		routers := row.unexplained
		if row.Kind == journal.KindTransition {
			routers = []string{row.Subject}
		}
		switch {
		case row.Move != nil:
			a.Move = *row.Move
			a.Routers = nil
			a.gained = row.Gained
		case row.Kind == journal.KindTransition && row.isMove() && !vrrp.Reason(row.Reason).Resumes():
			// The node died before it could record the move, or it ran a release that only recorded the transition.
			a.Move = journal.Move{From: node, Kind: journal.MoveUnknown, Cause: row.Reason}
			a.gained = vrrpstate.State(row.To).Holds()
			if a.gained {
				a.From, a.To = "", node
			}
		default:
			continue
		}
		if a.failed && !a.gained {
			a.Cause = "on " + a.From + ", " + a.Cause
		}
		for _, a.router = range routers {
			accounts = append(accounts, a)
		}
	}
	return accounts
}

// matches reports whether b, the next account of the same virtual router, is the other node's side of the same move.
// They can be far apart, as when a master was paused and only learns of the takeover when it resumes.
func (a account) matches(b account) bool {
	if a.gained == b.gained {
		return false
	}
	gain, loss := gainAndLoss(a, b)
	if gain.From != "" {
		return gain.From == loss.From
	}
	return gain.Kind != journal.MoveStart && gain.To != loss.From && b.at.Sub(a.at) <= takeoverDelay
}

func gainAndLoss(a, b account) (gain, loss account) {
	if a.gained {
		return a, b
	}
	return b, a
}

// with combines the two accounts of a move. The old master knows best what failed there, while the new master only
// hears about it. Otherwise, the new master's account counts.
func (a account) with(b account) account {
	gain, loss := gainAndLoss(a, b)
	both := gain
	both.From = loss.From
	both.rows = slices.Concat(a.rows, b.rows)
	explainsMore := gain.Kind == journal.MoveUnknown && loss.Kind != journal.MoveUnknown
	if loss.failed || explainsMore {
		both.Kind = loss.Kind
		both.Cause = loss.Cause
	}
	if gain.Kind == journal.MoveDrill || loss.Kind == journal.MoveDrill {
		both.Kind = journal.MoveDrill
	}
	if loss.Request.By != "" {
		both.Request = loss.Request
	}
	both.Request = cmp.Or(both.Request, loss.Request)
	return both
}

// groupRouters merges the moves of virtual routers that differ in nothing but a little time.
func groupRouters(accounts []account) (moves []Move) {
	type key struct {
		from, to, cause string
		kind            journal.MoveKind
		request         journal.Request
	}
	latest := make(map[key]int)      // the index of the last move with those facts
	ofRouter := make(map[string]int) // the index of each router's last move
	for _, a := range accounts {
		k := key{a.From, a.To, a.Cause, a.Kind, a.Request}
		i, found := latest[k]
		previous, movedBefore := ofRouter[a.router]
		again := movedBefore && previous >= i
		if !found || again || a.at.Sub(moves[i].At) > takeoverDelay {
			i = len(moves)
			latest[k] = i
			moves = append(moves, Move{At: a.at, Move: a.Move})
		}
		ofRouter[a.router] = i
		moves[i].Routers = append(moves[i].Routers, a.router)
		moves[i].rows = append(moves[i].rows, a.rows...)
	}
	for _, m := range moves {
		slices.Sort(m.Routers) // they move in no particular order
	}
	return moves
}
