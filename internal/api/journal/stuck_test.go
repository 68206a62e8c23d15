package journal

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/statefile"
)

func TestStuckWriteIsReportedUntilItEnds(t *testing.T) {
	for _, result := range []error{nil, syscall.ENOSPC} {
		synctest.Test(t, func(t *testing.T) {
			j := New(Path(t.TempDir()))
			disk := make(chan struct{})
			j.store = func(string, []Event) error {
				<-disk
				return result
			}
			j.Start()
			defer j.Close(time.Second)
			j.Add(Event{At: time.Now(), Kind: KindStart})
			ctx, cancel := context.WithTimeout(t.Context(), statefile.WriteTimeout)
			defer cancel()
			if err := j.Wait(ctx); !errors.Is(err, statefile.ErrStuck) {
				t.Errorf("Wait = %v, want %v", err, statefile.ErrStuck)
			}
			stuck := "writing " + j.path + ": the disk does not answer"
			if got, _ := j.Trouble(); got != stuck {
				t.Errorf("Trouble = %q, want %q", got, stuck)
			}
			close(disk)
			if err := j.Wait(t.Context()); err != nil {
				t.Errorf("Wait = %v after a write that ended with %v", err, result)
			}
			if got, _ := j.Trouble(); got == stuck {
				t.Errorf("Trouble = %q after the write has ended", got)
			}
		})
	}
}
