package supervisor

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"
)

// Message is a message between two processes: a kind and a body in JSON.
type Message struct {
	Kind string          `json:"kind"`
	Body json.RawMessage `json:"body,omitempty"`
}

// parseMessage separates the kind of a message from its body. If the message has the exact form that an outbox writes,
// parseMessage skips parsing the body, which Decode will parse anyway.
func parseMessage(data []byte) (m Message, err error) {
	rest, hasPrefix := bytes.CutPrefix(data, []byte(`{"kind":"`))
	rest, hasSuffix := bytes.CutSuffix(rest, []byte(`}`))
	kind, body, hasBody := bytes.Cut(rest, []byte(`","body":`))
	outboxForm := hasPrefix && hasSuffix && hasBody
	plainKind := !bytes.ContainsAny(kind, `"\`) // one JSON string, without escapes
	if outboxForm && plainKind {
		return Message{Kind: string(kind), Body: body}, nil
	}
	err = json.Unmarshal(data, &m)
	return m, err
}

// Decode fills v from the message's body.
func (m Message) Decode(v any) error {
	if err := json.Unmarshal(m.Body, v); err != nil {
		return fmt.Errorf("decoding a %q message: %w", m.Kind, err)
	}
	return nil
}

// Handle calls f with the decoded body of a message.
func Handle[T any](m Message, f func(T)) error {
	var body T
	if err := m.Decode(&body); err != nil {
		return err
	}
	f(body)
	return nil
}

// ErrClosed is returned by a closed Link.
var ErrClosed = errors.New("link closed")

// Link carries messages between two processes.
//
// Send never blocks. A new message replaces an undelivered one of the same kind and key, so a slow
// or dead peer costs a limited amount of memory and misses only outdated messages.
type Link interface {
	// Send queues body, encoded as JSON, for the peer. It fails if body cannot be encoded or if
	// the link is closed.
	Send(kind, key string, body any) error
	// Receive returns the channel of messages from the peer, which is closed when the link ends.
	Receive() <-chan Message
	// Close ends the link. Queued messages are lost.
	Close() error
}

// KindHello is the kind of the first message that a process sends to each of its peers. The peer
// answers with everything that the new process must know. The body is Hello.
const KindHello = "hello"

// Hello introduces a process that has just started.
type Hello struct {
	PID int `json:"pid"`
	// Down is the time from the death of the previous process to this hello; 0 for the first
	// process.
	Down time.Duration `json:"down_ns,omitempty"`
	// Replaced is true if an upgrade ended the previous process.
	Replaced bool `json:"replaced,omitempty"`
}

// diedVariable gives a restarted process the time at which its predecessor died, in Unix nanoseconds.
const diedVariable = "HALDIR_PREDECESSOR_DIED"

// replacedVariable is set if an upgrade ended the predecessor.
const replacedVariable = "HALDIR_PREDECESSOR_REPLACED"

// maxDown is the longest plausible time without a process. A longer one means that the clock was
// set.
const maxDown = time.Hour

// NewHello returns the hello of this process at the present time.
func NewHello() Hello {
	h := hello(os.Getpid(), os.Getenv(diedVariable), time.Now())
	h.Replaced = os.Getenv(replacedVariable) != ""
	return h
}

// Restarted reports whether this process has a predecessor.
func Restarted() bool { return os.Getenv(diedVariable) != "" }

// hello returns the hello of a process. The argument died is the value of diedVariable, which may be empty.
func hello(pid int, died string, now time.Time) Hello {
	h := Hello{PID: pid}
	ns, err := strconv.ParseInt(died, 10, 64)
	if err != nil {
		return h
	}
	diedAt := time.Unix(0, ns)
	down := now.Sub(diedAt)
	if down > 0 && down < maxDown {
		h.Down = down
	}
	return h
}

// DiedEnvironment returns the environment variable that tells the successor of a process when that
// process died.
func DiedEnvironment(at time.Time) string {
	return diedVariable + "=" + strconv.FormatInt(at.UnixNano(), 10)
}

// KindChildren is the kind of the message by which the supervisor sends the state of the
// processes to the director. Its body is Children.
const KindChildren = "children"

// Children is the state of a node's processes as the supervisor sees them.
type Children struct {
	Supervisor int       `json:"supervisor"` // process id
	Since      time.Time `json:"since"`      // when it started, or last switched to another program
	// Problem is the reason why the last upgrade was undone. It is empty if the upgrade was not undone.
	Problem  string  `json:"problem,omitempty"`
	Children []Child `json:"children"`
}

// Of returns the state of the process with a role.
func (c Children) Of(role Role) Child {
	for _, child := range c.Children {
		if child.Role == role {
			return child
		}
	}
	return Child{Role: role}
}

// Child is the state of one process.
type Child struct {
	Role Role `json:"role"`
	PID  int  `json:"pid"` // 0 if it is not running
	// Since is when it started or, if it is not running, when it ended.
	Since    time.Time `json:"since"`
	Restarts int       `json:"restarts"`
	// LastExit is how the previous process ended, such as "signal: killed".
	LastExit string `json:"last_exit,omitempty"`
	// Down is how long the role was without a process before the last restart.
	Down time.Duration `json:"down_ns"`
	// Scheduling is the policy according to the kernel, with the reason if real-time scheduling
	// was refused.
	Scheduling string `json:"scheduling"`
}
