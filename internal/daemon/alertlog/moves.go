package alertlog

import (
	"log/slog"
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// A virtual router is flapping if it has had FlappingMoves unplanned moves within FlappingPeriod.
	FlappingMoves  = 3
	FlappingPeriod = 10 * time.Minute
)

// Moves counts a virtual router's unplanned moves: how often a failure has made this node take it over or give it up.
type Moves struct {
	Count uint64
	Cause string // the failure that caused the last move
	// MissedAdverts is true if the last move happened because the master's adverts didn't arrive in time.
	MissedAdverts bool

	latest [FlappingMoves]time.Time // the times of the last moves, newest first; padded with zeros
}

// After returns a copy of m that includes one more unplanned move, which happened at now.
func (m Moves) After(cause string, missedAdverts bool, now time.Time) Moves {
	next := Moves{Count: m.Count + 1, Cause: cause, MissedAdverts: missedAdverts}
	next.latest[0] = now
	copy(next.latest[1:], m.latest[:])
	return next
}

// Flapping reports whether there have been at least FlappingMoves unplanned moves within the last FlappingPeriod.
func (m Moves) Flapping(now time.Time) bool {
	oldest := m.latest[FlappingMoves-1]
	return now.Before(oldest.Add(FlappingPeriod))
}

// Moves returns each virtual router's unplanned moves since this director process started, by router name.
func (logger *Logger) Moves() map[string]Moves { return maps.Clone(logger.moves) }

// MovedSince reports whether a failure has moved any virtual router to or from this node after t.
func (logger *Logger) MovedSince(t time.Time) bool {
	for _, m := range logger.moves {
		if m.latest[0].After(t) {
			return true
		}
	}
	return false
}

// unplannedMove returns the warning for a move that was caused by a failure. otherNode is the "from" or "to" attribute.
// It becomes the line's first attribute, which is where takeoverEvents looks for it.
func unplannedMove(message string, otherNode attr, reason vrrp.Reason, cause string) sentence {
	s := newSentence(slog.LevelWarn, message, otherNode, attr{"cause", cause})
	s.failure = cause
	s.missedAdverts = reason == vrrp.ReasonMasterDown || reason == vrrp.ReasonStalled
	return s
}

// takeoverEvents returns a journal event for each unplanned move in the given log lines. Virtual routers that moved in
// the same way share an event.
func takeoverEvents(lines []line) (events []journal.Event) {
	for _, l := range join(lines) {
		if l.failure == "" {
			continue
		}
		otherNode := l.attrs[0]
		move := l.message + phrase.IfSet(" "+otherNode.key+" %s", otherNode.value)
		events = append(events, journal.Event{
			Kind:    journal.KindTakeover,
			Subject: list(l.routers),
			Reason:  move + " after a failure: " + l.failure,
		})
	}
	return events
}

// Failures returns the failure behind each takeover that hasn't been logged yet, by virtual router, for the hooks to
// report. The text is empty if no failure is known. Unlike the log, it doesn't wait for the previous master's message,
// so it may miss a failure.
func (logger *Logger) Failures(v nodeview.View) map[string]string {
	pv := peerView{View: v}
	failures := make(map[string]string)
	for _, t := range logger.transitions {
		if t.From == vrrp.Backup && t.To == vrrp.Master {
			s, _ := pv.explainTakeover(t)
			failures[t.Router] = s.failure
		}
	}
	return failures
}
