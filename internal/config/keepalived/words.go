package keepalived

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// token is a word or a brace.
type token struct {
	text  string
	brace bool
}

// decode returns the lines of a file. Like keepalived, it doesn't convert bytes that aren't UTF-8, because that would
// change a password or a path.
func decode(name string, data []byte) ([]string, error) {
	text := strings.ReplaceAll(safetext.Decode(string(data)), "\r\n", "\n")
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		inside := strings.TrimFunc(line, func(r rune) bool { return r <= ' ' })
		if strings.Contains(inside, "\r") {
			return nil, fmt.Errorf("%v: there's a carriage return inside this line: "+
				"save the file with LF or CRLF line endings", Place{name, i + 1})
		}
	}
	return lines, nil
}

// isUTF8 reports whether a line is UTF-8, even after its escape sequences are decoded.
func isUTF8(line string) bool {
	isInvalid := func(t token) bool { return !utf8.ValidString(t.text) }
	tokens, _ := split(line)
	return !slices.ContainsFunc(tokens, isInvalid)
}

// uncomment removes a comment, which can begin anywhere outside of double quotes.
func uncomment(line string) string {
	quoted := false
	for i := 0; i < len(line); i++ {
		c := line[i]
		isCommentMark := c == '#' || c == '!'
		switch {
		case c == '\\':
			i++ // skip the escaped character
		case c == '"':
			quoted = !quoted
		case isCommentMark && !quoted:
			return line[:i]
		}
	}
	return line
}

// escapingKeywords are the keywords whose arguments can have single quotes and escape sequences. Anywhere else,
// keepalived takes single quotes and backslashes literally.
var escapingKeywords = strings.Fields(`script misc_path regex notify notify_master notify_backup notify_fault
	notify_stop notify_deleted notify_master_rx_lower_pri notify_up notify_down quorum_up quorum_down startup_script
	shutdown_script notify_fifo_script vrrp_notify_fifo_script lvs_notify_fifo_script`)

// split divides a line into words and braces. If a quotation mark is unpaired, complete is false, and the tokens end
// with the last one that keepalived uses.
func split(line string) (tokens []token, complete bool) {
	keyword := 0 // the index of the token that begins the current statement
	for {
		line = trimBlanks(line)
		if line == "" || startsComment(line) {
			return tokens, true
		}
		if isBrace(line[0]) {
			tokens = append(tokens, token{text: line[:1], brace: true})
			keyword = len(tokens)
			line = line[1:]
			continue
		}

		var word string
		escapes := keyword < len(tokens) && slices.Contains(escapingKeywords, tokens[keyword].text)
		if escapes {
			word, line, complete = escapedWord(line, "{}")
		} else {
			word, line, complete = plainWord(line)
		}
		if !complete {
			if escapes || len(tokens) == keyword+1 { // the keyword is useless without this argument
				tokens = tokens[:keyword]
			}
			return tokens, false
		}
		tokens = append(tokens, token{text: word})
	}
}

// startsComment reports whether keepalived stops reading a line here. Outside of double quotes, a backslash doesn't
// protect a comment mark.
func startsComment(s string) bool {
	s = strings.TrimPrefix(s, `\`)
	return strings.HasPrefix(s, "#") || strings.HasPrefix(s, "!")
}

// plainWord cuts the first word off a text. Text in double quotes is a word of its own, even without a space next to
// it. The result complete is false if the closing quotation mark is missing.
func plainWord(s string) (word, rest string, complete bool) {
	if s[0] == '"' {
		return strings.Cut(s[1:], `"`)
	}
	end := 0
	for end < len(s) && !isBlank(s[end]) && !isBrace(s[end]) && s[end] != '"' && !startsComment(s[end:]) {
		end++
	}
	return s[:end], s[end:], true
}

// escapedWord is like plainWord, but reads the word much as a shell would: both kinds of quotes keep it together, and a
// backslash begins an escape sequence. Outside of quotes, the word also ends before any of the bytes in stops.
func escapedWord(s, stops string) (word, rest string, complete bool) {
	var text strings.Builder
	var quote byte // the quotation mark that began the current string; zero outside of a string
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '\\' && i+1 == len(s):
			return text.String(), "", false
		case c == '\\':
			decoded, used := unescape(s[i+1:])
			text.WriteByte(decoded)
			i += used
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			text.WriteByte(c)
		case c == '"' || c == '\'':
			quote = c
		case isBlank(c) || strings.IndexByte(stops, c) >= 0:
			return text.String(), s[i:], true
		default:
			text.WriteByte(c)
		}
	}
	return text.String(), "", quote == 0
}

func isBrace(c byte) bool { return c == '{' || c == '}' }

func trimBlanks(s string) string {
	for s != "" && isBlank(s[0]) {
		s = s[1:]
	}
	return s
}

// isBlank reports whether a character separates words.
func isBlank(c byte) bool { return c == ' ' || c == '\t' || c == '\v' || c == '\f' }

// unescape decodes the escape sequence after a backslash. It returns the byte that the sequence stands for, and the
// number of bytes read.
func unescape(s string) (byte, int) {
	const letters = "abEfnrtv"
	const controls = "\a\b\x1b\f\n\r\t\v" // in the order of letters
	if i := strings.IndexByte(letters, s[0]); i >= 0 {
		return controls[i], 1
	}
	if s[0] == 'c' && len(s) > 1 { // as in \cA for Ctrl-A
		return s[1] & 0x1f, 2
	}
	if m := numericEscape().FindStringSubmatch(s); m != nil {
		digits, base := m[1], 8
		if digits == "" {
			digits, base = m[2][max(len(m[2])-2, 0):], 16
		}
		n, _ := strconv.ParseUint(digits, base, 16) // cannot fail
		return byte(n), len(m[0])
	}
	return s[0], 1
}

// numericEscape matches an octal or a hexadecimal number. Only its lowest byte counts.
var numericEscape = lazyregexp.New(`^(?:([0-7]{1,3})|x([0-9a-fA-F]+))`)

// command divides the text of a command into the program and its arguments. The result complete is false if the text
// ends inside quotes or with a backslash.
func command(text string) (words []string, complete bool) {
	complete = true
	for text = trimBlanks(text); text != ""; text = trimBlanks(text) {
		var word string
		word, text, complete = escapedWord(text, "")
		words = append(words, word)
	}
	return words, complete
}

// queue holds the words of a line that were not read yet.
type queue []string

// peek returns the next word, or "" at the end.
func (q queue) peek() string {
	if len(q) == 0 {
		return ""
	}
	return q[0]
}

// next is like peek, but removes the word.
func (q *queue) next() string {
	word := q.peek()
	if len(*q) > 0 {
		*q = (*q)[1:]
	}
	return word
}
