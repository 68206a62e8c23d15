// Package alertlog writes the log lines that operators alert on: changes to roles, anycast offers, trackers, real
// servers, pools and the pair's verdict. It picks each line's level and works out the cause, which often takes more
// than the change itself. For example, a master resigns in the same way for a planned stop as for a failed tracker, so
// the new master has to wait for its status message to tell the two apart.
//
// A failure is logged as a warning, an outage as an error, and a planned step as information. Each line names the VIP
// and the node. Lines that differ only in their virtual router or service are merged, since one cause can affect a
// thousand of them. The package also counts unplanned moves, so that the status can report flapping.
//
// The Logger is a state machine: it has no goroutine, clock or file. The director calls Transition, Check, Pool and
// Trackers as things happen. Those only record the change, and Advance writes the lines later, so that logging doesn't
// delay a takeover. Verdicts are written immediately.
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
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// maxNames is how many VIPs, virtual routers or services a log line lists before it just counts the rest.
const maxNames = 8

// Logger writes the log lines that operators alert on. It holds the changes that haven't been logged yet, and the
// earlier state that it needs to explain them.
type Logger struct {
	log *slog.Logger

	// transitions, checks and pools hold the changes that are waiting for Advance to log them. The lines in checks
	// don't include their services' addresses yet.
	transitions []transition
	checks      []line
	pools       []line
	// excused holds the warnings that we've withheld about real servers that fail while they're drained or disabled.
	// They're logged if the server is put back while it's still failing.
	excused []line
	// states and hostFaults hold the arguments of the last call of Trackers. Advance logs what has changed in them and
	// then sets states to nil.
	states     *desired.TrackerStates
	hostFaults map[string]string

	// leaving holds, for each virtual router that's in the middle of a handover, the reason why it resigned.
	leaving map[string]vrrp.Reason
	// failures describes, for each virtual router, its failed trackers and any fault on this host. It's used to explain
	// why the router gave up its role.
	failures map[string]string
	// moves counts the unplanned moves of each virtual router.
	moves map[string]Moves

	// factors, offers and verdict hold the last known states of the trackers, the anycast blocks and the pair, so that
	// we only log changes.
	factors map[factorKey]factor
	offers  map[string]loggedOffer // by the name of the [[anycast]] block
	verdict loggedVerdict
	// drills holds the drills of other nodes that have been recorded, by peermsg.Message.RunID.
	drills map[string]peermsg.Drill

	// due is the earliest time at which we stop waiting for a takeover's cause and log it anyway. It's zero if no
	// takeover is waiting.
	due time.Time
}

// New returns a Logger that writes to log.
func New(log *slog.Logger) *Logger {
	return &Logger{
		log:     log,
		leaving: make(map[string]vrrp.Reason),
		moves:   make(map[string]Moves),
		offers:  make(map[string]loggedOffer),
	}
}

// Next returns when Advance has to be called even if nothing else happens, or the zero time if there's no such
// deadline.
func (logger *Logger) Next() time.Time { return logger.due }

// Advance logs the recorded changes, with causes before their effects. It may hold back a takeover until the previous
// master's message explains it (see Next). It returns a journal event for each move and each other node's drill.
func (logger *Logger) Advance(v nodeview.View) []journal.Event {
	pools := logger.pools
	logger.pools = nil
	checks := logger.checkLines(v)
	trackers := logger.trackerLines(v) // must come first: it updates logger.failures, which explains transitions
	transitions := logger.transitionLines(v)
	offers := logger.offerLines(v)
	logger.write(v, slices.Concat(checks, pools, trackers, transitions, offers))
	return append(logger.drillEvents(v), moveEvents(v.Config.Node, transitions)...)
}

// sentence is the content of a log line, without the virtual routers or services that it's about. It's comparable, so
// that join can merge lines that say the same thing.
type sentence struct {
	level         slog.Level
	message       string
	attrs         [4]attr
	failure       string // if the line reports an unplanned move, the failure that caused it
	missedAdverts bool   // see Moves.MissedAdverts
	move          move   // zero unless the line reports that this node gained or lost the role
}

// attr is a log attribute. It's left out of the line if its value is empty.
type attr struct{ key, value string }

// newSentence returns the content of a log line. Only the first four attributes are kept.
func newSentence(level slog.Level, message string, attrs ...attr) sentence {
	s := sentence{level: level, message: message}
	copy(s.attrs[:], attrs)
	return s
}

// line is a complete log line: what it says, and the virtual routers, services and VIPs that it's about.
type line struct {
	sentence
	routers, services, addresses []string
	check                        string // the ID of the health check that the line is about, if any
}

// about returns a log line that says s about the given virtual router and its VIPs.
func (s sentence) about(v nodeview.View, router string) line {
	vips := v.InForce(router).VIPs()
	return line{
		sentence:  s,
		routers:   []string{router},
		addresses: slicesx.Map(vips, netip.Addr.String),
	}
}

// join merges the log lines that say the same thing about different virtual routers or services, because one cause may
// affect a thousand of them.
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

// write merges the lines that say the same thing and writes them to the log, adding this node's name.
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

// list returns up to maxNames distinct names, sorted and separated by commas, followed by a count of the rest. It
// modifies names.
func list(names []string) string {
	slices.Sort(names)
	names = slices.Compact(names)
	if more := len(names) - maxNames; more > 0 {
		return strings.Join(names[:maxNames], ",") + " " + phrase.More(more)
	}
	return strings.Join(names, ",")
}
