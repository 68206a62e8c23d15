package retry

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestForeverLogsAnErrorOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		var log strings.Builder
		began := time.Now()
		calls := 0
		logger := slog.New(slog.NewTextHandler(&log, nil))
		Forever(ctx, logger, "listening", func(context.Context) error {
			calls++
			switch calls {
			case 1, 2:
				return errors.New("no interface")
			case 3:
				return nil
			case 4:
				return errors.New("no address")
			}
			end()
			return nil
		})
		if took := time.Since(began); calls != 5 || took != 3*time.Second {
			t.Errorf("%d calls within %v, want 5 within 3s: a second after each error", calls, took)
		}
		got := log.String()
		warnings := strings.Count(got, "listening failed; retrying")
		aboutInterface := strings.Count(got, "no interface")
		if warnings != 2 || aboutInterface != 1 {
			t.Errorf("unexpected log, want each error once:\n%s", got)
		}
	})
}

func TestLastErrorReportsEachErrorOnce(t *testing.T) {
	var last LastError
	full := errors.New("disk full")
	gone := errors.New("no such disk")
	attempts := []struct {
		err   error
		isNew bool
	}{
		{full, true},
		{full, false},
		{gone, true},
		{nil, false},
		{gone, true},
	}
	for i, attempt := range attempts {
		if isNew := last.Record(attempt.err); isNew != attempt.isNew {
			t.Errorf("attempt %d, %v: Record = %v", i, attempt.err, isNew)
		}
	}
	if !errors.Is(last.Err(), gone) {
		t.Errorf("the last error is %v", last.Err())
	}
}
