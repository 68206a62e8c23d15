package timeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// transition returns the event for a node that gains or loses a virtual router.
func transition(second int64, router string, gained bool, reason string) journal.Event {
	e := journal.Event{At: time.Unix(second, 0), Kind: journal.KindTransition, Subject: router, Reason: reason}
	e.From, e.To = "master", "backup"
	if gained {
		e.From, e.To = e.To, e.From
	}
	return e
}

// recorded returns the events that the node here records for a move.
func recorded(second int64, here string, m journal.Move) (events []journal.Event) {
	if m.Routers == nil {
		m.Routers = []string{"web"}
	}
	for _, router := range m.Routers {
		events = append(events, transition(second, router, m.To == here, ""))
	}
	e := journal.Event{At: time.Unix(second, 1), Kind: journal.KindMove, Move: &m, Gained: m.To == here}
	if m.Kind == journal.MoveFailure {
		e.Kind = journal.KindTakeover
	}
	return append(events, e)
}

func TestMovesCombineTheAccountsOfBothNodes(t *testing.T) {
	type events = []journal.Event
	move := func(from, to string, kind journal.MoveKind, cause string) journal.Move {
		return journal.Move{From: from, To: to, Kind: kind, Cause: cause}
	}
	const failure, planned = journal.MoveFailure, journal.MovePlanned
	silence := move("a", "b", failure, "silence")
	away, back := move("a", "b", planned, "away"), move("b", "a", planned, "back")
	yielded := move("b", "a", journal.MoveSplitBrain, "outranked")
	asked := away
	asked.Request = journal.Request{Command: "failover", Node: "a", By: "alice"}
	several := away
	several.Routers = []string{"db", "web"}
	drill := move("a", "b", journal.MoveDrill, "silence")
	drill.Request = journal.Request{Command: "drill node", Node: "a"}
	began := journal.Event{At: time.Unix(9, 0), Kind: journal.KindDrill, To: journal.DrillBegan, By: "bob"}

	tests := map[string]struct {
		a, b events
		want string
	}{
		"a crash":             {nil, recorded(10, "b", silence), "10 web a>b failure silence"},
		"who asked":           {recorded(10, "a", asked), recorded(11, "b", away), "11 web a>b planned away alice"},
		"a drill killed a":    {events{began}, recorded(10, "b", drill), "10 web a>b drill silence bob"},
		"routers move as one": {recorded(10, "a", several), recorded(10, "b", several), "10 db,web a>b planned away"},
		"an upgrade":          {events{transition(10, "web", true, "program replaced")}, nil, ""},
		"a knows what failed": {
			recorded(10, "a", move("a", "", failure, "eth0 is down")), recorded(14, "b", silence),
			"14 web a>b failure on a, eth0 is down"},
		"a was paused for long": {
			recorded(600, "a", move("a", "b", failure, "stalled")), recorded(10, "b", silence),
			"10 web a>b failure on a, stalled"},
		"a split brain ends": {
			nil, slices.Concat(recorded(10, "b", silence), recorded(12, "b", yielded)),
			"10 web a>b failure silence; 12 web b>a split-brain outranked"},
		"back and forth": {
			slices.Concat(recorded(10, "a", away), recorded(11, "a", back), recorded(12, "a", away)),
			slices.Concat(recorded(10, "b", away), recorded(11, "b", back), recorded(12, "b", away)),
			"10 web a>b planned away; 11 web b>a planned back; 12 web a>b planned away"},
		"nobody took over": {
			recorded(10, "a", move("a", "", planned, "stop")), recorded(12, "b", move("", "b", journal.MoveStart, "first")),
			"10 web a> planned stop; 12 web >b start first"},
		"stored by 0.12.0": {
			events{transition(10, "web", false, "shutdown")},
			events{transition(11, "web", true, "master resigned"), {At: time.Unix(12, 0), Kind: journal.KindTakeover}},
			"11 web a>b unknown master resigned"},
	}
	describe := func(m Move) string {
		return strings.TrimSpace(fmt.Sprintf("%d %s %s>%s %s %s %s",
			m.At.Unix(), strings.Join(m.Routers, ","), m.From, m.To, m.Kind, m.Cause, m.Request.By))
	}
	for name, test := range tests {
		a, b := api.OtherEvents{Node: "a", Events: test.a}, api.OtherEvents{Node: "b", Events: test.b}
		for _, nodes := range [][]api.OtherEvents{{a, b}, {b, a}} {
			if got := strings.Join(slicesx.Map(Moves(nodes), describe), "; "); got != test.want {
				t.Errorf("%s, on %s: got %q, want %q", name, nodes[0].Node, got, test.want)
			}
		}
	}
}
