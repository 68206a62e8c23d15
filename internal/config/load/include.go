package load

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/secret"
)

// include replaces each { file = "..." } and { credential = "..." } below v by the value in that file.
// It leaves secrets for value.reference to read, because a configuration must not contain them. It
// reports whether all files could be read.
func (v value) include() (ok bool) {
	ok = true
	for _, n := range v.node.Children {
		if len(n.Children) == 0 {
			continue
		}
		childOK := true
		if !namesFile(n) {
			childOK = v.below(n).include()
		} else if !takesReference(n) {
			childOK = v.below(n).readValue()
		}
		ok = ok && childOK
	}
	return ok
}

// namesFile reports whether n is { file = "..." } or { credential = "..." }, and not a file tracker.
func namesFile(n *syntax.Node) bool {
	inTrackList := n.Parent.Kind == syntax.Array && n.Parent.Key == "track"
	tracker := n.Key == "track" || inTrackList
	inlineTable := n.Kind == syntax.Table && n.Origin == syntax.Inline
	return inlineTable && !tracker && fileName(n) != nil
}

// fileName returns the string value of a table whose only key is "file" or "credential". For any other
// table it returns nil.
func fileName(n *syntax.Node) *syntax.Node {
	name := cmp.Or(n.Child("file"), n.Child("credential"))
	if name != nil && name.Kind == syntax.String && len(n.Children) == 1 {
		return name
	}
	return nil
}

// readValue replaces v by the integer, boolean or string in its file. Quotes around a string are optional.
func (v value) readValue() (ok bool) {
	placeholder := v.placeholder()
	if placeholder == "" {
		return false
	}
	text, err := v.found.resolve(placeholder, secret.ResolveValue)
	text = strings.TrimSpace(text)
	if err == nil && strings.Contains(text, "\n") {
		err = errors.New("its file has more than one line")
	}
	if err != nil {
		v.found.add(v.place, problem{message: fmt.Sprintf("cannot read this value: %v", err)})
		return false
	}

	n := v.node
	n.Kind = syntax.String
	n.Text = text
	n.Children = nil
	if unquoted, err := strconv.Unquote(text); err == nil {
		n.Text = unquoted
	} else if number, err := strconv.ParseInt(text, 10, 64); err == nil {
		n.Kind = syntax.Integer
		n.Text = strconv.FormatInt(number, 10)
	} else if text == "true" || text == "false" {
		n.Kind = syntax.Bool
	}
	return true
}
