package syntax

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Schema is what the explanation of an error needs to know about the keys.
type Schema interface {
	// Wants returns Bool or Integer if the key takes only values of that kind, and otherwise zero.
	Wants(key string) Kind
	// Showable reports whether messages may show the value of a key.
	Showable(key string) bool
	// Repeats reports whether a file may contain several tables with the given header, such as service.real.
	Repeats(header string) bool
}

// Error is an error in the syntax, with the range of its text.
type Error struct {
	Start, End int    // End is zero if messages show no text
	Key        string // the key whose value contains the error, or empty
	Cause
}

// Cause says what is wrong, what is legal, and what the user probably meant. The last two may be empty.
type Cause struct{ Message, Legal, Suggestion string }

// Node returns the text of the error as a value, so that it can be reported like an error in a value.
func (e *Error) Node() *Node {
	n := &Node{KeyAt: uint32(e.Start), Start: uint32(e.Start), End: uint32(max(e.Start, e.End)), Key: e.Key}
	if e.Key != "" {
		n.Parent = &Node{Kind: Table}
	}
	return n
}

var (
	// keyLike matches a word that was probably meant as a key.
	keyLike = lazyregexp.New(`^[A-Za-z0-9][\w.-]{0,62}$`)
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
	otherProgram = lazyregexp.New(`(?m)^\s*(?:(vrrp_instance|virtual_server|vrrp_script|global_defs)\b.*(?:\{|$)` +
		`|(frontend|backend|listen|defaults) ?[\w.-]*\s*$` +
		`|(upstream|server|http|stream)\s*[\w.-]*\s*\{)`)
)

const (
	noComma, noCommaLegal   = "a comma is missing between two elements", "a comma between them"
	hiddenHere, hiddenLegal = " here, which is invisible", "delete it, or type an ordinary space"
)

// explain returns why the parser stopped at an offset, and what to write instead. In most cases the line at that offset
// reveals the mistake. The argument said is the parser's error message.
func explain(text string, at int, said string, schema Schema) *Error {
	for i, program := range []string{"keepalived", "HAProxy", "nginx"} {
		if m := otherProgram().FindStringSubmatchIndex(text); m != nil && m[2*i+2] >= 0 {
			return &Error{Start: m[2*i+2], End: m[2*i+3], Cause: Cause{
				Message: "this is a configuration of " + program + ", not of haldir",
				Legal:   "TOML, as in etc/haldir.toml; docs/keepalived.md explains how to translate it",
			}}
		}
	}
	for name, begins := range map[string]*regexp.Regexp{"YAML": yamlText(), "JSON": jsonText()} {
		if begins.MatchString(text) {
			return &Error{
				Cause: Cause{
					Message: "this is " + name + ", not TOML",
					Legal:   `[[vrrp]], then a line name = "edge" and so on, as in etc/haldir.toml`,
				},
			}
		}
	}
	at = min(at, len(text))
	start := strings.LastIndexByte(text[:at], '\n') + 1
	line, _, _ := strings.Cut(text[start:], "\n")
	line = strings.TrimRight(line, " \t\r")
	unseparated := strings.Contains(said, "after array value") || strings.Contains(said, "after inline table")
	mayBeOpen := unseparated || strings.Contains(said, "inline table") || strings.Contains(said, "incomplete")
	// If the parser has read past the equals sign of this line, no earlier list is open.
	key := assignment().FindStringIndex(line)
	pastEquals := key != nil && at >= start+key[1]
	if mayBeOpen && !pastEquals {
		if open := openList(text, start, schema); open != nil {
			return open
		}
	}
	slip := &Error{Start: at}
	body := strings.TrimLeft(line, " \t")
	indent := len(line) - len(body)
	switch m := assignment().FindStringSubmatchIndex(line); {
	case strings.HasPrefix(body, "```"):
		slip.Cause = Cause{Message: "this is Markdown, not TOML", Legal: "the text without its fences"}
	case numbered().MatchString(line):
		slip.Cause = Cause{
			Message: "this line begins with its number",
			Legal:   "the text without the numbers of its lines",
		}
	case otherComment().MatchString(line):
		slip.Cause = Cause{Message: "not a key, and not a comment", Legal: "a comment begins with #"}
	case m == nil && unseen(line) >= 0 && !strings.HasPrefix(body, "["):
		slip.Start = start + unseen(line)
		slip.Cause = Cause{Message: "there is " + FirstInvisible(line) + hiddenHere, Legal: hiddenLegal}
	case m != nil && strings.HasPrefix(line[m[1]:], "="):
		slip.Key = line[m[2]:m[3]]
		slip.Cause = Cause{Message: "two equals signs between a key and its value", Legal: "key = value"}
	case m != nil && m[1] == len(line):
		slip.Cause = Cause{Message: "the value is missing", Legal: "key = value"}
	case m != nil:
		slip.Key = line[m[2]:m[3]]
		slip.mend(text, start+m[1], start+len(line), slip.Key, schema)
	case strings.HasPrefix(body, "["):
		slip.header(start+indent, body)
	case unassigned().MatchString(line) && !strings.ContainsAny(body[:1], `"',`):
		m := unassigned().FindStringSubmatch(line)
		slip.Start = start + indent
		slip.Cause = Cause{Message: "the equals sign is missing between a key and its value", Legal: "key = value"}
		if value, _ := mend(m[2], schema.Wants(m[1])); value != "" && schema.Showable(m[1]) {
			slip.End = start + len(line)
			slip.Suggestion = m[1] + " = " + value
		}
	case strings.Contains(said, "'=' after key") && keyLike().MatchString(body):
		slip.Cause = Cause{Message: "not a key with a value, and not a comment", Legal: "key = value"}
	case body != "":
		slip.mend(text, start+indent, start+len(line), keyAbove(text[:start]), schema)
	}
	if slip.Message == "" && unseparated {
		slip.Cause = Cause{Message: noComma, Legal: noCommaLegal}
	}
	if slip.Message == "" {
		slip.Cause = Cause{Message: "not TOML: " + plainly(said)}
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
func (e *Error) mend(text string, from, to int, key string, schema Schema) {
	value, cause := mend(text[from:to], schema.Wants(key))
	if cause.Message == "" {
		return
	}
	e.Start, e.Cause = from, cause
	if value != "" && schema.Showable(key) {
		e.End = from + len(withoutComment(text[from:to]))
		e.Suggestion = value
	}
}

func (e *Error) header(from int, line string) {
	line = withoutComment(line)
	e.Start = from
	e.End = from + len(line)
	e.Cause = Cause{Message: "not the header of a table", Legal: "[name] or [[name]] on its own line"}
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
	if keyLike().MatchString(name) && fixed != line {
		e.Suggestion = fixed
	}
}

// openList finds an unclosed list or table above the line at offset start. It returns nil if that line could be part of
// the list or table.
func openList(text string, start int, schema Schema) *Error {
	next, _, _ := strings.Cut(text[start:], "\n")
	trimmed := strings.TrimSpace(next)
	if !assignment().MatchString(next) && !strings.HasPrefix(trimmed, "[") && trimmed != "" {
		return nil
	}
	for end := start - 1; end > 0; {
		from := strings.LastIndexByte(text[:end], '\n') + 1
		line := strings.TrimRight(text[from:end], " \t\r")
		if m := assignment().FindStringSubmatchIndex(line); m != nil {
			open := line[m[1]:]
			closing := "]"
			if strings.HasPrefix(open, "{") {
				closing = " }"
			}
			slip := &Error{Start: from + m[1], Key: line[m[2]:m[3]]}
			slip.Cause = Cause{
				Message: "this list or table is never closed",
				Legal:   strings.TrimSpace(closing) + " at its end",
			}
			fixed := strings.TrimRight(withoutComment(open), ", ") + closing
			if readable(fixed) && schema.Showable(slip.Key) {
				slip.End = from + len(withoutComment(line))
				slip.Suggestion = fixed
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

// Visible removes invisible characters from a text, and replaces unusual spaces with ordinary ones.
func Visible(text string) string {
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

// FirstInvisible returns the name of the first invisible character, or an empty string.
func FirstInvisible(text string) string {
	return cmp.Or(slicesx.Map([]rune(text), invisible)...)
}
