package keepalived

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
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
	return !slices.ContainsFunc(split(line), isInvalid)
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

// split divides a line into words and braces.
func split(line string) []token { return tokens(line, "{}") }

// tokens divides a line into words. Each character that the parameter braces lists becomes a separate token. Quotes
// keep a word together, and are not part of it. Inside quotes, a backslash begins an escape sequence.
func tokens(line, braces string) []token {
	var tokens []token
	var word strings.Builder
	var quote byte // the quotation mark that began the current string; zero outside of a string
	inWord := false
	endWord := func() {
		if inWord {
			tokens = append(tokens, token{text: word.String()})
		}
		word.Reset()
		inWord = false
	}
	for i := 0; i < len(line); i++ {
		c := line[i]
		inString := quote != 0
		beginsEscape := c == '\\' && i+1 < len(line)
		switch {
		case inString && beginsEscape:
			r, used := unescape(line[i+1:])
			word.WriteString(r)
			i += used
		case inString && c == quote:
			quote = 0
		case inString:
			word.WriteByte(c)
		case c == '"' || c == '\'':
			quote = c
			inWord = true
		case isBlank(c):
			endWord()
		case strings.IndexByte(braces, c) >= 0:
			endWord()
			tokens = append(tokens, token{text: string(c), brace: true})
		default:
			word.WriteByte(c)
			inWord = true
		}
	}
	endWord()
	return tokens
}

// isBlank reports whether a character separates words.
func isBlank(c byte) bool { return c == ' ' || c == '\t' || c == '\v' || c == '\f' }

// unescape decodes the escape sequence after a backslash. It returns the byte that the sequence stands for, and the
// number of bytes read.
func unescape(s string) (string, int) {
	const letters = "abEfnrtv"
	const controls = "\a\b\x1b\f\n\r\t\v" // in the order of letters
	if i := strings.IndexByte(letters, s[0]); i >= 0 {
		return controls[i : i+1], 1
	}
	if m := numericEscape().FindStringSubmatch(s); m != nil {
		digits, base := m[1], 8
		if digits == "" {
			digits, base = m[2], 16
		}
		if n, err := strconv.ParseUint(digits, base, 8); err == nil {
			return string([]byte{byte(n)}), len(m[0])
		}
	}
	return s[:1], 1
}

// numericEscape matches the octal or the hexadecimal number of a byte.
var numericEscape = lazyregexp.New(`^(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2}))`)

// command divides the text of a command into the program and its arguments.
func command(args []string) []string {
	const noBraces = ""
	words := tokens(strings.Join(args, " "), noBraces)
	return slicesx.Map(words, func(t token) string { return t.text })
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
