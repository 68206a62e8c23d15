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
		name            string
		w               io.Writer
		noColor, term   string
		redraw, colours bool
	}{
		{name: "terminal", w: tty, term: "xterm", redraw: true, colours: true},
		{name: "NO_COLOR", w: tty, noColor: "1", term: "xterm", redraw: true},
		{name: "dumb terminal", w: tty, term: "dumb"},
		{name: "file", w: file, term: "xterm"},
		{name: "buffer", w: &bytes.Buffer{}, term: "xterm"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv("NO_COLOR", test.noColor)
			t.Setenv("TERM", test.term)
			if got := colourful(test.w); got != test.colours {
				t.Errorf("colourful = %v, want %v", got, test.colours)
			}
			if got := isTerminal(test.w); got != test.redraw {
				t.Errorf("terminal = %v, want %v", got, test.redraw)
			}
		})
	}
}
