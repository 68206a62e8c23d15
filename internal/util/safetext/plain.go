// Package safetext decodes text files as editors save them, and makes untrusted text safe to store and print. Text from
// servers, scripts, operators and other nodes ends up on terminals, and in logs, metrics and files.
package safetext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Line returns text as one printable line. Text that is longer than maxBytes is cut and ends with an ellipsis.
func Line(text string, maxBytes int) string {
	text = strings.TrimRight(text, "\r\n")
	if len(text) <= maxBytes {
		return strings.Map(visible, text)
	}
	end := maxBytes
	for end > 0 && !utf8.RuneStart(text[end]) { // do not cut within a character
		end--
	}
	return strings.Map(visible, text[:end]) + "…"
}

// Lines cuts text to the given number of bytes, and makes each line printable.
func Lines(text string, maxBytes int) string {
	text = text[:min(len(text), maxBytes)]
	text = strings.TrimRight(text, "\r\n")
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = strings.Map(visible, line)
	}
	return strings.Join(lines, "\n")
}

// IsLine reports whether text is one printable line.
func IsLine(text string) bool {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	return !strings.ContainsFunc(text, unprintable)
}

// visible returns r, or a dot if r is not printable.
func visible(r rune) rune {
	if r == utf8.RuneError || !unicode.IsPrint(r) {
		return '.'
	}
	return r
}

// List returns the first twelve names, followed by the number of omitted names.
func List(names []string) string {
	const maxNames = 12
	return phrase.List(names, maxNames)
}
