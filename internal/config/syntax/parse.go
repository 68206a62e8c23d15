package syntax

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/BurntSushi/toml"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// Parse returns the tree of a text.
func Parse(text string, schema Schema) (*Node, *Error) {
	if bad := invalidText(text); bad >= 0 {
		return nil, &Error{Start: bad, Message: "not UTF-8 text", Legal: "a file in UTF-8"}
	}
	root, err := parse(text, schema)
	if refused, ok := errors.AsType[*grammarError](err); ok {
		return nil, explain(text, refused.at, refused.message, schema)
	}
	treeErr, _ := errors.AsType[*Error](err)
	return root, treeErr
}

// grammarError is the decoder's reason for refusing a text, with an offset in the whole text.
type grammarError struct {
	at      int
	message string
}

func (e *grammarError) Error() string { return e.message }

// parse is Parse without the explanation. Its error is a *grammarError or an *Error.
//
// It takes each header, and the settings below each header, as a piece of its own. The treeBuilder reads a piece
// first, so the decoder never sees text that exceeds the limits. The decoder can't be given the whole text, because it
// carries a key's type from one [[service]] over to the next, and then loses values.
func parse(text string, schema Schema) (*Node, error) {
	b := newTreeBuilder(text, schema)
	validHeaders := map[string]bool{} // a large config repeats a few headers many times
	table := b.root
	var in scope
	for {
		start := b.at
		treeErr := b.settings(table, in)
		values, err := b.decodePiece(start, treeErr)
		if err != nil {
			return nil, err
		}
		for _, n := range b.scalars {
			n.set(n.find(table, values))
		}
		b.scalars = b.scalars[:0]
		if b.peek() == endOfText {
			return b.root, nil
		}
		if !b.atHeader() { // the table's settings fill more than one piece
			continue
		}

		start = b.at
		table, in, treeErr = b.header()
		header := text[start:b.at]
		if treeErr == nil && validHeaders[header] {
			continue
		}
		if _, err := b.decodePiece(start, treeErr); err != nil {
			return nil, err
		}
		validHeaders[header] = true
	}
}

// decodePiece decodes what b has read since the offset start. If b stopped with treeErr, it returns the earlier error.
func (b *treeBuilder) decodePiece(start uint32, treeErr *Error) (any, error) {
	if b.settingSize > maxSettingSize { // even the part that b has read would take long to decode
		return nil, treeErr
	}
	values, refused := decode(b.pieceText(start))
	if refused != nil {
		refused.at += int(start)
		cutShort := treeErr != nil && refused.at >= int(b.at)-1 // it only minds that the piece ends early
		if !cutShort {
			return nil, refused
		}
	}
	if treeErr != nil {
		return nil, treeErr
	}
	return values, nil
}

// decode runs the decoder on a text that is within the limits.
func decode(text string) (values any, _ *grammarError) {
	if strings.HasPrefix(text, "\ufeff") { // the decoder would skip it, and shift all offsets
		return nil, &grammarError{message: "unexpected byte order mark"}
	}
	_, err := toml.Decode(text, &values)
	if err == nil {
		return values, nil
	}
	refused, _ := errors.AsType[toml.ParseError](err) // no other error is possible with a value of type any
	at := refused.Position.Start
	if strings.Contains(refused.Message, controlMessage) {
		at++ // it points to the byte before
	}
	return nil, &grammarError{at: max(at, 0), message: refused.Message}
}

// longInteger matches a decimal integer that may not fit 64 bits.
var longInteger = lazyregexp.New(`^[+-]?[1-9](?:_?\d){18,}$`)

// pieceText returns what b has read since the offset start, with each long integer replaced by a zero. The
// decoder would refuse such an integer, but a check may expect it in a JSON response.
func (b *treeBuilder) pieceText(start uint32) string {
	var masked strings.Builder
	for _, n := range b.scalars {
		const fewestDigits = 19
		if len(n.Text) >= fewestDigits && longInteger().MatchString(n.Text) {
			masked.WriteString(b.text[start:n.Start])
			fmt.Fprint(&masked, "0", strings.Repeat(" ", len(n.Text)-1))
			start = n.End
		}
	}
	return masked.String() + b.text[start:b.at]
}

// find returns what corresponds to n among the decoded settings of a table above it.
func (n *Node) find(table *Node, values any) any {
	if n == table {
		return values
	}
	switch parent := n.Parent.find(table, values).(type) {
	case []any:
		return parent[n.index]
	case map[string]any:
		if n.Parent.isTableArray() { // a dotted key leads through a [[header]] that the decoder hasn't seen
			return parent
		}
		return parent[n.Key]
	}
	return nil
}

// set gives n the kind of a decoded single value, and the content if it's a string.
func (n *Node) set(value any) {
	switch value := value.(type) {
	case string:
		n.Kind = String
		n.Text = value
	case int64:
		n.Kind = Integer
	case float64:
		n.Kind = Float
	case bool:
		n.Kind = Bool
	default:
		n.Kind = DateTime
	}
}

// invalidText returns the offset of the first byte that is not UTF-8 text, or -1.
func invalidText(text string) int {
	if !utf8.ValidString(text) { // many times faster than ToValidUTF8
		text = strings.ToValidUTF8(text, "\x00") // NUL is not text either, so one search finds both
	}
	return strings.IndexByte(text, 0)
}
