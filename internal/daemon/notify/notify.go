// Package notify runs hooks when a virtual router, a group or a service changes state. A hook is a program, a URL, or
// both. Each subject has a queue that delivers one event at a time. Only the latest waiting event is kept, and the last
// state is always delivered.
//
// Callers never wait for a hook. docs/decisions/verdict.md explains which verdicts are sent.
package notify

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/vrrp"
)

// State is the state of a subject.
type State string

// The states.
const (
	Master State = "master"
	Backup State = "backup"
	Fault  State = "fault" // not in the election because of a failure
	Stop   State = "stop"  // not in the election because an operator stopped or removed it

	Offered   State = "offered"   // this node offers the addresses of an [[anycast]] block to the routers
	Withdrawn State = "withdrawn" // it does not

	PeerLost State = "peer_lost" // no other node could take over
	PeerBack State = "peer_back" // another node could take over again

	QuorumLost     State = "quorum_lost"     // a service has too few real servers
	QuorumRegained State = "quorum_regained" // the service has enough real servers again
	RealDown       State = "real_down"       // a real server left the pool of a service
	RealUp         State = "real_up"         // the real server is back in the pool
)

func (s State) upper() string { return strings.ToUpper(string(s)) }

// Topic separates the events of a block or a group. Each topic has its own queue.
type Topic string

// The topics.
const (
	OwnState Topic = ""
	Peers    Topic = "peers"   // PeerLost and PeerBack
	Verdict  Topic = "verdict" // the states of package pairverdict
)

// Subject is what an event is about.
type Subject struct {
	// Group is set if Name is a sync group. If none of Group, Service and Anycast is set, Name is a [[vrrp]] block.
	Group bool
	Name  string
	Topic Topic
	// Service is set if Name is a service. Real is one of its real servers, or empty.
	Service bool
	Real    string
	// Anycast is set if Name is an [[anycast]] block.
	Anycast bool
}

// String returns the name of the subject in the journal and in the file of delivered states.
func (s Subject) String() string {
	switch {
	case s.Topic != OwnState:
		owner := Subject{Group: s.Group, Name: s.Name}
		return string(s.Topic) + " of " + owner.String()
	case s.Group:
		return "group " + s.Name
	case s.Anycast:
		return "anycast " + s.Name
	case s.Real != "":
		return "real server " + s.Real + " of " + s.Name
	case s.Service:
		return "service " + s.Name
	}
	return s.Name
}

// IsAlarm reports whether the events of a subject are about something other than the role of this node.
func (s Subject) IsAlarm() bool { return s.Topic != OwnState || s.Service }

// kind returns keepalived's word for the subject. The words for anycast, services and real servers are our own, because
// keepalived has none.
func (s Subject) kind() string {
	switch {
	case s.Group:
		return "GROUP"
	case s.Anycast:
		return "ANYCAST"
	case s.Real != "":
		return "REAL"
	case s.Service:
		return "SERVICE"
	}
	return "INSTANCE"
}

// Event is one change.
type Event struct {
	Subject  Subject
	Node     string
	Old      State // empty if unknown
	State    State
	Priority uint8  // effective
	Reason   string // of the change, as in log and status
	Detail   string // the trackers that determine the priority, if any; for a verdict, the remedy
	Failure  string // of the previous master, if it is known to have caused a takeover
	Good     bool   // see pairverdict.News
	Moved    bool   // see pairverdict.Change
	Before   string // see pairverdict.Change.Before
	At       time.Time
	// Cause is set for a verdict that is not OK, and for an [[anycast]] block that is not well.
	Cause pairverdict.Cause
	// Again repeats the hooks even if this state was the last one delivered.
	Again bool
}

// Hook is a program to run on an event, a URL to notify, or both.
type Hook struct {
	// Command is the absolute path of a program and its arguments, or empty.
	Command []string
	// If Words is set, the program also gets the arguments that keepalived passes to its notify scripts: INSTANCE or
	// GROUP, the name, the state in capitals, the priority.
	Words bool
	User  string // the user that the program runs as
	// URL receives the event as JSON. It may be empty.
	URL string
	// Timeout limits the run time of the program, and each request to the URL. A program that exceeds it is killed with
	// all its children. Zero means that the program may run until the Notifier is closed.
	Timeout time.Duration
}

// Hooks are the hooks of a subject by state, in the order in which they run.
type Hooks map[State][]Hook

// arguments returns the command line of a hook.
func (h Hook) arguments(e Event) []string {
	if h.Words {
		return slices.Concat(h.Command, e.keepalivedArguments())
	}
	return h.Command
}

// keepalivedArguments returns the arguments that Hook.Words describes.
func (e Event) keepalivedArguments() []string {
	return []string{e.Subject.kind(), e.Subject.Name, e.State.upper(), strconv.Itoa(int(e.Priority))}
}

// environment returns the variables that describe the event to a program.
func (e Event) environment() []string {
	environment := []string{
		"HALDIR_TYPE=" + e.Subject.kind(),
		"HALDIR_NAME=" + e.Subject.Name,
		"HALDIR_STATE=" + e.State.upper(),
		"HALDIR_PRIORITY=" + strconv.Itoa(int(e.Priority)),
		"HALDIR_OLD_STATE=" + e.Old.upper(),
		"HALDIR_REASON=" + e.Reason,
		"HALDIR_DETAIL=" + e.Detail,
		"HALDIR_NODE=" + e.Node,
		"HALDIR_TIME=" + e.At.UTC().Format(time.RFC3339Nano),
		"HALDIR_TEXT=" + e.text(),
	}
	if e.Subject.Topic == Verdict || e.Subject.Anycast {
		environment = append(environment, "HALDIR_CAUSE="+e.Cause.Name, "HALDIR_CAUSE_NODE="+e.Cause.Node)
	}
	if e.Subject.Real != "" {
		environment = append(environment, "HALDIR_REAL="+e.Subject.Real)
	}
	return environment
}

// Body is the JSON that a URL receives.
type Body struct {
	Version   int       `json:"version"` // 1
	Type      string    `json:"type"`    // instance, group, anycast, service or real
	Name      string    `json:"name"`
	Real      string    `json:"real,omitempty"` // the real server of the service
	Node      string    `json:"node"`
	Old       State     `json:"old_state,omitempty"`
	State     State     `json:"state"`
	Priority  uint8     `json:"priority"`
	Reason    string    `json:"reason"`
	Detail    string    `json:"detail,omitempty"`
	Cause     api.Cause `json:"cause,omitempty"`
	CauseNode string    `json:"cause_node,omitempty"`
	Time      time.Time `json:"time"`
	// Text is the event in one line. Slack and Mattermost show it.
	Text string `json:"text"`
}

func (e Event) body() Body {
	return Body{
		Version:   1,
		Type:      strings.ToLower(e.Subject.kind()),
		Name:      e.Subject.Name,
		Real:      e.Subject.Real,
		Node:      e.Node,
		Old:       e.Old,
		State:     e.State,
		Priority:  e.Priority,
		Reason:    e.Reason,
		Detail:    e.Detail,
		Cause:     e.Cause.Name,
		CauseNode: e.Cause.Node,
		Time:      e.At.UTC(),
		Text:      escapes.Replace(e.text()),
	}
}

// meaning describes each state in words.
var meaning = map[State]string{
	Master:         "is master",
	Backup:         "is backup",
	Fault:          "is ineligible",
	Stop:           "has stopped",
	QuorumLost:     "has too few real servers",
	QuorumRegained: "has enough real servers again",
	Offered:        "is offered to the routers",
	Withdrawn:      "is withdrawn",
	RealDown:       "is down",
	RealUp:         "is up",
}

// escapes keeps Slack from interpreting parts of a text as links or mentions.
var escapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// text describes an event in one line: "web2: edge is master (master resigned)".
func (e Event) text() string {
	if e.Subject.Topic != OwnState {
		return e.verdictText()
	}
	text := e.Node + ": " + e.Subject.String() + " "
	switch {
	case e.State == Stop && e.Reason == string(vrrp.ReasonMaintenance):
		return text + "is in maintenance"
	case e.State == Backup && e.Reason == string(vrrp.ReasonNotLeader):
		return text + "is a replica (" + e.Reason + ")"
	case e.State == Master && e.Again: // the reason is that of an earlier takeover
		return text + "stays master after a split brain"
	case e.State == Master && e.Failure != "":
		return text + "is master after a failure: " + e.Failure
	}
	text += meaning[e.State]
	why := e.Reason
	if e.Detail != "" {
		why += ": " + e.Detail
	}
	if why != "" {
		text += " (" + why + ")"
	}
	return text
}

// Report is the result of the last delivery for a subject.
type Report struct {
	State State
	To    []string  // the paths of programs and the hosts of URLs
	At    time.Time // the start of the delivery
	Took  time.Duration
	// Running is set while hooks run. Took is not valid then.
	Running bool
	// Problem is the error of the hooks, or empty.
	Problem string
	// RetryAt is the time of the next attempt, or zero.
	RetryAt time.Time
}

// Abandoned reports whether the delivery has failed, and is not repeated.
func (r Report) Abandoned() bool { return r.Problem != "" && r.RetryAt.IsZero() }
