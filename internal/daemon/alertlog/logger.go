// Package alertlog writes the lines of the log that operators alert on: changes of roles, anycast offers, trackers,
// real servers, pools and the verdict. It decides their level and finds their cause, which often needs more than the
// change itself: a master resigns in the same way for a planned stop and for a failed tracker.
//
// A failure is a warning, an outage is an error, and a planned step is information. Each line names the virtual
// address and the node.
//
// The Logger is a state machine: it has no goroutine, clock or file. Its methods only record changes, and Advance
// writes the lines, so that the log does not delay a takeover.
package alertlog

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// maxNames is how many addresses or routers a line lists.
const maxNames = 8

// Logger holds the changes that are not logged yet, and what is needed to explain later ones.
type Logger struct {
	log *slog.Logger

	// transitions, checks and pools hold the changes that wait for Advance. The lines in checks do not have the
	// addresses of their services yet.
	transitions []transition
	checks      []line
	pools       []line
	// excused holds the warnings about servers that an operator has taken out, for as long as they fail.
	excused []line
	// states and hostFaults hold the arguments of the last call of Trackers. Advance logs what has changed in them, and
	// sets states to nil.
	states     *desired.TrackerStates
	hostFaults map[string]string

	// leaving maps each router that is in a handover to the reason why it resigned.
	leaving map[string]vrrp.Reason
	// failures maps a router to a text that lists its failed trackers and the fault of the host, if it has any.
	failures map[string]string
	// moves counts the unplanned moves of each router.
	moves map[string]Moves

	// factors, offers and verdict hold the states that Logger has seen last, so that it logs only changes.
	factors map[factorKey]factor
	offers  map[string]loggedOffer // by the name of the [[anycast]] block
	verdict loggedVerdict

	// due is the earliest time at which a transition stops waiting for its cause. It is zero if none waits.
	due time.Time
}

// New returns a Logger without changes.
func New(log *slog.Logger) *Logger {
	return &Logger{
		log:     log,
		leaving: make(map[string]vrrp.Reason),
		moves:   make(map[string]Moves),
		offers:  make(map[string]loggedOffer),
	}
}

// Next returns when Advance has to be called even if nothing changes. Zero means never.
func (logger *Logger) Next() time.Time { return logger.due }

// Advance logs the recorded changes, causes before their effects. A takeover may wait for a message of the previous
// master. It returns an event for each move that a failure has caused.
func (logger *Logger) Advance(v nodeview.View) []journal.Event {
	pools := logger.pools
	logger.pools = nil
	checks := logger.checkLines(v)
	trackers := logger.trackerLines(v) // renews the failures, which explain the transitions
	transitions := logger.transitionLines(v)
	offers := logger.offerLines(v)
	logger.write(v, slices.Concat(checks, pools, trackers, transitions, offers))
	return takeoverEvents(transitions)
}

// sentence is what a line reports, apart from the routers that it concerns.
type sentence struct {
	level         slog.Level
	message       string
	attrs         [4]attr
	failure       string // the cause of an unplanned move, if the sentence reports one
	missedAdverts bool   // see Moves
}

// attr is an attribute of a line. It is left out if its value is empty.
type attr struct{ key, value string }

// newSentence returns a sentence with at most four attributes.
func newSentence(level slog.Level, message string, attrs ...attr) sentence {
	s := sentence{level: level, message: message}
	copy(s.attrs[:], attrs)
	return s
}

// line is a sentence about virtual routers or services.
type line struct {
	sentence
	routers, services, addresses []string
	check                        string // the ID of the health check that the line is about, if any
}

// about returns a sentence as a line about a virtual router.
func (s sentence) about(v nodeview.View, router string) line {
	vips := v.InForce(router).VIPs()
	return line{
		sentence:  s,
		routers:   []string{router},
		addresses: slicesx.Map(vips, netip.Addr.String),
	}
}

// join makes one line of those with the same sentence, because a thousand routers may change for one cause.
func join(lines []line) (joined []line) {
	places := make(map[sentence]int) // the index of each sentence in joined
	for _, l := range lines {
		i, known := places[l.sentence]
		if !known {
			i = len(joined)
			places[l.sentence] = i
			joined = append(joined, line{sentence: l.sentence})
		}
		j := &joined[i]
		j.routers = append(j.routers, l.routers...)
		j.services = append(j.services, l.services...)
		j.addresses = append(j.addresses, l.addresses...)
	}
	return joined
}

// write joins lines, and logs them.
func (logger *Logger) write(v nodeview.View, lines []line) {
	for _, l := range join(lines) {
		var attrs []slog.Attr
		subject := []attr{
			{"address", list(l.addresses)},
			{"router", list(l.routers)},
			{"service", list(l.services)},
			{"node", v.Config.Node},
		}
		for _, a := range append(subject, l.attrs[:]...) {
			if a.value != "" {
				attrs = append(attrs, slog.String(a.key, a.value))
			}
		}
		logger.log.LogAttrs(context.Background(), l.level, l.message, attrs...)
	}
}

// list joins the first names without duplicates, and counts the others.
func list(names []string) string {
	slices.Sort(names)
	names = slices.Compact(names)
	if more := len(names) - maxNames; more > 0 {
		return strings.Join(names[:maxNames], ",") + " " + phrase.More(more)
	}
	return strings.Join(names, ",")
}
