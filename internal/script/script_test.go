package script

import (
	"strings"
	"testing"
)

func TestOutputIsCutToALine(t *testing.T) {
	tests := map[string]string{
		"":                       "",
		" a\nb":                  "a",
		"\x1b[31mred":            ".[31mred",
		strings.Repeat("x", 300): strings.Repeat("x", 200) + "…",
		"\xff":                   ".",
	}
	for output, want := range tests {
		if got := FirstLine([]byte(output)); got != want {
			t.Errorf("%q becomes %q, want %q", output, got, want)
		}
	}
}
