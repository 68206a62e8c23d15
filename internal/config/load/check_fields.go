package load

import (
	"encoding/hex"
	"math"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// bytes reads either the text of a key, such as "send", or the hexadecimal bytes of its variant, such as "send_hex".
// Only one of the two keys may be set.
func (t *table) bytes(key string) field[healthcheck.Hex] {
	const legal = "text; for other bytes use the setting that ends in _hex"
	text := t.text(key, legal)
	digits := t.str(key+"_hex", "pairs of hexadecimal digits")
	f := field[healthcheck.Hex]{place: text.place, set: text.set || digits.set}
	switch {
	case text.set && digits.set:
		t.found.add(digits.place, problem{message: key + " is set as well", legal: key + " or " + key + "_hex"})
	case digits.good:
		f.place = digits.place
		compact := strings.Join(strings.Fields(digits.value), "")
		raw, err := hex.DecodeString(compact)
		if err != nil || len(raw) == 0 {
			t.found.add(digits.place, problem{
				message: "not hexadecimal",
				legal:   `pairs of hexadecimal digits, such as "0d0a"`,
			})
			return f
		}
		f.value = raw
		f.good = true
	case text.good && text.value == "":
		t.found.add(text.place, problem{message: "an empty string", legal: "at least one character"})
	case text.good:
		f.value = healthcheck.Hex(text.value)
		f.good = true
	}
	return f
}

// stringTable reads a table of strings with arbitrary keys. The function valid checks each entry.
func (t *table) stringTable(key string, valid func(name, value string) error) map[string]string {
	c := t.table(key)
	if c == nil {
		return nil
	}
	words := make(map[string]string)
	for _, name := range c.keys() {
		f := c.text(name, "a string")
		if !f.good {
			continue
		}
		prob := problemOf(valid(name, f.value), "")
		if t.found.accept(f.place, prob) {
			words[name] = f.value
		}
	}
	return words
}

// readJSONFields reads the fields that a JSON response must contain. It maps their paths to the expected values.
func readJSONFields(t *table, method string) map[string]any {
	c := t.table("json")
	if c == nil {
		return nil
	}
	const legal = "a string, a number, true or false"
	if method == "HEAD" {
		t.found.add(c.place, problem{message: "the response to HEAD has no body"})
		return nil
	}
	fields := make(map[string]any)
	for _, path := range c.keys() {
		v, _ := c.get(path)
		prob := problemOf(healthcheck.ValidJSONPath(path), "names of fields and indices, with dots between them")
		if !t.found.accept(v.place, prob) {
			continue
		}
		switch v.node.Kind {
		case syntax.String:
			fields[path] = v.node.Text
		case syntax.Bool:
			fields[path] = v.node.Text == "true"
		case syntax.Integer, syntax.Float:
			if number := v.node.Float(); math.IsNaN(number) || math.IsInf(number, 0) {
				t.found.add(v.place, problem{message: "JSON has no such number", legal: "a finite number"})
			} else {
				fields[path] = number
			}
		default:
			v.reportType("the value of a field", legal, "")
		}
	}
	return fields
}

// statuses reads a list of HTTP status codes and ranges of them. It returns nil if the list is missing or wrong.
func (t *table) statuses(key string) (ranges []healthcheck.StatusRange) {
	const legal = `codes from 100 to 599 such as 200, ranges of them such as "200-299"`
	v, ok := t.get(key)
	switch {
	case !ok:
		return nil
	case v.node.Kind != syntax.Array:
		v.reportType("a list", legal, "["+v.sourceText()+"]")
		return nil
	case len(v.node.Children) == 0:
		t.found.add(v.place, problem{message: "an empty list", legal: legal})
	}
	for _, element := range v.elements() {
		var r healthcheck.StatusRange
		var prob problem
		switch element.node.Kind {
		case syntax.String, syntax.Integer:
			err := r.UnmarshalText([]byte(element.node.Text))
			prob = problemOf(err, legal)
		default:
			prob = element.typeProblem("a status", legal, "")
		}
		if !t.found.accept(element.place, prob) {
			return nil
		}
		ranges = append(ranges, r)
	}
	slices.SortFunc(ranges, healthcheck.StatusRange.Compare)
	return slices.Compact(ranges)
}

const hostNameLegal = "a host name of up to 253 ASCII letters, digits, '.', '_', '-'"

var hostNamePattern = lazyregexp.New(`^[\w.-]{1,253}$`)

func (t *table) hostName(key string) field[string] {
	return t.read[string](key, hostNameKind())
}

func hostNameKind() parsed[string] {
	return matching(hostNameLegal, "not a host name", hostNamePattern().MatchString)
}
