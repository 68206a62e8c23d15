package logqueue

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// reader stands for the reader of a log.
type reader struct {
	open   chan struct{} // a write waits until it is closed
	err    error
	writes []string
}

func (r *reader) Write(p []byte) (int, error) {
	<-r.open
	if r.err != nil {
		return 0, r.err
	}
	r.writes = append(r.writes, string(p))
	return len(p), nil
}

func blockedQueue() (*Queue, *reader) {
	r := &reader{open: make(chan struct{})}
	report := func(dropped int) { fmt.Fprintln(r, "dropped", dropped) }
	return New(r, report), r
}

func flush(t *testing.T, q *Queue) {
	t.Helper()
	if err := q.Flush(time.Second); err != nil {
		t.Fatal(err)
	}
}

func TestFullQueueDropsLinesAndReportsThemInTheirPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := blockedQueue()
		fmt.Fprintln(q, "first")
		synctest.Wait()
		line := strings.Repeat("x", 1023) + "\n"
		kept := capacity / len(line)
		for range kept + 7 {
			fmt.Fprint(q, line)
		}
		close(r.open)
		flush(t, q)
		fmt.Fprintln(q, "last")
		flush(t, q)
		got := strings.Join(r.writes, "")
		want := "first\n" + strings.Repeat(line, kept) + "dropped 7\nlast\n"
		if got != want {
			t.Errorf("the log has %d bytes, and ends with %q", len(got), got[len(got)-30:])
		}
	})
}

func TestLinesThatCannotBeWrittenAreReportedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := blockedQueue()
		r.err = syscall.ENOSPC
		close(r.open)
		for range 3 {
			fmt.Fprintln(q, "lost")
			flush(t, q)
		}
		r.err = nil
		fmt.Fprintln(q, "kept")
		flush(t, q)
		if want := []string{"kept\n", "dropped 3\n"}; !slices.Equal(r.writes, want) {
			t.Errorf("the log has %q, want %q", r.writes, want)
		}
	})
}

func TestFlushWaitsOnlyOnceForABlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := blockedQueue()
		defer close(r.open)
		fmt.Fprintln(q, "line")
		began := time.Now()
		for range 2 {
			if err := q.Flush(time.Second); !errors.Is(err, ErrBlocked) {
				t.Errorf("Flush = %v, want %v", err, ErrBlocked)
			}
		}
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited for %v, want 1s", waited)
		}
	})
}

func TestWritesHoldWholeLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := blockedQueue()
		fmt.Fprintln(q, "first")
		synctest.Wait()
		half := strings.Repeat("x", atomicWrite/2-1) + "\n"
		long := strings.Repeat("x", atomicWrite) + "\n"
		for _, line := range []string{half, half, half, long, half} {
			fmt.Fprint(q, line)
		}
		close(r.open)
		flush(t, q)
		if !slices.Equal(r.writes, []string{"first\n", half + half, half, long, half}) {
			t.Errorf("the lines were split wrongly into %d writes", len(r.writes))
		}
	})
}
