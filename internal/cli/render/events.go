package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// EventTable formats events for a terminal, with a heading for each day. The zero value is an empty table.
type EventTable struct {
	day string // the last heading
}

// topicWidth is the width of the column with the event's kind. It is fixed, so that rows can be added later.
const topicWidth = len("-> maintenance")

// Add returns the rows for further events. It merges those of several nodes, and then names the node in each row.
func (t *EventTable) Add(nodes []api.OtherEvents, width int, p Paint) string {
	type nodeRow struct {
		*timeline.Row
		node string
	}
	var rows []nodeRow
	nodeWidth := 0
	for _, n := range nodes {
		nodeWidth = max(nodeWidth, widthOf(n.Node))
		for _, row := range timeline.Rows(n.Events) {
			rows = append(rows, nodeRow{row, n.Node})
		}
	}
	slices.SortStableFunc(rows, func(a, b nodeRow) int { return a.At.Compare(b.At) })

	var b strings.Builder
	for _, row := range rows {
		topic, text := row.Describe()
		cells := paintTopic(row.Row, topic, p) + padding(topic, topicWidth)
		if len(nodes) > 1 {
			cells = row.node + padding(row.node, nodeWidth) + "  " + cells
		}
		t.write(&b, row.At, cells, text, width, p)
	}
	return b.String()
}

// AddMoves returns a row for each move.
func (t *EventTable) AddMoves(moves []timeline.Move, width int, p Paint) string {
	routeWidth, kindWidth := 0, 0
	for _, m := range moves {
		routeWidth = max(routeWidth, widthOf(m.Route()))
		kindWidth = max(kindWidth, len(m.Kind))
	}
	var b strings.Builder
	for _, m := range moves {
		route, kind := m.Route(), string(m.Kind)
		painted := kind
		if m.Kind == journal.MoveFailure {
			painted = p.bad(kind)
		}
		cells := p.head(route) + padding(route, routeWidth) + "  " + painted + padding(kind, kindWidth)
		t.write(&b, m.At, cells, m.Why(), width, p)
	}
	return b.String()
}

// write adds a row, after a heading if it's the first of its day. Only the text wraps.
func (t *EventTable) write(b *strings.Builder, at time.Time, cells, text string, width int, p Paint) {
	at = at.Local()
	if day := at.Format("Monday, 2006-01-02 (MST)"); day != t.day {
		t.day = day
		b.WriteString(p.head(day) + "\n")
	}
	text, remedy := phrase.CutRemedy(text)
	words := strings.Join(strings.Fields(text), " ") // two spaces would begin a column
	line := fmt.Sprintf("%s  %s  %s", p.faint(at.Format("15:04:05.000")), cells, words)
	b.WriteString(wrapWords(line, width, hangingIndent(line, width)) + unglued(remedyLine(remedy, 2, width)) + "\n")
}

// padding returns the spaces that fill a column after a text.
func padding(text string, width int) string { return strings.Repeat(" ", max(0, width-widthOf(text))) }

// Move formats a move as one line, without the time.
func Move(m timeline.Move) string { return fmt.Sprintf("%s  %s  %s", m.Route(), m.Kind, m.Why()) }

// paintTopic returns the topic in a color that makes moves and failures easy to find.
func paintTopic(r *timeline.Row, topic string, p Paint) string {
	switch {
	case r.Failed, r.Kind == journal.KindCrash:
		return p.bad(topic)
	case r.Kind == journal.KindTransition:
		return p.head(topic)
	case r.Kind == journal.KindHealth:
		return p.health(api.Health(r.To), topic)
	case r.Kind == journal.KindPair && api.PairState(r.To) == api.PairOK:
		return p.good(topic)
	case r.Kind == journal.KindPair, r.Kind == journal.KindProcess, r.Kind == journal.KindSplitBrain:
		return p.warning(topic)
	}
	return topic
}
