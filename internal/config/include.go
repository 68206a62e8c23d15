package config

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/secret"
)

// include replaces each { file = "..." } and { credential = "..." } below v by the value in that file.
// It leaves secrets for value.reference to read, because a configuration must not contain them. It
// reports whether all files could be read.
func (v value) include() (ok bool) {
	ok = true
	for _, inner := range v.elements() {
		switch n := inner.node; {
		case !n.namesFile():
			ok = inner.include() && ok
		case !n.takesReference():
			ok = inner.readValue() && ok
		}
	}
	return ok
}

// namesFile reports whether n is { file = "..." } or { credential = "..." }, and not a file tracker.
func (n *node) namesFile() bool {
	tracker := n.key == "track" || n.parent.form == formList && n.parent.key == "track"
	return n.form == formTable && n.made == madeWhole && !tracker && n.fileName() != nil
}

// fileName returns the string value of a table whose only key is "file" or "credential". For any other
// table it returns nil.
func (n *node) fileName() *node {
	if name := cmp.Or(n.child("file"), n.child("credential")); name != nil && name.form == formText && len(n.children) == 1 {
		return name
	}
	return nil
}

// readValue replaces v by the number, truth value or string in its file. Quotes around a string are optional.
func (v value) readValue() (ok bool) {
	placeholder := v.placeholder()
	if placeholder == "" {
		return false
	}
	text, err := v.found.resolve(placeholder, secret.ResolveValue)
	if text = strings.TrimSpace(text); err == nil && strings.Contains(text, "\n") {
		err = errors.New("its file has more than one line")
	}
	if err != nil {
		v.found.add(v.place, problem{message: fmt.Sprintf("cannot read this value: %v", err)})
		return false
	}
	n := v.node
	n.form, n.text, n.children, n.names = formText, text, nil, nil
	if unquoted, err := strconv.Unquote(text); err == nil {
		n.text = unquoted
	} else if number, err := strconv.ParseInt(text, 10, 64); err == nil {
		n.form, n.text = formWhole, strconv.FormatInt(number, 10)
	} else if text == "true" || text == "false" {
		n.form = formTruth
	}
	return true
}
