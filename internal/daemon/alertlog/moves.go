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
	// FlappingMoves is how many unplanned moves within FlappingPeriod count as flapping.
	FlappingMoves  = 3
	FlappingPeriod = 10 * time.Minute
)

// Moves counts how often a failure has made this node take over a router, or give it up.
type Moves struct {
	Count uint64
	Cause string // of the last move
	// MissedAdverts is set if the last move happened because the adverts of the master did not arrive in time.
	MissedAdverts bool

	latest [FlappingMoves]time.Time // the newest first; zero where there were fewer moves
}

// After returns the moves with one more.
func (m Moves) After(cause string, missedAdverts bool, now time.Time) Moves {
	next := Moves{Count: m.Count + 1, Cause: cause, MissedAdverts: missedAdverts}
	next.latest[0] = now
	copy(next.latest[1:], m.latest[:])
	return next
}

// Flapping reports whether there were FlappingMoves within the last FlappingPeriod.
func (m Moves) Flapping(now time.Time) bool {
	oldest := m.latest[FlappingMoves-1]
	return now.Before(oldest.Add(FlappingPeriod))
}

// Moves returns the unplanned moves of each router since the logger was made.
func (logger *Logger) Moves() map[string]Moves { return maps.Clone(logger.moves) }

// MovedSince reports whether a failure has moved a router after a time.
func (logger *Logger) MovedSince(t time.Time) bool {
	for _, m := range logger.moves {
		if m.latest[0].After(t) {
			return true
		}
	}
	return false
}

// unplannedMove returns the warning about a move that a failure has caused.
func unplannedMove(message string, otherNode attr, reason vrrp.Reason, cause string) sentence {
	s := newSentence(slog.LevelWarn, message, otherNode, attr{"cause", cause})
	s.failure = cause
	s.missedAdverts = reason == vrrp.ReasonMasterDown || reason == vrrp.ReasonStalled
	return s
}

// takeoverEvents returns the unplanned moves among some lines as events.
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

// Failures returns, by router, the failure behind each takeover that is not logged yet. Unlike the log, it does not
// wait for a message of the previous master, so it may miss one.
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
