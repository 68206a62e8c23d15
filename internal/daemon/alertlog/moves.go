package alertlog

import (
	"log/slog"
	"maps"
	"slices"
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

// move is this node's side of a move. Unlike journal.Move, it's comparable.
type move struct {
	kind    journal.MoveKind
	gained  bool
	other   string // the other master; empty if none is known
	cause   string
	request journal.Request
	// unanswered is true if this node resigned and waited for a successor in vain.
	unanswered bool
}

// moveSentence returns the log line for a move. It's a warning if a failure caused the move.
func moveSentence(m move, reason vrrp.Reason) sentence {
	failed := m.kind == journal.MoveFailure
	other := attr{"to", m.other}
	if m.gained {
		other.key = "from"
	}
	message := "handed over"
	switch {
	case m.gained && failed:
		message = "took over"
	case m.gained:
		message = "became master"
	case failed:
		message = "gave up the master role"
	case m.unanswered:
		message = "resigned; no successor was heard"
	case m.other == "":
		message = "resigned"
	}
	s := newSentence(slog.LevelInfo, message, other, attr{"cause", m.cause})
	s.move = m
	if failed {
		s.level = slog.LevelWarn
		s.failure = m.cause
		s.missedAdverts = reason == vrrp.ReasonMasterDown || reason == vrrp.ReasonStalled
	}
	return s
}

// kindOf returns the kind of a move whose cause is known.
func kindOf(failed bool) journal.MoveKind {
	if failed {
		return journal.MoveFailure
	}
	return journal.MovePlanned
}

// facts returns the move as the journal and the hooks get it. here is this node's name.
func (m move) facts(here string, routers ...string) journal.Move {
	facts := journal.Move{Routers: routers, From: here, To: m.other, Kind: m.kind, Cause: m.cause, Request: m.request}
	if m.gained {
		facts.From, facts.To = m.other, here
	}
	return facts
}

// moveEvents returns a journal event for each move in the given log lines. Virtual routers that moved in the same way
// share an event.
func moveEvents(here string, lines []line) (events []journal.Event) {
	for _, l := range join(lines) {
		m := l.move
		if m.kind == "" {
			continue
		}
		what := l.message + phrase.IfSet(" to %s", m.other)
		if m.gained {
			what = l.message + phrase.IfSet(" from %s", m.other)
		}
		e := journal.Event{
			Kind:    journal.KindMove,
			Subject: list(slices.Clone(l.routers)),
			Reason:  what + ": " + m.cause,
			Detail:  m.request.String(),
			By:      m.request.By,
			Move:    new(m.facts(here, l.routers...)),
			Gained:  m.gained,
		}
		if l.failure != "" {
			e.Kind = journal.KindTakeover
			e.Reason = what + " after a failure: " + m.cause
		}
		events = append(events, e)
	}
	return events
}

// Takeovers returns why this node has become master of each virtual router whose takeover hasn't been logged yet, for
// the hooks to report. Unlike the log, it doesn't wait for the previous master's message, so the kind may be unknown.
func (logger *Logger) Takeovers(v nodeview.View) map[string]journal.Move {
	pv := peerView{View: v}
	moves := make(map[string]journal.Move)
	for _, t := range logger.transitions {
		if !t.From.Holds() && t.To == vrrp.Master && !t.Reason.Resumes() {
			s, _ := pv.explainTakeover(t)
			moves[t.Router] = pv.attribute(s, t).move.facts(v.Config.Node, t.Router)
		}
	}
	return moves
}
