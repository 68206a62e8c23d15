// Package journal stores the events of this node. It keeps the newest events in memory. It also writes events to two
// files of bounded size, so that they survive restarts. Adding an event never waits for the disk. One goroutine writes.
// Events that it cannot write stay in memory while there is room, and are counted as lost after that.
package journal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Kind is the type of an event.
type Kind string

const (
	KindStart      Kind = "start"       // the director process started, perhaps after a crash
	KindStop       Kind = "stop"        // the node was stopped
	KindCrash      Kind = "crash"       // the node died without stopping; At is when it was last known to be alive
	KindTransition Kind = "transition"  // a virtual router changed its state
	KindTakeover   Kind = "takeover"    // a failure moved a virtual router to or from this node
	KindMove       Kind = "move"        // a virtual router moved to or from this node without a known failure
	KindAnycast    Kind = "anycast"     // this node offered or withdrew the VIPs of an [[anycast]] block
	KindLinger     Kind = "linger"      // connections began or ceased to finish on the old master, or were reset after that
	KindHealth     Kind = "health"      // a real server changed its health
	KindReload     Kind = "reload"      // a config was applied, refused or confirmed
	KindProcess    Kind = "process"     // a process died and was restarted
	KindSplitBrain Kind = "split-brain" // a second master appeared or disappeared
	KindAddress    Kind = "address"     // an address was removed by another program, moved by a cloud, or lost with its sockets
	KindRouting    Kind = "routing"     // another program removed one of our routes or rules
	KindDrift      Kind = "drift"       // another program changed the IPVS table, and haldir undid it
	KindIPVS       Kind = "ipvs"        // haldir changed the IPVS table
	KindPool       Kind = "pool"        // a service has too few real servers, or enough again
	KindOperator   Kind = "operator"    // an operator ran a command
	KindPair       Kind = "pair"        // the pair verdict changed
	KindFirewall   Kind = "firewall"    // the firewall of this host began or ceased to drop adverts
	KindNotify     Kind = "notify"      // a hook ran
	KindDrill      Kind = "drill"       // a drill ran on this node, or began on another one
)

// Kinds lists all kinds.
var Kinds = []Kind{
	KindStart, KindStop, KindCrash, KindTransition, KindTakeover, KindMove, KindAnycast, KindLinger, KindHealth,
	KindReload, KindProcess, KindSplitBrain, KindAddress, KindRouting, KindDrift, KindIPVS, KindPool, KindOperator,
	KindPair, KindFirewall, KindNotify, KindDrill,
}

// Values of Event.To for KindStart. Stored events have them, so they can't change.
const (
	NodeStarted       = "started" // the whole daemon, as opposed to only a new director process
	DirectorUpgraded  = "director process replaced by an upgrade"
	DirectorRestarted = "director process restarted after its death"
)

// Values of Event.To for KindLinger.
const (
	LingerBegan = "began"
	LingerEnded = "ended"
)

// Event is one thing that happened.
type Event struct {
	// ID increases from one event to the next, even after a restart.
	ID   uint64    `json:"id"`
	At   time.Time `json:"at"`   // when it happened
	Kind Kind      `json:"kind"` // what kind of event it is, such as transition or health
	// Subject is the affected object: a virtual router, a health check's target, a process, an
	// address, or the name of an operator's command.
	Subject string `json:"subject,omitempty"`
	Name    string `json:"name,omitempty"` // the name of the real server that the event is about, if it has one
	From    string `json:"from,omitempty"` // the previous state
	To      string `json:"to,omitempty"`   // the new state
	// Role is how haldir status names the new state init, such as ineligible or maintenance.
	Role string `json:"role,omitempty"`
	// Reason is why it happened, in the same words as in the status.
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"` // more about it
	// By is the user who ran the operator's command.
	By string `json:"by,omitempty"`
	// Move holds the facts of a takeover or a move, unless a release before 0.13.0 recorded it.
	// Gained is set if this node is the new master.
	Move   *Move `json:"move,omitempty"`
	Gained bool  `json:"gained,omitempty"`
	// LastedMS is how long the previous verdict lasted, in milliseconds. It is set only for the kind pair.
	LastedMS int64 `json:"lasted_ms,omitempty"`
}

// maxText bounds each text of an event, in octets.
const maxText = 1000

// Cleaned returns e with texts that are safe to store and print.
func (e Event) Cleaned() Event {
	clean := func(text string) string { return safetext.Line(text, maxText) }
	texts := []*string{(*string)(&e.Kind), &e.Subject, &e.Name, &e.From, &e.To, &e.Role, &e.Reason, &e.Detail, &e.By}
	if e.Move != nil {
		m := *e.Move
		e.Move = &m
		m.Routers = slicesx.Map(m.Routers, clean)
		r := &m.Request
		texts = append(texts, &m.From, &m.To, (*string)(&m.Kind), &m.Cause, &r.Command, &r.Node, &r.By, &r.Reason)
	}
	for _, text := range texts {
		*text = clean(*text)
	}
	return e
}

// String formats the event as one line, without the time.
func (e Event) String() string {
	topic, text := e.Words()
	if e.Subject == "" && (e.isVerdict() || cmp.Or(e.Role, e.To) != "") {
		return topic + ": " + text
	}
	return topic + phrase.IfSet(" %s", text)
}

func (e Event) isVerdict() bool { return e.Kind == KindPair && e.Reason != "" }

// Words returns the two parts of String: the event's kind as people see it, and everything else.
func (e Event) Words() (topic, text string) {
	if e.isVerdict() {
		return "verdict", e.Reason + phrase.IfSet(" %s", e.Detail) // the sentence begins with the state
	}
	if e.Kind == KindHealth {
		e.Subject = config.Label(e.Name, e.Subject)
	} else {
		e.To += phrase.InParentheses(e.Name)
	}
	tracker := config.TrackerOf(e.Subject)
	if e.Kind == KindHealth && tracker != "" {
		e.Kind = "tracker"
		e.Subject = tracker
	}
	e.To = cmp.Or(e.Role, e.To)
	if e.Kind == KindTransition && e.From == string(vrrpstate.Init) { // the status has no such role
		e.From = ""
	}

	change := e.To
	if e.From != "" && e.To != "" {
		change = e.From + " to " + e.To
	}
	text = joinSet(": ", e.Subject, change)
	text = joinSet(" ", text, phrase.IfSet("(%s)", joinSet(", ", e.Reason, e.Detail)))
	return string(e.Kind), joinSet(", ", text, phrase.IfSet("by %s", e.By))
}

// joinSet joins the parts that aren't empty.
func joinSet(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}
