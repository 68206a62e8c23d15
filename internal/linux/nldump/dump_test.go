package nldump_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

func TestWholeRetriesInterruptedReads(t *testing.T) {
	calls := 0
	got, err := nldump.Whole(t.Context(), func() ([]int, error) {
		calls++
		if calls < 5 {
			return []int{calls}, fmt.Errorf("listing: %w", nldump.ErrInterrupted)
		}
		return []int{calls, calls}, nil
	})
	if err != nil || len(got) != 2 {
		t.Errorf("got %v, %v, want the fifth list", got, err)
	}
	calls = 0
	got, err = nldump.Whole(t.Context(), func() ([]int, error) {
		calls++
		return []int{1}, nldump.ErrInterrupted
	})
	if !errors.Is(err, nldump.ErrInterrupted) || got != nil || calls != nldump.Attempts {
		t.Errorf("got %v, %v after %d calls, want an error after %d", got, err, calls, nldump.Attempts)
	}
}

func TestWholeEndsWithOtherErrorsAndTheContext(t *testing.T) {
	broken := errors.New("broken")
	calls := 0
	failing := func() ([]int, error) {
		calls++
		return []int{1}, broken
	}
	got, err := nldump.Whole(t.Context(), failing)
	if !errors.Is(err, broken) || got != nil || calls != 1 {
		t.Errorf("got %v, %v after %d calls, want %v after one", got, err, calls, broken)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancelling := func() ([]int, error) {
		cancel()
		return nil, nldump.ErrInterrupted
	}
	if _, err := nldump.Whole(ctx, cancelling); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v after a cancellation", err)
	}
}

func TestUniqueKeepsTheFirst(t *testing.T) {
	firstLetter := func(s string) byte { return s[0] }
	got := nldump.Unique([]string{"a1", "b1", "a2", "c1", "b2"}, firstLetter)
	if !slices.Equal(got, []string{"a1", "b1", "c1"}) {
		t.Errorf("got %v", got)
	}
}
