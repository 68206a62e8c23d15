// Package report defines the report of a drill, determines its result, and formats it as text and as a web page. It
// does not read clocks, files or the network.
package report

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Report describes one drill. Its times are based on the clock of Node.
type Report struct {
	ID string `json:"id"`
	// Title names a report that is not about a drill, such as one about a lab.
	Title string `json:"title,omitempty"`
	// Demo is set only by the demonstration, whose reports are not stored.
	Demo Demo `json:"-"`

	By  string `json:"by"`            // the operator
	Why string `json:"why,omitempty"` // the operator's reason
	// From is when the drill began, and To is when the pair had recovered.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Node is the node that the drill ran on.
	Node  string `json:"node"`
	Fault Fault  `json:"fault"`
	// Announced is what the plan predicted for clients.
	Announced Announced `json:"announced"`
	Budget    Budget    `json:"budget"`

	Result Result `json:"result"`
	// Reason explains the result.
	Reason string `json:"reason"`

	// Interrupted describes an unrelated event that disturbed the drill, such as the failure of another node.
	Interrupted string `json:"interrupted,omitempty"`

	// Before and After are the state of each node.
	Before []State `json:"before"`
	After  []State `json:"after"`
	// Unrepaired is the state after a lab's last step, if the lab then had something to repair. After follows that.
	Unrepaired []State `json:"-"`
	// Clients holds the measurements of the probe, if there was one.
	Clients *Clients `json:"clients,omitempty"`
	// Timeline lists the events of all machines, in order.
	Timeline []Moment `json:"timeline"`
	// Clocks lists the clock differences of the machines whose times were corrected.
	Clocks []Clock `json:"clocks,omitempty"`
	// Untested contains a sentence for each thing that this drill does not test.
	Untested []string `json:"untested,omitempty"`
	// Earlier contains previous drills with the same fault, newest first.
	Earlier []Figures `json:"earlier,omitempty"`
}

// Fault is the failure that the drill caused.
type Fault struct {
	// Name is the name of the fault on the command line. Target is the affected interface or real server, if any.
	Name   string `json:"name"`
	Target string `json:"target,omitempty"`
	// Text describes the fault in sentences.
	Text string `json:"text"`
	// At is when the fault began. It is zero if there was none.
	At time.Time `json:"at,omitzero"`
	// Restored is when the fault ended. It is zero until then.
	Restored time.Time `json:"restored,omitzero"`
}

// Event returns the noun for what the report is about. A handover is no fault, nor is every step of a lab.
func (f Fault) Event() string {
	switch f.Name {
	case "failover":
		return "handover"
	case "lab":
		return "first step"
	}
	return "fault"
}

// Announced is the predicted effect of a fault on clients.
type Announced struct {
	Outage api.Milliseconds `json:"outage_ms"`
	// Breaks is set if open connections may break.
	Breaks bool   `json:"connections_may_break,omitempty"`
	Text   string `json:"text"`
}

// Budget is the largest effect on clients with which a drill still passes.
type Budget struct {
	MaxOutage api.Milliseconds `json:"max_outage_ms"`
	MaxLost   uint64           `json:"max_lost"` // requests without a good answer
}

// State is the state of the pair according to one node.
type State struct {
	Node string `json:"node"`
	// Well is set if the pair is healthy.
	Well     bool     `json:"well"`
	Verdict  string   `json:"verdict"` // one sentence
	Problems []string `json:"problems,omitempty"`
}

// StateOf returns the state of the pair according to the node with this status.
func StateOf(s api.Status) State {
	problems := slicesx.Filter(s.Problems, func(text string) bool { return text != s.Pair.Text })
	return State{Node: s.Node, Well: s.Pair.Well(), Verdict: s.Pair.Text, Problems: problems}
}

// Kind is the kind of a moment.
type Kind string

// Kinds of moments.
const (
	Request      Kind = "request"      // requests start to fail, or succeed again
	Advert       Kind = "advert"       // sent or received
	Role         Kind = "role"         // the state of a virtual router at the beginning, or a change to the state To
	Announcement Kind = "announcement" // of a VIP, by ARP or neighbor discovery
	IPVS         Kind = "ipvs"         // a change of the kernel's table
	Notification Kind = "notification" // a hook was run
	Other        Kind = "other"        // another event on a node
	Injected     Kind = "fault"        // the fault began
	Restored     Kind = "restored"     // the fault ended
)

// TakenBack is the Text of a Restored moment.
const TakenBack = "The fault has ended."

// Moment is one event on one machine.
type Moment struct {
	At   time.Time `json:"at"`
	Node string    `json:"node"`
	Kind Kind      `json:"kind"`
	// Subject is the affected object, such as a virtual router.
	Subject string `json:"subject,omitempty"`
	// To is the new role of a virtual router: master, backup, or another state.
	To   string `json:"to,omitempty"`
	Text string `json:"text"`
}

// Clock is the difference between the clock of a machine and that of the drill, and its uncertainty.
type Clock struct {
	Node  string           `json:"node"`
	Ahead api.Milliseconds `json:"ahead_ms"`
	Error api.Milliseconds `json:"error_ms"`
}

// Figures summarizes a drill for comparison with others.
type Figures struct {
	ID     string           `json:"id"`
	At     time.Time        `json:"at"`
	Fault  string           `json:"fault"`
	Result Result           `json:"result"`
	Outage api.Milliseconds `json:"outage_ms"`
	Lost   uint64           `json:"lost"`
	// Unfinished is set while the drill runs, and if it was killed.
	Unfinished bool `json:"unfinished,omitempty"`
}

// Figures returns the summary of this drill.
func (r Report) Figures() Figures {
	f := Figures{
		ID:         r.ID,
		At:         r.From,
		Fault:      r.Fault.Name,
		Result:     r.Result,
		Unfinished: r.To.IsZero(),
	}
	if r.Clients != nil {
		f.Outage = r.Clients.Outage()
		f.Lost = r.Clients.Lost()
	}
	return f
}

// streams returns the streams of the probe, if there was one.
func (r Report) streams() []Stream {
	if r.Clients == nil {
		return nil
	}
	return r.Clients.Streams
}

// MomentOf converts an event of a node's journal. The result news is false for events that add nothing to the timeline:
// actions of operators, the drill itself, changes of the pair verdict, the causes of takeovers, and crashes, whose time
// isn't exact.
func MomentOf(node string, e journal.Event) (m Moment, news bool) {
	text := e.String()
	if topic, rest := e.Words(); topic == string(e.Kind) && e.Subject != "" {
		text = rest
	}
	m = Moment{
		At:      e.At,
		Node:    node,
		Kind:    Other,
		Subject: e.Subject,
		Text:    text + ".",
	}
	switch e.Kind {
	case journal.KindOperator, journal.KindPair, journal.KindDrill, journal.KindTakeover, journal.KindMove,
		journal.KindCrash:
		return m, false
	case journal.KindTransition:
		m.Kind = Role
		m.To = e.To
		change := "becomes " + e.To
		switch vrrpstate.State(e.To) {
		case vrrpstate.Init:
			change = "becomes " + ineligible
		case vrrpstate.Leaving:
			change = "is leaving the master role"
		}
		m.Text = fmt.Sprintf("%s %s: %s.", e.Subject, change, e.Reason)
	case journal.KindLinger:
		switch e.To {
		case journal.LingerBegan:
			m.Text = fmt.Sprintf("%s starts to linger: %s.", e.Subject, e.Detail)
		case journal.LingerEnded:
			m.Text = fmt.Sprintf("%s stops lingering: %s.", e.Subject, phrase.Join(e.Reason, e.Detail))
		}
	case journal.KindIPVS, journal.KindDrift:
		m.Kind = IPVS
		m.Text = fmt.Sprintf("The IPVS table changes: %s.", e.Detail)
	case journal.KindNotify:
		m.Kind = Notification
	}
	return m, true
}
