package nodeview

import (
	"context"
	"log/slog"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/problems"
)

// Env gives code that runs outside the director's loop, such as a handover or a reload, access to the director's
// goroutines, journal, problem list and log.
type Env struct {
	// Background is the context for work that no API request is waiting for. It's canceled when the director exits.
	Background context.Context
	// Go starts a goroutine that the director waits for before it exits.
	Go func(func())
	// Record adds an event to the journal. It never blocks.
	Record func(journal.Event)
	// Problems holds the node's ongoing problems, for the log and the status.
	Problems *problems.Set
	Log      *slog.Logger
}

// As returns the Background context with a caller attached, so that journal events show that name as their author.
func (e Env) As(caller string) context.Context {
	return api.WithCaller(e.Background, func() api.Caller { return api.Caller{User: caller} })
}
