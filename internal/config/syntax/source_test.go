package syntax

import (
	"strings"
	"testing"
	"time"
)

// A large file may have a mistake in each of its blocks.
func TestPositionsInALargeFileAreFoundQuickly(t *testing.T) {
	const lines = 1 << 20
	s := &Source{Text: strings.Repeat("weight = 1 # ä\n", lines)}
	began := time.Now()
	for range 20000 {
		line, column := s.Position(len(s.Text) - 1)
		if line != lines || column != 15 {
			t.Fatalf("line %d, column %d", line, column)
		}
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("took %v", took)
	}
}

func TestPosition(t *testing.T) {
	src := &Source{Text: "ab\nçd\n\nx"}
	type position struct{ line, column int }
	tests := map[int]position{ // by offset
		0:   {1, 1},
		2:   {1, 3},
		3:   {2, 1},
		5:   {2, 2},
		6:   {2, 3},
		7:   {3, 1},
		8:   {4, 1},
		9:   {4, 2},
		-5:  {1, 1},
		100: {4, 2},
	}
	for offset, want := range tests {
		line, column := src.Position(offset)
		got := position{line, column}
		if got != want {
			t.Errorf("position(%d) = %v, want %v", offset, got, want)
		}
	}
}
