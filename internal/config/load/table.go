package load

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// table reads one TOML table. Read all expected keys by name, then call finish, which reports unknown
// and missing keys.
type table struct {
	place
	// found collects the findings. All tables and values of a configuration share it.
	found *collector
	// section describes the keys. It is nil unless fill reads the table.
	section *section
	// known lists the allowed keys, and required lists those that must be present. With a section, both are the
	// section's own slices. Without one, the methods get and require add to them.
	known, required []string
	// suggested holds the names that finish suggests for the unknown keys, with "" for a key without a suggestion.
	suggested []string
	// base supplies the values of keys that this table lacks. It may be nil.
	base *table
}

// value is one value of a table or a list.
type value struct {
	place
	found *collector
}

// field is the result of reading a key as a T.
type field[T any] struct {
	place
	value T
	set   bool // the key is present
	good  bool // the key is present, and its value has no error
}

// or returns the value, or fallback if the value is missing or has an error.
func (f field[T]) or(fallback T) T {
	if f.good {
		return f.value
	}
	return fallback
}

func (f field[T]) getValue() T { return f.value }

func (f field[T]) isGood() bool { return f.good }

// valid reports whether the value has no error, so that rules may use it or its default.
func (f field[T]) valid() bool { return f.good || !f.set }

// get returns the value of a key, and whether it is set here or in the base. In a table without a section, it also
// records the key as known, so that finish accepts it.
func (t *table) get(key string) (value, bool) {
	if t.section == nil && !slices.Contains(t.known, key) {
		t.known = append(t.known, key)
	}
	if n := t.child(key); n != nil {
		return t.valueOf(n), true
	}
	if t.base != nil {
		return t.base.get(key)
	}
	return value{place: t.place, found: t.found}, false
}

func (t *table) valueOf(n *syntax.Node) value {
	return value{src: t.src, node: n, found: t.found}
}

// child returns the value of key in the table itself, or nil.
func (t *table) child(key string) *syntax.Node { return t.node.Child(key) }

// textOf returns the text of a value in the table itself, or fallback if it is missing.
func (t *table) textOf(key, fallback string) string {
	if n := t.child(key); n != nil {
		return n.Text
	}
	return fallback
}

// at returns the place of a key, or of the table if the key is missing.
func (t *table) at(key string) place {
	if n := t.child(key); n != nil {
		return place{src: t.src, node: n}
	}
	return t.as(theBlock)
}

// atKey is like at, but returns the place of the key's name, not of its value.
func (t *table) atKey(key string) place { return t.at(key).as(theKey) }

// hasHeader reports whether a table is written with a header. Such a table has no text of its own in the file.
func hasHeader(n *syntax.Node) bool { return n.Start == n.End }

// isSet reports whether the table has the key, without an error.
func (t *table) isSet(key string) bool {
	n := t.child(key)
	return n != nil && !t.found.invalid[n]
}

// valid reports whether the value of key has no error, so that rules may use it or its default.
func (t *table) valid(key string) bool {
	if len(t.found.invalid) == 0 {
		return true // saves the search for the key
	}
	return !t.found.invalid[t.child(key)]
}

// keys returns the keys in the table itself, in order.
func (t *table) keys() []string {
	return slicesx.Map(t.node.Children, func(n *syntax.Node) string { return n.Key })
}

// require notes that key must be present.
func (t *table) require(key string) { t.required = append(t.required, key) }

// finish reports unknown and missing keys.
func (t *table) finish() {
	for _, n := range t.node.Children {
		if slices.Contains(t.known, n.Key) {
			continue
		}
		prob := t.unknownKey(n)
		for part := range strings.SplitSeq(prob.suggestion, ", ") {
			name, _, _ := strings.Cut(part, " ")
			t.suggested = append(t.suggested, strings.Trim(name, "[]"))
		}
		t.found.add(t.atKey(n.Key), prob)
	}
	for _, key := range t.required {
		if t.has(key) {
			continue
		}
		reported := slices.Contains(t.suggested, key) || t.misplacedInSubtable(key)
		if !reported {
			t.found.add(t.as(theBlock), problem{message: fmt.Sprintf("the required setting %q is missing", key)})
		}
	}
}

// misnamed reports whether the table probably has key under a misspelled name.
func (t *table) misnamed(key string) bool {
	return slices.ContainsFunc(t.node.Children, func(n *syntax.Node) bool {
		if slices.Contains(t.known, n.Key) {
			return false
		}
		meant := t.unknownKey(n).suggestion
		return strings.Trim(meant, "[]") == key
	})
}

// misplacedInSubtable reports whether a key of this table was put into one of its subtables by mistake.
func (t *table) misplacedInSubtable(key string) bool {
	return slices.ContainsFunc(t.node.Children, func(n *syntax.Node) bool {
		c := n.Child(key)
		if c == nil {
			return false
		}
		amongPriorities := n.Key == "priority" && isMisplacedKey(c)
		return t.found.invalid[c] || amongPriorities
	})
}

// has reports whether key is here or in the base.
func (t *table) has(key string) bool {
	if t.child(key) != nil {
		return true
	}
	return t.base != nil && t.base.has(key)
}

// typeProblem returns the problem of a value that has the wrong type.
func (v value) typeProblem(wanted, legal, suggestion string) problem {
	return problem{
		message:    "expected " + wanted + ", not " + v.node.Kind.String(),
		legal:      legal,
		suggestion: suggestion,
	}
}

// reportType reports that v has the wrong type.
func (v value) reportType(wanted, legal, suggestion string) {
	v.found.add(v.place, v.typeProblem(wanted, legal, suggestion))
}

// sourceText returns the text of the value in the file.
func (v value) sourceText() string { return v.src.Text[v.node.Start:v.node.End] }

// table returns the table called key, or nil if there is none.
func (t *table) table(key string) *table {
	if v, present := t.get(key); present {
		return v.table()
	}
	return nil
}

// subtable returns a subtable that the method fill has already read, or nil if key is missing or is not a table.
func (t *table) subtable(key string) *table {
	if n := t.child(key); n != nil && n.Kind == syntax.Table {
		return t.valueOf(n).table()
	}
	return nil
}

// table returns v as a table. If v is not a table, it reports an error and returns nil.
func (v value) table() *table {
	if v.node.Kind != syntax.Table {
		v.reportType("a table", "["+v.node.Header()+"] followed by its settings", "")
		return nil
	}
	return &table{place: v.place, found: v.found}
}

// tables returns the tables of the array of tables called key. The result ok is false after an error. A missing key is
// no error.
func (t *table) tables(key string) (tables []*table, ok bool) {
	nodes, ok := t.tableNodes(key)
	asTable := func(n *syntax.Node) *table { return t.valueOf(n).table() }
	return slicesx.Map(nodes, asTable), ok
}

// tableNodes returns the nodes of the array of tables called key.
func (t *table) tableNodes(key string) (nodes []*syntax.Node, ok bool) {
	v, present := t.get(key)
	if !present {
		return nil, true
	}
	headerHint := func() string { return "[[" + v.node.Header() + "]] before each" }
	switch {
	case v.node.Origin == syntax.Implicit && t.misnamed(key):
		return nil, false // finish reports the misspelled name of the parent
	case v.node.Kind == syntax.Table:
		legal := headerHint() + " of them"
		if strings.HasPrefix(v.sourceText(), "{") {
			legal = "[ ] around it"
		}
		v.found.add(v.as(theBlock), problem{message: "expected a list of tables, not one table", legal: legal})
		return nil, false
	case v.node.Kind != syntax.Array:
		v.reportType("a list of tables", headerHint()+" of them", "")
		return nil, false
	case len(v.node.Children) == 0:
		v.found.add(v.place, problem{message: "an empty list", legal: headerHint() + " table"})
		return nil, false
	}
	for _, n := range v.node.Children {
		if n.Kind != syntax.Table {
			v.below(n).reportType("a table", headerHint()+" of them", "")
			return nil, false
		}
	}
	return v.node.Children, true
}

// oneOrMore returns the table called key, or all tables if it is a list.
func (t *table) oneOrMore(key string) []*table {
	if n := t.child(key); n != nil && n.Kind == syntax.Array {
		tables, _ := t.tables(key)
		return tables
	}
	if c := t.table(key); c != nil {
		return []*table{c}
	}
	return nil
}

func (v value) elements() []value { return slicesx.Map(v.node.Children, v.below) }

// below returns the value of a node inside v.
func (v value) below(n *syntax.Node) value {
	return value{src: v.src, node: n, found: v.found}
}

// hasUnknownKeys reports whether the table has keys that may be misspelled.
func (t *table) hasUnknownKeys() bool { return len(t.suggested) > 0 }
