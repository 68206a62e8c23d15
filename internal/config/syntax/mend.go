package syntax

import (
	"html"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2/unstable"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// mender corrects the syntax of a value.
type mender struct {
	in    string
	at    int
	out   strings.Builder
	open  []byte // the brackets that are open
	value bool   // whether a value was written last, so that a comma or the end must follow
	list  bool   // whether there are several values without brackets
	wants Kind   // see Schema.Wants
	cause Cause
}

var leadingDigits = lazyregexp.New(`^\d+`)

// mend returns the corrected value of a key, and what was wrong with the original text. The value is empty if mend
// cannot correct the text.
func mend(text string, wants Kind) (string, Cause) {
	m := &mender{in: html.UnescapeString(text), wants: wants}
	if m.in != text {
		m.blame("this was copied from the source of a web page", `plain characters: "text"`)
	}
	for m.at < len(m.in) {
		if more := m.step(); !more {
			break
		}
	}
	out := strings.TrimRight(m.out.String(), ", \t\r")
	if m.list {
		out = "[" + out + "]"
	}
	if !readable(out) {
		return "", m.cause
	}
	return out, m.cause
}

// blame records the cause of the error. Only the first cause counts.
func (m *mender) blame(message, legal string) {
	if m.cause.Message == "" {
		m.cause = Cause{Message: message, Legal: legal}
	}
}

// step writes the next part, and reports whether to continue.
func (m *mender) step() bool {
	r, width := utf8.DecodeRuneInString(m.in[m.at:])
	rest := m.in[m.at+width:]
	topLevel := len(m.open) == 0
	switch {
	case r == '#':
		return false
	case m.value && topLevel && otherComment().MatchString(m.in[m.at:]):
		m.blame("unexpected text after the value", "a comment begins with #")
		return false
	case r == ' ' || r == '\t' || r == '\r':
		m.out.WriteByte(' ')
	case invisible(r) != "":
		m.blame("there is "+invisible(r)+hiddenHere, hiddenLegal)
		m.out.WriteString(Visible(string(r)))
	case r == '[' || r == '{':
		m.separate()
		m.open = append(m.open, byte(r))
		m.out.WriteRune(r)
	case r == ']' || r == '}':
		if len(m.open) > 0 {
			m.open = m.open[:len(m.open)-1]
		}
		m.out.WriteRune(r)
		m.value = true
	case r == ',':
		if topLevel && strings.TrimSpace(withoutComment(rest)) == "" {
			m.blame("unexpected text after the value", "only a value, or a comment after it")
			return false
		}
		if topLevel && assignment().MatchString(rest) {
			m.blame("several keys on one line", "each key on its own line")
			m.out.Reset() // a suggestion with only one of them would be wrong
			return false
		}
		if topLevel && !m.list {
			m.blame("a list needs brackets", "[ ] around the values")
			m.list = true
		}
		m.out.WriteRune(r)
		m.value = false
	case r == '=':
		m.out.WriteRune(r)
		m.value = false
	case strings.ContainsRune("“”„‟«»‘’‚‛`´", r):
		m.blame("typographic quotes", `straight quotes: "…"`)
		m.separate()
		end := strings.IndexAny(rest, "“”„‟«»‘’‚‛`´\"'")
		if end < 0 {
			end = len(strings.TrimRight(rest, ",]} "))
		}
		m.quote(rest[:end])
		_, closing := utf8.DecodeRuneInString(rest[end:])
		m.at += end + closing
	case r == '"' || r == '\'':
		m.separate()
		m.quoted(byte(r), rest)
		return true
	default:
		m.separate()
		m.word()
		return true
	}
	m.at += width
	return true
}

// separate writes a comma between two values.
func (m *mender) separate() {
	switch {
	case m.value && len(m.open) > 0:
		m.blame(noComma, noCommaLegal)
		m.out.WriteByte(',')
	case m.value:
		m.blame("unexpected text after the value", "only a value, or a comment after it")
	}
	m.value = false
}

func (m *mender) quote(text string) {
	m.out.WriteString(strconv.Quote(text))
	m.value = true
}

// quoted copies a string. It corrects a missing quote and backslashes that do not start a valid escape.
func (m *mender) quoted(quote byte, rest string) {
	end := 0
	for end < len(rest) && rest[end] != quote {
		if rest[end] == '\\' && quote == '"' {
			end++
		}
		end++
	}
	m.value = true
	if end >= len(rest) {
		m.blame("the closing quote is missing", "the same quote at both ends")
		m.quote(strings.TrimRight(withoutComment(rest), ",]} '\""))
		m.at = len(m.in)
		return
	}
	length := end + len(`""`)
	whole := m.in[m.at : m.at+length]
	if !readable(whole) && quote == '"' {
		m.blame(`in double quotes a \ starts an escape, and this is not one`, `\\, or single quotes`)
		whole = "'" + rest[:end] + "'"
	}
	m.out.WriteString(whole)
	m.at += length
}

// word copies text without quotes: a key or a value. It adds quotes to a string.
func (m *mender) word() {
	rest := m.in[m.at:]
	end := strings.IndexAny(rest, ",]}=#")
	if end < 0 {
		end = len(rest)
	}

	inTable := len(m.open) > 0 && m.open[len(m.open)-1] == '{'
	colon := strings.IndexByte(rest[:end], ':')
	keyWithColon := inTable && colon > 0 && keyLike().MatchString(strings.TrimSpace(rest[:colon]))
	written := strings.TrimSpace(m.out.String())
	if keyWithColon && strings.HasSuffix(written, "{") {
		m.blame("expected an equals sign, not a colon", "key = value")
		m.out.WriteString(rest[:colon] + " =")
		m.at += colon + 1
		return
	}

	m.at += end
	word := strings.TrimRight(rest[:end], " \t\r")
	isKey := inTable && strings.HasPrefix(rest[end:], "=")
	if isKey {
		m.out.WriteString(word + " ")
		return
	}

	m.value = true
	plain := strings.TrimSpace(strings.TrimRight(word, ";"))
	lower := strings.ToLower(plain)
	switch {
	case readable(word):
		m.out.WriteString(word)
	case m.wants == Bool:
		m.blame("expected true or false", "true, false")
		meant := map[string]string{
			"yes": "true", "on": "true", "true": "true",
			"no": "false", "off": "false", "false": "false",
		}
		m.out.WriteString(meant[lower])
	case plain != word && readable(plain):
		m.blame("unexpected text after the value", "only a value, or a comment after it")
		m.out.WriteString(plain)
	case m.wants == Integer && leadingDigits().MatchString(plain):
		m.blame("expected a whole number", "only digits")
		m.out.WriteString(leadingDigits().FindString(plain))
	default:
		m.blame("a string needs quotes", "\"text\"")
		unquoted := strings.Trim(plain, `"'`)
		m.quote(Visible(unquoted))
	}
}

// readable reports whether text is a TOML value.
func readable(text string) bool {
	var p unstable.Parser
	p.Reset([]byte("k = " + text + "\n"))
	n := 0
	for p.NextExpression() {
		n++
	}
	return p.Error() == nil && n == 1
}
