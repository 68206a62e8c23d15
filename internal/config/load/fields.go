package load

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// isTemplate reports whether text is a go-sockaddr template.
func isTemplate(text string) bool { return strings.Contains(text, "{{") }

// read reads the value of a key.
func (t *table) read[T any](key string, k kind) field[T] {
	v, set := t.get(key)
	if !set {
		return field[T]{place: v.place}
	}
	var got T
	prob := k.read(v, &got)
	good := t.found.accept(v.place, prob)
	return field[T]{place: v.place, value: got, set: true, good: good}
}

// str reads a string that must not be a template.
func (t *table) str(key, legal string) field[string] {
	anyText := func(string) bool { return true }
	return t.read[string](key, matching(legal, "", anyText))
}

// text reads any string, or a reference to a secret if the key allows that.
func (t *table) text(key, legal string) field[string] {
	v, ok := t.get(key)
	if !ok {
		return field[string]{place: v.place}
	}
	return v.text(legal)
}

func (v value) text(legal string) field[string] {
	f := field[string]{place: v.place, set: true}
	switch {
	case v.node.Kind == syntax.String:
		f.value = v.node.Text
		f.good = true
	case v.node.Kind == syntax.Table && takesReference(v.node):
		f.value = v.reference()
		f.good = f.value != ""
	default:
		v.reportType("a string", legal, "")
	}
	return f
}

// string returns the content of a string, or an empty string for any other value.
func (v value) string() string {
	if v.node.Kind != syntax.String {
		return ""
	}
	return v.node.Text
}

// checkLiteral returns a problem unless v is a string without a template.
func (v value) checkLiteral(legal string) problem {
	switch {
	case v.node.Kind != syntax.String:
		return v.typeProblem("a string", legal, "")
	case isTemplate(v.node.Text):
		return problem{
			message: "templates are not allowed here",
			legal:   "templates only in interface, addresses, listen and address",
		}
	}
	return problem{}
}

// name reads the name of a block or a node.
func (t *table) name(key string) field[string] { return t.read[string](key, name()) }

func parseName(text string) (string, problem) {
	if isName(text) {
		return text, problem{}
	}
	prob := problem{message: "not a name", legal: nameLegal}
	joined := strings.Join(strings.Fields(text), "-")
	if isName(joined) {
		prob.suggestion = strconv.Quote(joined)
	}
	return "", prob
}

const nameLegal = "1 to 63 ASCII letters, digits, dots, underscores and hyphens, starting with a letter or digit"

func isName(s string) bool {
	for i, c := range []byte(s) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
			// Letters and digits are valid in any position.
		case c == '.', c == '_', c == '-':
			if i == 0 {
				return false
			}
		default:
			return false
		}
	}
	return 1 <= len(s) && len(s) <= 63
}

// choice reads one of several words.
func (t *table) choice(key string, words oneOf) field[string] { return t.read[string](key, words) }

func (t *table) boolean(key string) field[bool] { return t.read[bool](key, boolean{}) }

// number reads a whole number between low and high.
func (t *table) number(key string, low, high int64) field[int64] {
	return t.read[int64](key, integer{low, high})
}

// span is the range of a duration.
type span struct {
	low, high time.Duration
	step      time.Duration // zero allows any
	zero      string        // the meaning of "0s", if that is allowed besides the range
	with      string        // the setting that this range depends on, if any
}

func (s span) legal() string {
	text := fmt.Sprintf("a duration from %q to %q",
		phrase.Duration(s.low, phrase.Exact), phrase.Duration(s.high, phrase.Exact))
	if s.low == 0 && s.zero == "" {
		text = fmt.Sprintf("a duration up to %q", phrase.Duration(s.high, phrase.Exact))
	}
	if s.step > 0 {
		text += fmt.Sprintf(" in steps of %q", phrase.Duration(s.step, phrase.Exact))
	}
	if s.with != "" {
		text += " with " + s.with
	}
	if s.zero != "" {
		text += fmt.Sprintf(", or %q: %s", "0s", s.zero)
	}
	return text
}

func (s span) contains(d time.Duration) bool {
	if d == 0 && s.zero != "" {
		return true
	}
	onStep := s.step == 0 || d%s.step == 0
	return s.inRange(d) && onStep
}

func (s span) inRange(d time.Duration) bool { return s.low <= d && d <= s.high }

// duration reads a string such as "100ms" within s.
func (t *table) duration(key string, s span) field[time.Duration] {
	return t.read[time.Duration](key, s)
}

func parseDuration(text string, s span) (time.Duration, problem) {
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return 0, explainDuration(text, s)
	case s.contains(d):
		return d, problem{}
	case d < 0:
		return 0, problem{message: "a duration cannot be negative", legal: s.legal()}
	case s.step > 0 && s.inRange(d):
		rounded := d.Round(s.step)
		nearby := min(max(rounded, s.low), s.high)
		return 0, problem{
			message:    fmt.Sprintf("not a multiple of %s", phrase.Duration(s.step, phrase.Exact)),
			legal:      s.legal(),
			suggestion: strconv.Quote(phrase.Duration(nearby, phrase.Exact)),
		}
	}
	return 0, problem{message: "out of range", legal: s.legal()}
}

// explainDuration returns the problem of a text that time.ParseDuration refuses.
func explainDuration(text string, s span) problem {
	prob := problem{message: "not a duration", legal: s.legal()}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		prob.message = "expected a duration with a unit"
		prob.suggestion = withUnit(text, s)
		return prob
	}
	compact := strings.Join(strings.Fields(text), "")
	compact = otherUnits.Replace(strings.ToLower(compact))
	if d, err := time.ParseDuration(compact); err == nil && s.contains(d) {
		prob.suggestion = strconv.Quote(compact)
	}
	return prob
}

// otherUnits replaces common names of units with those of Go.
var otherUnits = strings.NewReplacer(
	",", ".",
	"milliseconds", "ms", "millisecond", "ms", "msec", "ms",
	"seconds", "s", "second", "s", "secs", "s", "sec", "s",
	"minutes", "m", "minute", "m", "mins", "m", "min", "m",
	"hours", "h", "hour", "h",
)

// withUnit appends the first unit that makes number a valid duration. It returns an empty string if no unit does.
func withUnit(number string, s span) string {
	for _, unit := range []string{"s", "ms"} {
		d, err := time.ParseDuration(number + unit)
		if err == nil && d > 0 && s.contains(d) {
			return strconv.Quote(number + unit)
		}
	}
	return ""
}

// strings reads a list of at least one string. Each may be a template.
func (t *table) strings(key, legal string) (fields []field[string], good bool) {
	v, ok := t.get(key)
	if !ok {
		return nil, false
	}
	if v.node.Kind != syntax.Array {
		suggestion := ""
		if v.node.Kind == syntax.String {
			suggestion = asTOMLList(v.node.Text)
		}
		v.reportType("a list", "a list of "+legal, suggestion)
		return nil, false
	}
	if len(v.node.Children) == 0 {
		t.found.add(v.place, problem{message: "an empty list", legal: "at least one of: " + legal})
		return nil, false
	}
	fields = slicesx.Map(v.elements(), func(element value) field[string] {
		return element.text(legal)
	})
	isBad := func(f field[string]) bool { return !f.good }
	return fields, !slices.ContainsFunc(fields, isBad)
}

// listed is an element of a list of strings: its text and place, and the value that was parsed from the text.
type listed[T any] struct {
	field[string]
	parsed T
}

// parsedValues returns the parsed values of a list, without their places.
func parsedValues[T any](list []listed[T]) []T {
	return slicesx.Map(list, func(p listed[T]) T { return p.parsed })
}

// readList reads a list of strings that must not be templates. It omits elements with errors, and the result good is
// true if it omitted none. The optional function refuse checks an element against the earlier elements.
func readList[T any](
	t *table, key string, k kind, refuse func(f listed[T], before []listed[T]) problem,
) (all []listed[T], good bool) {
	if _, set := t.get(key); !set {
		return nil, true
	}
	fields, _ := t.strings(key, k.legal())
	for _, f := range slicesx.Filter(fields, field[string].isGood) {
		element := listed[T]{field: f}
		v := value{place: f.place, found: t.found}
		prob := k.read(v, &element.parsed)
		if prob.message == "" && refuse != nil {
			prob = refuse(element, all)
		}
		if t.found.accept(f.place, prob) {
			all = append(all, element)
		}
	}
	return all, len(all) == len(fields)
}

// refuseDuplicates returns a function for readList that refuses repeated elements.
func refuseDuplicates[T comparable](message, legal string) func(listed[T], []listed[T]) problem {
	return func(f listed[T], before []listed[T]) problem {
		same := func(other listed[T]) bool { return other.parsed == f.parsed }
		if slices.ContainsFunc(before, same) {
			return problem{message: message, legal: legal}
		}
		return problem{}
	}
}
