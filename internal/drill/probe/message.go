package probe

import (
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
)

const (
	// Port is the TCP port on which a drill accepts its probe.
	Port = 9514
	// beatEvery is how often a probe asks for orders. Each answer proves that the probe reaches the drill, and contains
	// the time on the drill's clock.
	beatEvery = 50 * time.Millisecond
	// seekEvery is how often a probe tries to find a drill. The probe gives up on a drill that has not begun yet if that
	// drill is silent for lostAfter.
	seekEvery = time.Second
	lostAfter = 3 * time.Second
	// missedAfter is how long a running drill may be silent before the probe prints a message.
	missedAfter = 2 * time.Second
	// beatTimeout is how long an answer may take.
	beatTimeout = time.Second

	beatPath    = "/v1/beat"
	resultsPath = "/v1/account"
	// maxOrder is the maximum size of an answer to a probe in bytes.
	maxOrder = 1 << 20
	// maxResults is the maximum size of the results in bytes.
	maxResults = 32 << 20

	// The maximum lengths of the texts in received messages.
	maxNodeName = 100
	maxProblem  = 500
	maxResult   = 100
	maxReason   = 1000
)

// beat is the heartbeat that a probe sends to the drill. The answer is an order.
type beat struct {
	ID   string `json:"id"`   // unique for each probe
	Node string `json:"node"` // its machine
	// Sending is set when every target has answered.
	Sending  bool     `json:"sending"`
	Progress Progress `json:"progress"`
	// Problem is the reason why the probe cannot send, if any.
	Problem string `json:"problem,omitempty"`
	// Waits is set until the probe has the result of the drill, if it wants that.
	Waits bool `json:"waits,omitempty"`
}

// Conclusion is the result of a drill, and its reason.
type Conclusion struct {
	Result report.Result `json:"result"`
	Reason string        `json:"reason"`
}

// order is the answer to a beat.
type order struct {
	Now time.Time `json:"now"` // at the drill
	// Probe makes the probe send requests. Without it the probe waits.
	Probe *Options `json:"probe,omitempty"`
	// BeforeReturn makes the probe call Prober.BeforeReturn.
	BeforeReturn bool `json:"before_return,omitempty"`
	// Stop makes the probe deliver its results.
	Stop bool `json:"stop,omitempty"`
	// Conclusion is set at the end.
	Conclusion *Conclusion `json:"conclusion,omitempty"`
}

// results contains the measurements of a probe. Times are based on the drill's clock.
type results struct {
	ID      string         `json:"id"`
	Clients report.Clients `json:"clients"`
	Clock   report.Clock   `json:"clock"`
	Problem string         `json:"problem,omitempty"`
}
