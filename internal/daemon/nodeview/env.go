package nodeview

import (
	"context"
	"log/slog"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/problems"
)

// Env is what a procedure needs besides the state of the node.
type Env struct {
	// Background is the context of work that no request waits for. It ends with the director.
	Background context.Context
	// Go starts a goroutine that the director waits for at its end.
	Go func(func())
	// Record adds an event to the journal. It never blocks.
	Record   func(journal.Event)
	Problems *problems.Set
	Log      *slog.Logger
}

// As returns the background context, with the given caller for the journal.
func (e Env) As(caller string) context.Context {
	return api.WithCaller(e.Background, func() api.Caller { return api.Caller{User: caller} })
}
