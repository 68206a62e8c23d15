package vrrp

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// logQueueLen is how many log lines an asyncHandler queues before it starts dropping them.
const logQueueLen = 256

// asyncHandler is a slog.Handler that never blocks. Another goroutine writes the lines. If that goroutine cannot keep
// up, lines are dropped and counted.
type asyncHandler struct {
	slog.Handler // writes the lines
	queue        chan slog.Record
	lost         atomic.Int64 // the number of lines dropped since the last one that was written
}

func newAsyncHandler(next slog.Handler) *asyncHandler {
	return &asyncHandler{Handler: next, queue: make(chan slog.Record, logQueueLen)}
}

func (h *asyncHandler) Handle(_ context.Context, r slog.Record) error {
	select {
	case h.queue <- r.Clone():
	default:
		h.lost.Add(1)
	}
	return nil
}

// WithAttrs and WithGroup are unused: the Speaker derives no loggers.
func (h *asyncHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h *asyncHandler) WithGroup(string) slog.Handler      { return h }

// run writes lines until stop is called, and then writes the lines that are still queued.
func (h *asyncHandler) run() {
	for r := range h.queue {
		if lost := h.lost.Swap(0); lost > 0 {
			r.AddAttrs(slog.Int64("lines_lost", lost))
		}
		_ = h.Handler.Handle(context.Background(), r) // a failing log cannot be reported
	}
}

// stop makes run return once it has written the queued lines. Nothing may be logged afterward. Only the loop logs, so
// call stop after the loop has exited.
func (h *asyncHandler) stop() { close(h.queue) }
