package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// EventTable formats events for a terminal, with a heading for each day. The zero value is an empty table.
type EventTable struct {
	day string // the last heading
}

// topicWidth is the width of the second column. It is fixed, so that rows can be added later.
const topicWidth = len("-> maintenance")

// Add returns the rows for further events, which must be sorted by time.
func (t *EventTable) Add(events []journal.Event, width int, p Paint) string {
	var b strings.Builder
	for _, row := range timeline.Rows(events) {
		at := row.At.Local()
		if day := at.Format("Monday, 2006-01-02 (MST)"); day != t.day {
			t.day = day
			b.WriteString(p.head(day) + "\n")
		}
		topic, text := eventCells(row)
		padding := strings.Repeat(" ", max(0, topicWidth-widthOf(topic)))
		words := strings.Join(strings.Fields(text), " ") // two spaces would begin a column
		line := fmt.Sprintf("%s  %s  %s", p.faint(at.Format("15:04:05.000")), paintTopic(row, topic, p)+padding, words)
		b.WriteString(wrap(line, width, hangingIndent(line, width)) + "\n")
	}
	return b.String()
}

// eventCells returns the second and the third column. The topic of a transition is the new role.
func eventCells(r *timeline.Row) (topic, text string) {
	topic, text, _ = strings.Cut(r.String(), " ")
	topic = strings.TrimSuffix(topic, ":")
	if r.Kind == journal.KindTransition {
		topic = "-> " + cmp.Or(r.Role, r.To)
		text = r.Subject + ": " + r.Reason + phrase.InParentheses(r.Detail)
	}
	if r.Takeover != nil {
		text = fmt.Sprintf("%s: %s, so %s", r.Subject, r.Takeover.Cause, timeline.EffectOf(*r.Takeover))
	}
	return topic, text
}

// paintTopic returns the topic in a color that makes moves and failures easy to find.
func paintTopic(r *timeline.Row, topic string, p Paint) string {
	switch {
	case r.Takeover != nil:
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
