package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// syntaxError is an error in the syntax, with the range of its text.
type syntaxError struct {
	at, end int    // end is zero if messages show no text
	key     string // the key whose value contains the error, or empty
	what    problem
}

// finding returns the place of m.
func (m *syntaxError) finding(src *source) place {
	n := &node{keyAt: uint32(m.at), start: uint32(m.at), end: uint32(max(m.at, m.end)), key: m.key}
	if m.key != "" {
		n.parent = &node{form: formTable}
	}
	return place{src: src, node: n}
}

var (
	// assignment matches a key and its equals sign.
	assignment = lazyregexp.New(`^\s*([\w.-]+)\s*=[ \t]*`)
	// unassigned matches a key and a value without an equals sign.
	unassigned = lazyregexp.New(`^\s*([\w-]+)\s*(?::=|=>|[:\s])\s*(\S.*)$`)
	// numbered matches a line that was copied with its number.
	numbered = lazyregexp.New(`^\s*\d+[.:|)]?\s+(?:\[|[\w.-]+\s*=)`)
	// otherComment matches comments of other languages.
	otherComment = lazyregexp.New(`^\s*(//|;|!|--|/\*)`)
	// yamlText and jsonText match the beginning of a YAML file and of a JSON file.
	yamlText = lazyregexp.New(`^(?:\s*#[^\n]*\n|\s*\n|---\s*\n)*\w+:[ \t]*\n\s*(?:- |\w+: )`)
	jsonText = lazyregexp.New(`^\s*\{\s*"`)
	// otherProgram matches lines from keepalived, HAProxy and nginx configurations.
	otherProgram = lazyregexp.New(`(?m)^\s*(?:(vrrp_instance|virtual_server|vrrp_script|global_defs)\b.*(?:\{|$)|(frontend|backend|listen|defaults) ?[\w.-]*\s*$|(upstream|server|http|stream)\s*[\w.-]*\s*\{)`)
)

const (
	noComma, noCommaLegal   = "a comma is missing between two elements", "a comma between them"
	hiddenHere, hiddenLegal = " here, which is invisible", "delete it, or type an ordinary space"
)

// explain returns why the parser stopped at an offset, and what to write instead. In most cases the line at that offset
// reveals the mistake. The argument said is the parser's error message.
func explain(text string, at int, said string) *syntaxError {
	for i, program := range []string{"keepalived", "HAProxy", "nginx"} {
		if m := otherProgram().FindStringSubmatchIndex(text); m != nil && m[2*i+2] >= 0 {
			return &syntaxError{at: m[2*i+2], end: m[2*i+3], what: problem{
				message: "this is a configuration of " + program + ", not of haldir",
				legal:   "TOML, as in etc/haldir.toml; docs/keepalived.md compares the keywords",
			}}
		}
	}
	for name, begins := range map[string]*regexp.Regexp{"YAML": yamlText(), "JSON": jsonText()} {
		if begins.MatchString(text) {
			return &syntaxError{what: problem{message: "this is " + name + ", not TOML", legal: `[[vrrp]], then a line name = "edge" and so on, as in etc/haldir.toml`}}
		}
	}
	at = min(at, len(text))
	start := strings.LastIndexByte(text[:at], '\n') + 1
	line, _, _ := strings.Cut(text[start:], "\n")
	line = strings.TrimRight(line, " \t\r")
	unseparated := strings.Contains(said, "after array value") || strings.Contains(said, "after inline table")
	// If the parser has read past the equals sign of this line, no earlier list is open.
	if key := assignment().FindStringIndex(line); (unseparated || strings.Contains(said, "inline table") || strings.Contains(said, "incomplete")) && (key == nil || at < start+key[1]) {
		if open := openList(text, start); open != nil {
			return open
		}
	}
	slip := &syntaxError{at: at}
	body := strings.TrimLeft(line, " \t")
	indent := len(line) - len(body)
	switch m := assignment().FindStringSubmatchIndex(line); {
	case strings.HasPrefix(body, "```"):
		slip.what = problem{message: "this is Markdown, not TOML", legal: "the text without its fences"}
	case numbered().MatchString(line):
		slip.what = problem{message: "this line begins with its number", legal: "the text without the numbers of its lines"}
	case otherComment().MatchString(line):
		slip.what = problem{message: "not a key, and not a comment", legal: "a comment begins with #"}
	case m == nil && unseen(line) >= 0 && !strings.HasPrefix(body, "["):
		slip.at = start + unseen(line)
		slip.what = problem{message: "there is " + firstInvisible(line) + hiddenHere, legal: hiddenLegal}
	case m != nil && strings.HasPrefix(line[m[1]:], "="):
		slip.key = line[m[2]:m[3]]
		slip.what = problem{message: "two equals signs between a key and its value", legal: "key = value"}
	case m != nil && m[1] == len(line):
		slip.what = problem{message: "the value is missing", legal: "key = value"}
	case m != nil:
		slip.key = line[m[2]:m[3]]
		slip.mend(text, start+m[1], start+len(line), slip.key)
	case strings.HasPrefix(body, "["):
		slip.header(start+indent, body)
	case unassigned().MatchString(line) && !strings.ContainsAny(body[:1], `"',`):
		m := unassigned().FindStringSubmatch(line)
		slip.at = start + indent
		slip.what = problem{message: "the equals sign is missing between a key and its value", legal: "key = value"}
		if value, _ := mend(m[2], m[1]); value != "" && showable(m[1]) {
			slip.end, slip.what.suggestion = start+len(line), m[1]+" = "+value
		}
	case strings.Contains(said, "'=' after key") && isName(body):
		slip.what = problem{message: "not a key with a value, and not a comment", legal: "key = value"}
	case body != "":
		slip.mend(text, start+indent, start+len(line), keyAbove(text[:start]))
	}
	if slip.what.message == "" && unseparated {
		slip.what = problem{message: noComma, legal: noCommaLegal}
	}
	if slip.what.message == "" {
		slip.what = problem{message: "not TOML: " + plainly(said)}
	}
	return slip
}

// plainly removes quoted file content from a parser error, because that content may contain a secret.
func plainly(said string) string {
	said, _, _ = strings.Cut(said, " but got")
	said, _, _ = strings.Cut(said, " U+")
	said, _, _ = strings.Cut(said, ": ")
	return said
}

// mend finds the error in a value.
func (m *syntaxError) mend(text string, from, to int, key string) {
	value, cause := mend(text[from:to], key)
	if cause.message == "" {
		return
	}
	m.at, m.what = from, cause
	if value != "" && showable(key) {
		m.end, m.what.suggestion = from+len(withoutComment(text[from:to])), value
	}
}

func (m *syntaxError) header(from int, line string) {
	line = withoutComment(line)
	m.at, m.end = from, from+len(line)
	m.what = problem{message: "not the header of a table", legal: "[name] or [[name]] on its own line"}
	name := strings.Map(func(r rune) rune {
		if strings.ContainsRune("[] \t", r) || invisible(r) != "" {
			return -1
		}
		return r
	}, line)
	fixed := "[" + name + "]"
	if strings.HasPrefix(line, "[[") || strings.HasSuffix(line, "]]") {
		fixed = "[" + fixed + "]"
	}
	if isName(name) && fixed != line {
		m.what.suggestion = fixed
	}
}

// openList finds an unclosed list or table above the line at offset start. It returns nil if that line could be part of
// the list or table.
func openList(text string, start int) *syntaxError {
	next, _, _ := strings.Cut(text[start:], "\n")
	if !assignment().MatchString(next) && !strings.HasPrefix(strings.TrimSpace(next), "[") && strings.TrimSpace(next) != "" {
		return nil
	}
	for end := start - 1; end > 0; {
		from := strings.LastIndexByte(text[:end], '\n') + 1
		line := strings.TrimRight(text[from:end], " \t\r")
		if m := assignment().FindStringSubmatchIndex(line); m != nil {
			open := line[m[1]:]
			closing := map[bool]string{true: " }", false: "]"}[strings.HasPrefix(open, "{")]
			slip := &syntaxError{at: from + m[1], key: line[m[2]:m[3]]}
			slip.what = problem{message: "this list or table is never closed", legal: strings.TrimSpace(closing) + " at its end"}
			fixed := strings.TrimRight(withoutComment(open), ", ") + closing
			if readable(fixed) && showable(slip.key) {
				slip.end, slip.what.suggestion = from+len(withoutComment(line)), fixed
			}
			return slip
		}
		end = from - 1
	}
	return nil
}

// keyAbove returns the key of the last line that has one.
func keyAbove(text string) string {
	for _, line := range slices.Backward(strings.Split(text, "\n")) {
		if m := assignment().FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return ""
}

// withoutComment returns a line without its comment and the space before it.
func withoutComment(line string) string {
	quote := rune(0)
	for i, r := range line {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
		case r == '"' || r == '\'':
			quote = r
		case r == '#':
			return strings.TrimRight(line[:i], " \t")
		}
	}
	return strings.TrimRight(line, " \t\r")
}

// invisible returns the name of an invisible character, or an empty string for any other.
func invisible(r rune) string {
	switch r {
	case 0xA0, 0x202F, 0x2007:
		return "a no-break space"
	case 0x200B, 0x200C, 0x200D, 0x2060, 0xFEFF:
		return "a zero-width character"
	case 0xAD:
		return "a soft hyphen"
	case 0x200E, 0x200F, 0x202A, 0x202B, 0x202C, 0x202D, 0x202E, 0x2066, 0x2067, 0x2068, 0x2069:
		return "a mark for the direction of text"
	}
	if r > unicode.MaxASCII && unicode.IsSpace(r) {
		return "an unusual space"
	}
	return ""
}

// visible removes invisible characters from a text, and replaces unusual spaces with ordinary ones.
func visible(text string) string {
	return strings.Map(func(r rune) rune {
		switch invisible(r) {
		case "":
			return r
		case "a no-break space", "an unusual space":
			return ' '
		}
		return -1
	}, text)
}

// unseen returns the offset of the first invisible character before the value of a line, or -1.
func unseen(line string) int {
	return strings.IndexFunc(line[:strings.IndexAny(line+"=", "=\"'")], func(r rune) bool { return invisible(r) != "" })
}

// firstInvisible returns the name of the first invisible character, or an empty string.
func firstInvisible(text string) string {
	return cmp.Or(each([]rune(text), invisible)...)
}
