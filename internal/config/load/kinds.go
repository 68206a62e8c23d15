package load

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// kind is the type of a value.
type kind interface {
	// legal describes the valid values, for messages and the reference.
	legal() string
	// read stores v through the pointer into, or returns what is wrong with v. If the pointer is nil,
	// read only checks the value.
	read(v value, into any) problem
}

// store is the last step of a successful kind.read. It stores the value unless the pointer into is nil.
func store[T any](into any, value T) problem {
	if into != nil {
		target := into.(*T)
		*target = value
	}
	return problem{}
}

// boolean is true or false.
type boolean struct{}

func (boolean) legal() string { return "true, false" }

func (k boolean) read(v value, into any) problem {
	if v.node.Kind == syntax.Bool {
		return store(into, v.node.Text == "true")
	}
	meant := booleans[strings.ToLower(v.string())]
	return v.typeProblem("true or false", k.legal(), meant)
}

// booleans maps the words that other programs use for true and false to their TOML form.
var booleans = map[string]string{
	"true":     "true",
	"yes":      "true",
	"on":       "true",
	"enabled":  "true",
	"1":        "true",
	"false":    "false",
	"no":       "false",
	"off":      "false",
	"disabled": "false",
	"0":        "false",
}

// integer is a whole number in a range.
type integer struct{ low, high int64 }

func (k integer) legal() string { return fmt.Sprintf("%d to %d", k.low, k.high) }

func (k integer) contains(n int64) bool { return k.low <= n && n <= k.high }

// wholeNumber returns the value of a number. Templates often put it in quotes; it must then be plainly decimal.
func wholeNumber(n *syntax.Node) (int64, bool) {
	if n.Kind != syntax.String {
		return n.Integer()
	}
	number, err := strconv.ParseInt(n.Text, 10, 64)
	return number, err == nil && strconv.FormatInt(number, 10) == n.Text
}

func (k integer) read(v value, into any) problem {
	n, ok := wholeNumber(v.node)
	if !ok {
		prob := v.typeProblem("a whole number", k.legal(), "")
		if n, err := strconv.ParseInt(v.string(), 10, 64); err == nil && k.contains(n) {
			prob.suggestion = strconv.FormatInt(n, 10)
		}
		return prob
	}
	if !k.contains(n) {
		return problem{message: "out of range", legal: k.legal()}
	}
	to := reflect.Indirect(reflect.ValueOf(into)) // if into is nil, neither branch applies
	if to.CanInt() {
		to.SetInt(n)
	} else if to.CanUint() {
		to.SetUint(uint64(n))
	}
	return problem{}
}

// oneOf is one of a few words, in any case.
type oneOf []string

func (k oneOf) legal() string { return commaList(k) }

// find returns a word as the list spells it, or "" if the list lacks it.
func (k oneOf) find(text string) string {
	word, _ := slicesx.Find(k, func(word string) bool { return strings.EqualFold(word, text) })
	return word
}

func (k oneOf) read(v value, into any) problem {
	if word := k.find(v.string()); word != "" {
		return store(into, word) // all blocks share the memory of this string
	}
	isList := v.node.Kind == syntax.Array && len(v.node.Children) > 0
	if isList && v.node.Key == "protocol" {
		v.found.add(v.as(theBlock), problem{message: "a service has one protocol", legal: "a [[service]] for each"})
		return problem{} // it is reported here, because the message does not show the list
	}
	if prob := v.checkLiteral(k.legal()); prob.message != "" {
		return prob
	}

	suggestion := nearestQuoted(v.string(), k)
	known := foreignValues[strings.ToLower(v.string())]
	if slices.Contains(k, known) {
		suggestion = strconv.Quote(known)
	}
	noun := cmp.Or(v.node.Key, "flag") // an element of a list has no key
	return problem{message: "unknown " + noun, legal: k.legal(), suggestion: suggestion}
}

// either is one of two words. It is stored as a bool, which is true for the second word.
type either [2]string

func (k either) legal() string { return commaList(k[:]) }

func (k either) read(v value, into any) problem {
	words := oneOf(k[:])
	if prob := words.read(v, nil); prob.message != "" {
		return prob
	}
	return store(into, words.find(v.string()) == k[1])
}

func (s span) read(v value, into any) problem {
	switch v.node.Kind {
	case syntax.String:
		d, prob := parseDuration(v.node.Text, s)
		if prob.message != "" {
			return prob
		}
		return store(into, d)
	case syntax.Integer, syntax.Float:
		return problem{
			message:    "expected a duration with a unit",
			legal:      s.legal(),
			suggestion: withUnit(v.node.Text, s),
		}
	}
	return v.typeProblem("a duration", s.legal(), "")
}

// parsed is the kind of a string that a function converts to a T.
type parsed[T any] struct {
	rule  string // describes the valid values
	parse func(string) (T, problem)
}

func (k parsed[T]) legal() string { return k.rule }

func (k parsed[T]) read(v value, into any) problem {
	if prob := v.checkLiteral(k.rule); prob.message != "" {
		return prob
	}
	got, prob := k.parse(v.string())
	if prob.message != "" {
		return prob
	}
	return store(into, got)
}

// matching returns the kind for strings that the function valid accepts. Any other string gets message as its error.
func matching(legal, message string, valid func(string) bool) parsed[string] {
	parse := func(text string) (string, problem) {
		if !valid(text) {
			return "", problem{message: message, legal: legal}
		}
		return text, problem{}
	}
	return parsed[string]{rule: legal, parse: parse}
}

// name returns the kind for the name of a block, a node or a user.
func name() kind { return parsed[string]{nameLegal, parseName} }

// group is a table with keys of its own.
type group struct{ *section }

func (k group) legal() string { return k.header + " followed by its settings" }

func (k group) read(v value, into any) problem {
	if t := v.table(); t != nil {
		t.fill(k.section, into)
	}
	return problem{}
}

// custom is the kind of a key that table.fill skips, because a decode function reads it. The string describes the valid
// values.
type custom string

func (k custom) legal() string { return string(k) }

func (custom) read(value, any) problem { return problem{} }

// canonicalValue returns the canonical form of the value that the pointer from refers to.
func canonicalValue(k kind, from any) any {
	switch from := from.(type) {
	case *bool:
		if words, ok := k.(either); ok {
			if *from {
				return words[1]
			}
			return ""
		}
		return *from
	case *string:
		return *from
	case *config.Secret:
		return string(*from)
	case *time.Duration:
		return phrase.Duration(*from, phrase.Exact)
	case *uint8, *uint16, *uint32, *int:
		var n int64
		if v := reflect.ValueOf(from).Elem(); v.CanInt() {
			n = v.Int()
		} else {
			n = int64(v.Uint())
		}
		if _, isPercentage := k.(percentage); isPercentage {
			return fmt.Sprintf("%d%%", n)
		}
		return n
	case encoding.TextMarshaler: // an address, with or without a port
		text, _ := from.MarshalText() // never fails
		return string(text)
	}
	panic(fmt.Sprintf("unsupported type of a key: %T", from)) // the tests cover every key
}
