package syntax

import "strings"

// scanner finds where the words and strings of a TOML text end.
type scanner struct {
	text string
	at   uint32 // the offset of the next byte to read
}

// endOfText is what peek returns after the last byte. Parse refuses a text that contains it.
const endOfText = 0

// peek returns the next byte without reading it.
func (s *scanner) peek() byte {
	if int(s.at) == len(s.text) {
		return endOfText
	}
	return s.text[s.at]
}

// skipAll skips all bytes that are in chars.
func (s *scanner) skipAll(chars string) {
	for strings.IndexByte(chars, s.peek()) >= 0 {
		s.at++
	}
}

// skipSeparators skips to the next header, key, value or closing bracket.
func (s *scanner) skipSeparators() {
	for {
		s.skipAll(" \t\r\n,")
		if s.peek() != '#' {
			return
		}
		s.skipLine()
	}
}

// skipLine skips to the start of the next line.
func (s *scanner) skipLine() {
	line, _, _ := strings.Cut(s.text[s.at:], "\n")
	s.at = uint32(min(int(s.at)+len(line)+1, len(s.text)))
}

// atHeader reports whether the next byte is a bracket at the start of a line.
func (s *scanner) atHeader() bool { return s.peek() == '[' && s.atLineStart() }

// atLineStart reports whether only blanks come before the next byte on its line.
func (s *scanner) atLineStart() bool {
	before := strings.TrimRight(s.text[:s.at], " \t")
	return before == "" || strings.HasSuffix(before, "\n")
}

// hasElement skips to the next element of a list or table. If there is none, it skips the closing bracket.
func (s *scanner) hasElement(closing byte) bool {
	s.skipSeparators()
	if s.peek() == closing {
		s.at++
		return false
	}
	return s.peek() != endOfText
}

// skipString skips a string of any of TOML's four kinds, and reports whether there was one.
func (s *scanner) skipString() bool {
	rest := s.text[s.at:]
	for _, quote := range [...]string{`"""`, "'''", `"`, "'"} {
		if !strings.HasPrefix(rest, quote) {
			continue
		}
		end := len(quote)
		for ; end < len(rest) && !strings.HasPrefix(rest[end:], quote); end++ {
			if rest[end] == '\\' && quote[0] == '"' {
				end++ // skip the escaped character
			}
		}
		s.at += uint32(min(end+len(quote), len(rest)))
		if len(quote) > 1 {
			s.skipAll(quote[:1]) // the content may end with quotes
		}
		return true
	}
	return false
}

// word reads a value without quotes. Even in an invalid text, it reads at least one byte if there is any left.
func (s *scanner) word() string {
	rest := s.text[s.at:]
	if end := strings.IndexAny(rest, ",]}#\n"); end >= 0 {
		rest = rest[:max(end, 1)]
	}
	s.at += uint32(len(rest))
	word := strings.TrimRight(rest, " \t\r")
	if word != "" {
		s.at -= uint32(len(rest) - len(word))
	}
	return word
}

// keyPart reads one part of a dotted key with the blanks around it, and returns its name and offset.
func (s *scanner) keyPart() (name string, at uint32) {
	s.skipAll(" \t")
	at = s.at
	if s.skipString() {
		name = unquote(s.text[at:s.at])
	} else {
		s.skipAll(bareKeyChars)
		name = s.text[at:s.at]
	}
	s.skipAll(" \t")
	return name, at
}

// unquote returns the content of a quoted key. If the key is invalid, decodePiece reports that.
func unquote(key string) string {
	values, _ := decode("k = " + key)
	table, _ := values.(map[string]any)
	name, _ := table["k"].(string)
	return name
}
