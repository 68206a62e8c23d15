package keepalived

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// ErrNothing is returned if the result contains only comments.
var ErrNothing = errors.New("haldir supports no part of this configuration: the result contains only comments")

// requiredKeys lists the keys that a table cannot do without.
var requiredKeys = []string{
	"name", "interface", "router_id", "addresses", "priority", "listen", "address", "members", "fwmark", "type", "id",
}

// renderValid renders the blocks as a configuration that haldir accepts. It comments out each part that haldir refuses,
// and adds the reason.
func renderValid(head string, blocks []*block, ns *notes) (string, error) {
	const maxCorrections = 20
	noAddresses := func() ([]load.HostAddress, error) { return nil, nil }
	isKept := func(b *block) bool { return b.leftOut == "" }
	for range maxCorrections {
		w := render(head, blocks)
		texts := []config.Text{{Name: "haldir.toml", Text: w.String()}}
		_, err := load.Texts(texts, load.Options{Node: "lvs1", Addresses: noAddresses})
		diagnostics, refused := errors.AsType[config.Diagnostics](err)
		switch {
		case err == nil:
			return w.String(), nil
		case !refused:
			return "", fmt.Errorf("checking the result: %w", err)
		case !slices.ContainsFunc(blocks, isKept):
			return w.String(), ErrNothing
		}
		changed := false
		for _, e := range diagnostics {
			if w.commentOut(e, ns) {
				changed = true
			}
		}
		if !changed {
			return "", fmt.Errorf("the result is invalid, which is %w: %w", errBug, err)
		}
	}
	return "", fmt.Errorf("the result is still invalid after 20 corrections, which is %w", errBug)
}

// errBug marks the errors that no input should cause.
var errBug = errors.New("a bug in haldir")

// resultLine matches a line number of the result, which the user cannot see yet.
var resultLine = lazyregexp.New(`\bline [0-9]+\b`)

const onlyComment = "is only a comment in the result: %s"

// commentOut turns the subject of e into a comment. It reports whether that changed anything.
func (w *document) commentOut(e config.Diagnostic, ns *notes) bool {
	origin := w.origins[e.Line]
	if origin.top == nil || origin.isLeftOut() {
		return false
	}

	why := e.Message
	if e.Legal != "" {
		why += " (allowed: " + e.Legal + ")"
	}
	why = strings.ReplaceAll(why, "\n", " ")
	why = resultLine().ReplaceAllStringFunc(why, func(line string) string {
		n, _ := strconv.Atoi(strings.TrimPrefix(line, "line "))
		if table := w.origins[n].table; table != nil {
			return table.Place.String()
		}
		return line
	})

	it := origin.item
	if i, ok := it.elementAt(e.Path); ok {
		ns.todo(it.Place, it.key+" "+it.values[i], onlyComment, why)
		it.values = slices.Clone(it.values)
		it.values = slices.Delete(it.values, i, i+1)
		return true
	}
	isOptionalKey := it != nil && !slices.Contains(requiredKeys, it.key)
	if isOptionalKey {
		ns.todo(it.Place, it.assignment(), onlyComment, why)
		it.leftOut = why
		return true
	}
	ns.todo(origin.table.Place, origin.table.head, onlyComment, why)
	origin.table.leftOut = why
	return true
}

// isLeftOut reports whether the line is already a comment.
func (o lineOrigin) isLeftOut() bool {
	if o.top.leftOut != "" || o.table.leftOut != "" {
		return true
	}
	return o.item != nil && o.item.leftOut != ""
}

// elementAt returns the index that the path of a diagnostic names, if the item is a list of several values.
func (it *item) elementAt(path string) (index int, ok bool) {
	isList := it != nil && it.list
	if !isList || len(it.values) < 2 {
		return 0, false
	}
	indexedKey := regexp.MustCompile(`\b` + it.key + `\[(\d+)\]`)
	m := indexedKey.FindStringSubmatch(path)
	if m == nil {
		return 0, false
	}
	index, _ = strconv.Atoi(m[1])
	return index, index < len(it.values)
}
