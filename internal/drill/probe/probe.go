// Package probe measures a pair like a client: it sends requests to the services at an even pace and records every
// result. Failures while the probe itself was delayed or had no network do not count.
//
// A drill uses a Prober. The function On returns a Prober that sends from the drill's own process. A Server accepts a
// probe on a different machine, which runs a Visit. The Server and the Visit authenticate each other with a shared Key.
package probe

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
)

// Prober is a probe for a drill.
type Prober interface {
	// Start starts to send requests, and returns when every target has answered.
	Start(ctx context.Context, o Options) error
	Progress() Progress
	// BeforeReturn opens a second set of lasting connections in the background, for the step report.StepReturn. Further
	// calls do nothing.
	BeforeReturn()
	// Stop sends no more requests, waits for the last answers and returns the measurements. Their times are based on the
	// clock of this machine. It also returns how much the clock of the probe differed.
	Stop(ctx context.Context) (report.Clients, []report.Clock, error)
}

// Progress summarizes the results so far.
type Progress struct {
	Sent     uint64 `json:"sent"`
	Answered uint64 `json:"answered"`
	Failed   uint64 `json:"failed"`
	// Calm is how long all requests have succeeded. A new failure changes it within a quarter of the timeout.
	Calm time.Duration `json:"calm_ns"`
	// Silent is the time since the last message of a remote probe.
	Silent time.Duration `json:"-"`
}
