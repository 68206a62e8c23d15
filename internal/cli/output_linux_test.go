package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestColoursNeedATerminal(t *testing.T) {
	_, tty := testenv.Terminal(t)
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	tests := []struct {
		name          string
		w             io.Writer
		noColor, term string
		redraw, want  bool
	}{
		{"terminal", tty, "", "xterm", true, true},
		{"NO_COLOR", tty, "1", "xterm", true, false},
		{"dumb terminal", tty, "", "dumb", false, false},
		{"file", file, "", "xterm", false, false},
		{"buffer", &bytes.Buffer{}, "", "xterm", false, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv("NO_COLOR", test.noColor)
			t.Setenv("TERM", test.term)
			if got := colourful(test.w); got != test.want {
				t.Errorf("colourful = %v, want %v", got, test.want)
			}
			if got := isTerminal(test.w); got != test.redraw {
				t.Errorf("terminal = %v, want %v", got, test.redraw)
			}
		})
	}
}
