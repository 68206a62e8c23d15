package syntax

import (
	"cmp"
	"fmt"
	"strings"
)

// The decoder spells out the full name of each key that it reads, so without these limits its time and memory would
// grow with the square of the text.
const (
	maxDepth      = 32  // of tables and lists; the schema needs less than 8
	maxNameLength = 256 // in bytes, of the full name of a table or list, such as service.check.expect
)

// Without these limits, a text of a few megabytes could take gigabytes of memory.
const (
	maxValues = 2_000_000 // in a text, including tables and lists; a real server has about three
	// maxSettingSize limits the sum of scope.size over the values in one setting, which the decoder gets in one piece.
	maxSettingSize = 2_000_000 // a real server in a list has about 11
)

// pieceLength is how many bytes of settings the decoder gets at a time, rounded up to a whole line. It holds on to the
// full name of each key until it's done, which takes several hundred times as much memory as deeply dotted keys do.
const pieceLength = 32 << 10

// withinLimits says what to write instead of a text that exceeds a limit.
const withinLimits = "the tables and lists in man haldir.toml"

const noName = "the name of this setting is empty"

// scope describes how far from the root a value is.
type scope struct{ depth, nameLength int }

// below returns the scope of a key's value.
func (s scope) below(key string) scope { return scope{s.depth + 1, s.nameLength + len(key)} }

// size is proportional to the memory that the decoder needs for the full name of a value.
func (s scope) size() int { return s.depth + s.nameLength/32 }

// treeBuilder skims a text for the positions of its keys and values, which the decoder doesn't report. It doesn't
// check the grammar, so what it builds from an invalid text is meaningless.
type treeBuilder struct {
	scanner
	root    *Node
	schema  Schema
	scalars []*Node // the single values in the current piece, whose kinds are left to the decoder
	spare   []Node  // allocated nodes that newNode has not used yet

	values      int    // how many values it has read
	settingAt   uint32 // where the current setting starts
	settingSize int    // see maxSettingSize
}

func newTreeBuilder(text string, schema Schema) *treeBuilder {
	return &treeBuilder{text: text, schema: schema, root: &Node{Kind: Table, Origin: Explicit}}
}

// newNode returns a pointer to a copy of n. It allocates many nodes at once, because a large file has 300,000.
func (b *treeBuilder) newNode(n Node) *Node {
	if len(b.spare) == 0 {
		const (
			bytesPerNode = 16 // an estimate
			maxBatch     = 256
		)
		expected := 1 + len(b.text)/bytesPerNode
		b.spare = make([]Node, min(expected, maxBatch))
	}
	node := &b.spare[0]
	b.spare = b.spare[1:]
	*node = n
	return node
}

// newTable returns a table that a header or a dotted key creates.
func (b *treeBuilder) newTable(key string, at uint32, origin Origin) *Node {
	return b.newNode(Node{Key: key, KeyAt: at, Start: at, End: at, Kind: Table, Origin: origin})
}

// settings reads keys and values up to the next header, or until it has a full piece, and adds them to a table.
func (b *treeBuilder) settings(table *Node, in scope) *Error {
	start := b.at
	for {
		b.skipSeparators()
		full := b.at-start >= pieceLength && b.atLineStart()
		if full || b.atHeader() || b.peek() == endOfText {
			return nil
		}
		b.settingAt = b.at
		b.settingSize = 0
		if err := b.keyValue(table, in); err != nil {
			return err
		}
	}
}

// count adds a value to the totals, and returns an error if they exceed a limit.
func (b *treeBuilder) count(in scope) *Error {
	b.values++
	b.settingSize += in.size()
	var cause Cause
	switch {
	case b.values > maxValues:
		cause = Cause{Message: fmt.Sprintf("this file has more than %d values", maxValues), Legal: withinLimits}
	case b.settingSize > maxSettingSize:
		cause = Cause{Message: "this value is too large", Legal: "a [[header]] for each table of a long list"}
	default:
		return nil
	}
	return &Error{Start: int(b.settingAt), Cause: cause}
}

// header reads the line of a header, and finds or creates its table.
func (b *treeBuilder) header() (*Node, scope, *Error) {
	start := b.at
	b.settingAt = start
	b.settingSize = 0
	list := strings.HasPrefix(b.text[start:], "[[")
	b.skipAll("[")
	k, err := b.key(b.root, scope{}, start)
	if err == nil {
		err = cmp.Or(k.scope.check(k.at), b.count(k.scope))
	}
	if err != nil {
		return nil, scope{}, err
	}
	closed := b.peek() == ']'
	b.skipLine()
	if !closed { // the decoder refuses this, so the name doesn't matter
		return b.newTable("", start, Explicit), k.scope, nil
	}

	n := k.table.Child(k.name)
	switch {
	case n == nil:
		n = k.table.add(b.newTable(k.name, start, Explicit))
		if list {
			n.Kind = Array
		}
	case !list && n.isImplicitTable():
		n.Origin = Explicit
		n.KeyAt = start
		n.Start = start
		n.End = start
	case list && n.isTableArray(): // the list gets a further element below
	default:
		return nil, scope{}, b.secondHeader(n, start, list)
	}
	if list {
		n = n.add(b.newTable("", start, Explicit))
	}
	return n, k.scope, nil
}

// lastPart is the last part of a key, which may be dotted.
type lastPart struct {
	table *Node // where the parts before it lead
	name  string
	at    uint32
	scope scope // of its value
}

// key reads a key, and follows all of its parts except the last one. Tables that it creates get the offset start.
func (b *treeBuilder) key(table *Node, in scope, start uint32) (lastPart, *Error) {
	for {
		name, at := b.keyPart()
		// No setting has an empty name, and the decoder loses a list if one of its tables has such a key.
		if written := strings.TrimSpace(b.text[at:b.at]); written == `""` || written == "''" {
			return lastPart{}, &Error{Start: int(at), Message: noName, Legal: "setting = value"}
		}
		in = in.below(name)
		if b.peek() != '.' {
			return lastPart{table: table, name: name, at: at, scope: in}, nil
		}
		if err := in.check(at); err != nil {
			return lastPart{}, err
		}
		c := table.Child(name)
		if c == nil {
			if err := b.count(in); err != nil {
				return lastPart{}, err
			}
			c = table.add(b.newTable(name, start, Implicit))
		}
		if c.isTableArray() {
			c = c.Children[len(c.Children)-1]
		}
		if c.Kind != Table || c.Origin == Inline {
			return lastPart{}, b.setTwice(c, at)
		}
		table = c
		b.at++
	}
}

// keyValue reads a key with its value, and adds it to a table.
func (b *treeBuilder) keyValue(table *Node, in scope) *Error {
	k, err := b.key(table, in, b.at)
	if err != nil {
		return err
	}
	if old := k.table.Child(k.name); old != nil && b.peek() == '=' { // without =, the grammar is the mistake
		return b.setTwice(old, k.at)
	}
	b.skipAll("= \t")
	n, err := b.value(k.scope)
	if err != nil {
		return err
	}
	n.Key = k.name
	n.KeyAt = k.at
	k.table.add(n)
	return nil
}

// value reads a value.
func (b *treeBuilder) value(in scope) (n *Node, err *Error) {
	if err := b.count(in); err != nil {
		return nil, err
	}
	n = b.newNode(Node{KeyAt: b.at, Start: b.at})
	switch b.peek() {
	case '[':
		err = b.list(n, in)
	case '{':
		err = b.inlineTable(n, in)
	default:
		if !b.skipString() {
			n.Text = b.word()
		}
		b.scalars = append(b.scalars, n)
	}
	n.End = b.at
	return n, err
}

// list reads a list into n.
func (b *treeBuilder) list(n *Node, in scope) *Error {
	n.Kind = Array
	if err := in.check(b.at); err != nil {
		return err
	}
	for b.at++; b.hasElement(']'); {
		element, err := b.value(in.below(""))
		if err != nil {
			return err
		}
		n.add(element)
	}
	return nil
}

// inlineTable reads a table in braces into n.
func (b *treeBuilder) inlineTable(n *Node, in scope) *Error {
	n.Kind = Table
	if err := in.check(b.at); err != nil {
		return err
	}
	for b.at++; b.hasElement('}'); {
		if err := b.keyValue(n, in); err != nil {
			return err
		}
	}
	return nil
}

// check returns an error if the table or list at an offset exceeds a limit.
func (s scope) check(at uint32) *Error {
	var cause Cause
	switch {
	case s.depth > maxDepth:
		cause.Message = fmt.Sprintf("nested more than %d levels deep", maxDepth)
	case s.nameLength > maxNameLength:
		cause.Message = fmt.Sprintf("the name of this table or list is longer than %d bytes", maxNameLength)
	default:
		return nil
	}
	cause.Legal = withinLimits
	return &Error{Start: int(at), Cause: cause}
}

// setTwice returns the error of a second value with the same key.
func (b *treeBuilder) setTwice(old *Node, at uint32) *Error {
	return &Error{
		Start: int(at),
		Cause: Cause{
			Message: fmt.Sprintf("%s is already set, at line %d", keyText(old.Key), b.line(old)),
			Legal:   "each setting only once",
		},
	}
}

// secondHeader returns the error of a header whose name is already in use.
func (b *treeBuilder) secondHeader(old *Node, at uint32, list bool) *Error {
	name := old.Header()
	single := "[" + name + "]"
	double := "[[" + name + "]]"
	line, _, _ := strings.Cut(b.text[at:], "\n")
	header := withoutComment(line)
	err := &Error{Start: int(at), End: int(at) + len(header)}
	switch {
	case list && old.isImplicitTable():
		// A table inside the list has its header before the first header of the list.
		inner := old.Children[0]
		err.Start = int(inner.KeyAt)
		err.End = int(inner.KeyAt)
		err.Cause = Cause{
			Message: "this belongs to a " + double + ", but there is none above it",
			Legal:   "below the " + double + " that it belongs to",
		}
	case !list && old.isTableArray():
		err.Cause = Cause{
			Message:    "there are several tables with this name",
			Legal:      double + " before each of them",
			Suggestion: double,
		}
	case old.Kind == Table && b.schema.Repeats(name):
		err.Cause = Cause{
			Message: fmt.Sprintf("a second %s, after that of line %d", single, b.line(old)),
			Legal:   double + " before each of them, including the first",
		}
	default:
		err.Cause = Cause{
			Message: fmt.Sprintf("the table %s exists already, at line %d", name, b.line(old)),
			Legal:   "one " + single + " with all of its settings",
		}
	}
	return err
}

func (b *treeBuilder) line(n *Node) int { return 1 + strings.Count(b.text[:n.KeyAt], "\n") }
