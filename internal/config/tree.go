package config

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/pelletier/go-toml/v2/unstable"
)

// form is the type of a TOML value.
type form uint8

const (
	formText form = iota + 1
	formWhole
	formFraction
	formTruth
	formMoment
	formList
	formTable
)

func (f form) String() string {
	return [...]string{"nothing", "a string", "a number", "a fraction", "true or false", "a date or time", "a list", "a table"}[f]
}

// made records how a table or list was created. That decides what may be added to it.
type made uint8

const (
	madeWhole    made = iota // as a value: nothing can be added
	madeByPath               // by the header or dotted key of one of its values
	madeByHeader             // by its own header
)

// node is a value in a file, with its position.
type node struct {
	key        string // its name in a table
	text       string // the content of a string, or the text of another single value
	parent     *node
	children   []*node          // of a table or a list
	names      map[string]*node // indexes a table's children by key, except the first fewKeys of them
	keyAt      uint32           // offset of the key, or of the header of a table
	start, end uint32           // offsets of the value; equal if the table has a header
	index      uint32           // the position among the children of its parent
	form       form
	made       made
	wrong      bool // whether reading found an error in it
}

// maxDepth limits the nesting of values. The schema needs less than 8.
const maxDepth = 32

// fewKeys is how many keys of a table are searched one by one. For so few, that is faster than a map.
const fewKeys = 16

// child returns the value of the given key in a table, or nil.
func (n *node) child(name string) *node {
	if c, found := slicesx.Find(n.children[:min(len(n.children), fewKeys)], func(c *node) bool { return c.key == name }); found {
		return c
	}
	return n.names[name]
}

// path returns the name of n for messages: its block, then the keys below that.
func (n *node) path() string {
	if n.parent == nil {
		return ""
	}
	before := n.parent.path()
	if n.parent.form == formList {
		if name := n.child("name"); n.parent.parent != nil && n.parent.parent.parent == nil && name != nil && name.form == formText && name.text != "" {
			return before + " " + shorten(strconv.Quote(name.text)) + " "
		}
		return before + "[" + strconv.Itoa(int(n.index)) + "]"
	}
	if before != "" && !strings.HasSuffix(before, " ") {
		before += "."
	}
	return before + keyText(n.key)
}

// keyText formats a key for a file.
func keyText(key string) string {
	if key == "" || strings.TrimLeft(key, bare) != "" {
		return strconv.Quote(key)
	}
	return key
}

// bare lists the characters that an unquoted key may contain.
const bare = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

// whole returns the value of a whole number, and whether n is one.
func (n *node) whole() (int64, bool) {
	if n.form != formWhole {
		return 0, false
	}
	i, err := strconv.ParseInt(strings.TrimPrefix(n.text, "+"), 0, 64)
	return i, err == nil
}

func (n *node) fraction() float64 {
	if i, ok := n.whole(); ok {
		return float64(i)
	}
	f, _ := strconv.ParseFloat(strings.ReplaceAll(n.text, "_", ""), 64) // the parser has checked it
	return f
}

// add appends a child, and returns it.
func (n *node) add(c *node) *node {
	c.parent, c.index = n, uint32(len(n.children))
	n.children = append(n.children, c)
	if n.form == formTable && c.index >= fewKeys {
		if n.names == nil {
			n.names = map[string]*node{}
		}
		n.names[c.key] = c
	}
	return c
}

// treeBuilder builds the tree of one text.
type treeBuilder struct {
	text string
	root *node
}

// parseTree builds the tree of a text from the expressions of the parser.
func parseTree(text string) (*node, *syntaxError) {
	if bad := invalidText(text); bad >= 0 {
		return nil, &syntaxError{at: bad, what: problem{message: "not UTF-8 text", legal: "a file in UTF-8"}}
	}
	g := &treeBuilder{text: text, root: &node{form: formTable, made: madeByHeader}}
	var p unstable.Parser
	p.Reset([]byte(text))
	current := g.root
	for p.NextExpression() {
		var slip *syntaxError
		switch e := p.Expression(); e.Kind {
		case unstable.KeyValue:
			_, slip = g.pair(current, e, 0)
		case unstable.Table, unstable.ArrayTable:
			current, slip = g.header(e)
		}
		if slip != nil {
			return nil, slip
		}
	}
	if slip, ok := errors.AsType[*unstable.ParserError](p.Error()); ok {
		return nil, explain(text, int(p.Range(slip.Highlight).Offset), slip.Message)
	}
	return g.root, nil
}

// header finds or creates the table of a header.
func (g *treeBuilder) header(e *unstable.Node) (*node, *syntaxError) {
	keys := e.Key()
	keys.Next()
	start := uint32(strings.LastIndexByte(g.text[:keys.Node().Raw.Offset], '['))
	list := e.Kind == unstable.ArrayTable
	if list {
		start--
	}
	table, err := g.descend(g.root, &keys, start)
	if err != nil {
		return nil, err
	}
	name := string(keys.Node().Data)
	old := table.child(name)
	switch {
	case old == nil:
		old = table.add(newTable(name, start, madeByHeader))
		if list {
			old.form = formList
		}
	case !list && old.form == formTable && old.made == madeByPath:
		old.made, old.keyAt, old.start, old.end = madeByHeader, start, start, start
	case !list || old.form != formList || old.made != madeByHeader:
		return nil, g.secondHeader(old, start, list)
	}
	if !list {
		return old, nil
	}
	return old.add(newTable("", start, madeByHeader)), nil
}

// newTable returns a table that a header or a dotted key creates.
func newTable(key string, at uint32, made made) *node {
	return &node{key: key, keyAt: at, start: at, end: at, form: formTable, made: made}
}

// descend follows all parts of a dotted key except the last one. It leaves the iterator keys at that last part.
func (g *treeBuilder) descend(table *node, keys *unstable.Iterator, at uint32) (*node, *syntaxError) {
	for depth := 0; !keys.IsLast(); depth++ {
		if depth == maxDepth {
			return nil, g.deep(keys.Node().Raw.Offset)
		}
		name := string(keys.Node().Data)
		c := table.child(name)
		if c == nil {
			c = table.add(newTable(name, at, madeByPath))
		}
		if c.form == formList && c.made == madeByHeader {
			c = c.children[len(c.children)-1]
		}
		if c.form != formTable || c.made == madeWhole {
			return nil, g.twice(c, keys.Node().Raw.Offset)
		}
		table = c
		keys.Next()
	}
	return table, nil
}

// pair adds a key with its value to a table, and returns where the value ends.
func (g *treeBuilder) pair(table *node, e *unstable.Node, depth int) (uint32, *syntaxError) {
	keys := e.Key()
	keys.Next()
	table, err := g.descend(table, &keys, keys.Node().Raw.Offset)
	if err != nil {
		return 0, err
	}
	last := keys.Node()
	name := string(last.Data)
	if old := table.child(name); old != nil {
		return 0, g.twice(old, last.Raw.Offset)
	}
	n, err := g.value(e.Value(), g.skip(last.Raw.Offset+last.Raw.Length), depth)
	if err != nil {
		return 0, err
	}
	n.key, n.keyAt = name, last.Raw.Offset
	table.add(n)
	return n.end, nil
}

var plainForms = map[unstable.Kind]form{unstable.Bool: formTruth, unstable.Integer: formWhole, unstable.Float: formFraction}

// value creates the node for the value at the offset start.
func (g *treeBuilder) value(v *unstable.Node, start uint32, depth int) (*node, *syntaxError) {
	if depth == maxDepth {
		return nil, g.deep(start)
	}
	n := &node{keyAt: start, start: start, end: start + v.Raw.Length}
	switch v.Kind {
	case unstable.String:
		n.form, n.text = formText, string(v.Data)
		return n, nil
	case unstable.Array, unstable.InlineTable:
	default:
		n.form = cmp.Or(plainForms[v.Kind], formMoment)
		n.text = g.text[n.start:n.end]
		return n, nil
	}
	n.form, n.end = formList, start+1
	if v.Kind == unstable.InlineTable {
		n.form = formTable
	}
	for children := v.Children(); children.Next(); {
		child := children.Node()
		if child.Kind == unstable.KeyValue {
			end, err := g.pair(n, child, depth+1)
			if err != nil {
				return nil, err
			}
			n.end = end
			continue
		}
		item, err := g.value(child, g.skip(n.end), depth+1)
		if err != nil {
			return nil, err
		}
		n.add(item)
		n.end = item.end
	}
	n.end = g.skip(n.end) + 1
	return n, nil
}

// skip returns the offset of the next value, or of the end of the list or table.
func (g *treeBuilder) skip(at uint32) uint32 {
	for ; ; at++ {
		switch g.text[at] {
		case ' ', '\t', '\r', '\n', ',', '=':
		case '#':
			at += uint32(strings.IndexByte(g.text[at:], '\n'))
		default:
			return at
		}
	}
}

func (g *treeBuilder) deep(at uint32) *syntaxError {
	return &syntaxError{at: int(at), what: problem{message: fmt.Sprintf("nested more than %d levels deep", maxDepth)}}
}

// twice returns the error of a second value with the same key.
func (g *treeBuilder) twice(old *node, at uint32) *syntaxError {
	return &syntaxError{at: int(at), what: problem{
		message: fmt.Sprintf("%s is already set, at line %d", keyText(old.key), g.line(old)), legal: "each key only once",
	}}
}

// secondHeader returns the error of a header whose name is already in use.
func (g *treeBuilder) secondHeader(old *node, at uint32, list bool) *syntaxError {
	name := place{node: old}.header()
	single, each := "["+name+"]", "[["+name+"]]"
	slip := &syntaxError{at: int(at), end: int(at) + strings.IndexByte(g.text[at:]+"\n", '\n')}
	slip.end = int(at) + len(withoutComment(g.text[at:slip.end]))
	switch {
	case list && old.form == formTable && old.made == madeByPath:
		// A table inside the list has its header before the first header of the list.
		inner := old.children[0]
		slip.at, slip.end = int(inner.keyAt), int(inner.keyAt)
		slip.what = problem{message: "this belongs to a " + each + ", but there is none above it", legal: "below the " + each + " that it belongs to"}
	case !list && old.form == formList && old.made == madeByHeader:
		slip.what = problem{message: "there are several tables with this name", legal: each + " before each of them", suggestion: each}
	case old.form == formTable && repeats(name):
		slip.what = problem{message: fmt.Sprintf("a second %s, after that of line %d", single, g.line(old)), legal: each + " before each of them, including the first"}
	default:
		slip.what = problem{message: fmt.Sprintf("the table %s exists already, at line %d", name, g.line(old)), legal: "one " + single + " with all of its keys"}
	}
	return slip
}

func (g *treeBuilder) line(n *node) int { return 1 + strings.Count(g.text[:n.keyAt], "\n") }

// invalidText returns the offset of the first byte that is not UTF-8 text, or -1.
func invalidText(text string) int {
	return strings.IndexByte(strings.ToValidUTF8(text, "\x00"), 0)
}
