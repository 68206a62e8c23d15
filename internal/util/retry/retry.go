// Package retry repeats work that may fail, and logs each error once.
package retry

import (
	"context"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Forever calls run until ctx ends. After an error it waits for a second, and logs the error if it differs from the
// last one.
func Forever(ctx context.Context, log *slog.Logger, what string, run func(context.Context) error) {
	var last LastError
	for ctx.Err() == nil {
		err := run(ctx)
		if err == nil {
			continue
		}
		isNew := last.Record(err)
		if isNew {
			log.Warn(what+" failed; retrying", "error", err)
		}
		_ = syncx.Sleep(ctx, time.Second)
	}
}

// LastError remembers how the last attempt at something ended.
type LastError struct{ err error }

// Record records the result of an attempt. It reports whether err is an error whose text differs from the last one,
// so that the caller can log each error once.
func (l *LastError) Record(err error) (isNew bool) {
	if err != nil {
		isNew = l.err == nil || l.err.Error() != err.Error()
	}
	l.err = err
	return isNew
}

// Err returns the error of the last attempt, or nil after a success.
func (l *LastError) Err() error { return l.err }

// Text returns the text of that error. It is empty after a success.
func (l *LastError) Text() string {
	if l.err == nil {
		return ""
	}
	return l.err.Error()
}
