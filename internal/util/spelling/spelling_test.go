package spelling

import (
	"testing"
)

func TestNearest(t *testing.T) {
	candidates := []string{"addresses", "interval", "interface", "rr", "wrr"}
	tests := map[string]string{
		"adresses":   "addresses",
		"address":    "addresses",
		"Interval":   "interval",
		"intrevals":  "interval",
		"itnerface":  "interface",
		"interfaces": "interface",
		"r":          "rr",
		"xyz":        "",
		"":           "",
		"a-very-long-word-that-is-longer-than-any-key-of-any-schema-could-ever-be": "",
	}
	for word, want := range tests {
		if got := Nearest(word, candidates); got != want {
			t.Errorf("Nearest(%q) = %q, want %q", word, got, want)
		}
	}
}

func TestDistance(t *testing.T) {
	tests := []struct {
		a, b string
		want int
	}{
		{"", "", 0},
		{"", "ab", 2},
		{"ab", "AB", 0},
		{"ab", "ba", 1},
		{"kitten", "sitting", 3},
		{"name", "nmae", 1},
	}
	for _, test := range tests {
		if got := distance(test.a, test.b); got != test.want {
			t.Errorf("distance(%q, %q) = %d, want %d", test.a, test.b, got, test.want)
		}
	}
}
