package safetext

import (
	"strings"
	"testing"
)

func TestLine(t *testing.T) {
	tests := []struct {
		in, want string
		most     int
	}{
		{"plain", "plain", 5},
		{"two\r\nlines\r\n", "two..lines", 20},
		{"\x1b[31mred\xff\x00", ".[31mred..", 20},
		{"a\u202eb\u2028c", "a.b.c", 20},
		{"äää", "ä…", 3},
		{"", "", 0},
	}
	for _, c := range tests {
		got := Line(c.in, c.most)
		if got != c.want || !IsLine(got) {
			t.Errorf("Line(%q, %d) = %q, want %q", c.in, c.most, got, c.want)
		}
	}
	if !IsLine("what JSON has for a broken character: \ufffd") {
		t.Error("a text that another version sends is refused")
	}
	if IsLine("a\nb") || IsLine("\x1b") {
		t.Error("control characters are taken for a line")
	}
	if got := Lines("a\x1b\nb\n", 100); got != "a.\nb" {
		t.Errorf("Lines = %q", got)
	}
	if got := Lines(strings.Repeat("x", 100), 10); len(got) != 10 {
		t.Errorf("Lines has %d bytes, want 10", len(got))
	}
}
