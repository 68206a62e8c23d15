package syntax

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Source is a text in which positions are looked up.
type Source struct {
	Text  string
	lines []int // the offset of each line, computed when first used
}

// Line returns the number of the line that contains the byte at offset, counted from 1. It caches the line offsets,
// because a file of 16 MiB can have 100,000 findings.
func (s *Source) Line(offset int) int {
	if s.lines == nil {
		count := 1 + strings.Count(s.Text, "\n")
		s.lines = make([]int, 1, count) // the first line begins at 0
		for i := range len(s.Text) {
			if s.Text[i] == '\n' {
				s.lines = append(s.lines, i+1)
			}
		}
	}
	linesBegun, _ := slices.BinarySearch(s.lines, offset+1) // counts the lines that begin at or before offset
	return linesBegun
}

// Position converts a byte offset to line and column, which both start at 1. Columns count
// characters.
func (s *Source) Position(offset int) (line, column int) {
	offset = min(max(offset, 0), len(s.Text))
	line = s.Line(offset)
	lineStart := s.lines[line-1]
	column = 1 + utf8.RuneCountInString(s.Text[lineStart:offset])
	return line, column
}

// Shorten returns the part of a text that fits into a message.
func Shorten(text string) string {
	const maxRunes = 60
	text, _, truncated := strings.Cut(text, "\n")
	text = strings.TrimRight(text, "\r")
	if runes := []rune(text); len(runes) > maxRunes {
		text = string(runes[:maxRunes])
		truncated = true
	}
	if truncated {
		text += "…"
	}
	return text
}
