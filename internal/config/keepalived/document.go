package keepalived

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// block is a TOML table of the result. Its Place is the line of the input from which it was translated.
type block struct {
	Place
	head    string // such as [[vrrp]]
	comment string // written above the head
	items   []*item
	tables  []*block // its subtables
	leftOut string   // why the table is commented out; empty if it is not
	omitted []string // a comment for each entry that was left out of one of its lists
}

// item is a key of a table. It has one value, or a list.
type item struct {
	Place
	key     string
	values  []string // in TOML syntax, so strings are quoted
	list    bool     // the values are written as an array; otherwise there is exactly one
	comment string   // written at the end of the line
	leftOut string   // why the key is commented out; empty if it is not
	command []string // the program of a notification
	user    string   // the user that starts command
}

func newBlock(at Place, head string) *block { return &block{Place: at, head: head} }

// set adds a key with a value in TOML.
func (b *block) set(at Place, key, value string) *item {
	it := &item{Place: at, key: key, values: []string{value}}
	b.items = append(b.items, it)
	return it
}

// text adds a key with a string.
func (b *block) text(at Place, key, value string) *item { return b.set(at, key, quote(value)) }

// copy adds a key with the argument of a statement, if there is one.
func (b *block) copy(key string, from *statement) {
	if from != nil {
		b.text(from.Place, key, from.arg(0))
	}
}

func (b *block) number(at Place, key string, value int) { b.set(at, key, strconv.Itoa(value)) }

func (b *block) duration(at Place, key string, d time.Duration) { b.text(at, key, readable(d)) }

// add appends to the list called key.
func (b *block) add(at Place, key string, values ...string) {
	if len(values) == 0 {
		return
	}
	it := b.item(key)
	if it == nil {
		it = &item{Place: at, key: key, list: true}
		b.items = append(b.items, it)
	}
	for _, v := range values {
		if !slices.Contains(it.values, v) {
			it.values = append(it.values, v)
		}
	}
}

// omit records an entry that was left out of the list called key. The entry is in TOML syntax.
func (b *block) omit(key, entry string) {
	b.omitted = append(b.omitted, "Left out of "+key+", see the report: "+entry)
}

// list returns the values of a key, or nil.
func (b *block) list(key string) []string {
	if it := b.item(key); it != nil {
		return it.values
	}
	return nil
}

// item returns the item with a key, or nil.
func (b *block) item(key string) *item {
	return firstOf(b.items, func(it *item) bool { return it.key == key })
}

// value returns the value of a key in TOML, or "" if it is missing.
func (b *block) value(key string) string {
	if it := b.item(key); it != nil {
		return it.value()
	}
	return ""
}

func (b *block) remove(keys ...string) {
	unwanted := func(it *item) bool { return slices.Contains(keys, it.key) }
	b.items = slices.DeleteFunc(slices.Clone(b.items), unwanted)
}

// sort arranges the items in the order of keys.
func (b *block) sort(keys []string) {
	position := func(it *item) int { return slices.Index(keys, it.key) }
	byPosition := func(x, y *item) int { return position(x) - position(y) }
	slices.SortStableFunc(b.items, byPosition)
}

// table returns the subtable of b that has the given head. It adds the table if it is missing.
func (b *block) table(at Place, head string) *block {
	t := firstOf(b.tables, func(t *block) bool { return t.head == head })
	if t == nil {
		t = newBlock(at, head)
		b.tables = append(b.tables, t)
	}
	return t
}

// assignment returns the item as "key = value".
func (it *item) assignment() string { return it.key + " = " + it.value() }

// value returns the text after the equals sign.
func (it *item) value() string {
	if !it.list {
		return it.values[0]
	}
	line := "[" + strings.Join(it.values, ", ") + "]"
	const wrapAt = 100
	if len(line) < wrapAt || len(it.values) == 1 {
		return line
	}
	return "[\n  " + strings.Join(it.values, ",\n  ") + ",\n]"
}

// document is the text of the result.
type document struct {
	strings.Builder
	origins map[int]lineOrigin // has an entry for each line number, starting with 1
}

// lineOrigin is the table and the key from which a line was written. It is zero if the line belongs to no table.
type lineOrigin struct {
	top   *block // the top-level table
	table *block // top, or the subtable that contains the line
	item  *item  // nil for the head of the table
}

// line writes text, which may have several lines, and records its origin.
func (w *document) line(text string, asComment bool, origin lineOrigin) {
	text = strings.ToValidUTF8(text, "\ufffd") // a comment may quote keepalived.conf, and TOML has to be UTF-8
	for part := range strings.SplitSeq(text, "\n") {
		lineNumber := len(w.origins) + 1
		w.origins[lineNumber] = origin
		if asComment {
			part = strings.TrimRight("# "+part, " ")
		}
		w.WriteString(part + "\n")
	}
}

// plain writes text that belongs to no table.
func (w *document) plain(text string) { w.line(text, false, lineOrigin{}) }

// comment writes a comment that belongs to no table.
func (w *document) comment(text string) { w.line(text, true, lineOrigin{}) }

// render returns the document with a head line and the given tables.
func render(head string, blocks []*block) *document {
	w := &document{origins: map[int]lineOrigin{}}
	w.plain(head)
	for _, b := range blocks {
		w.plain("")
		w.topLevel(b)
	}
	return w
}

// topLevel writes a table that is not part of another table.
func (w *document) topLevel(b *block) { w.block(b, b, false) }

// block writes b, which is the table top or one of its subtables.
func (w *document) block(top, b *block, asComment bool) {
	origin := lineOrigin{top: top, table: b}
	if b.comment != "" {
		w.comment(b.comment)
	}
	if b.leftOut != "" {
		w.comment("Left out: " + b.leftOut)
		asComment = true
	}
	w.line(b.head, asComment, origin)
	for _, it := range b.items {
		origin.item = it
		text := it.assignment()
		if it.comment != "" {
			text += "  # " + it.comment
		}
		if it.leftOut != "" {
			text += "  # left out: " + it.leftOut
		}
		commentedOut := asComment || it.leftOut != ""
		w.line(text, commentedOut, origin)
	}
	for _, text := range slices.Compact(slices.Sorted(slices.Values(b.omitted))) { // each node may have the same
		w.comment(text)
	}
	for _, t := range b.tables {
		w.block(top, t, asComment)
	}
}

// quote returns s as a TOML string. TOML uses the escape sequences of JSON, but also requires DEL to be escaped.
func quote(s string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // cannot fail
	encoded := strings.TrimSuffix(b.String(), "\n")
	return strings.ReplaceAll(encoded, "\x7f", `\u007F`)
}

// quoteList returns a list of strings in TOML.
func quoteList(words []string) string {
	quoted := slicesx.Map(words, quote)
	return "[" + strings.Join(quoted, ", ") + "]"
}

// readable returns a duration as people write it: "60s" and "5m".
func readable(d time.Duration) string {
	if d < 2*time.Minute {
		return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) + "s"
	}
	return phrase.Duration(d, phrase.Exact)
}
