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

// essential lists the keys that a table cannot do without.
var essential = []string{
	"name", "interface", "router_id", "addresses", "priority", "listen", "address", "members", "fwmark", "type", "id",
}

// legal renders the blocks as a configuration that haldir accepts. It comments out each part that haldir refuses, and
// adds the reason.
func legal(head string, blocks []*block, ns *notes) (string, error) {
	for range 20 {
		w := write(head, blocks)
		_, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: w.String()}}, load.Options{
			Node: "lvs1", Addresses: func() ([]load.HostAddress, error) { return nil, nil },
		})
		wrong, refused := errors.AsType[config.Diagnostics](err)
		switch {
		case err == nil:
			return w.String(), nil
		case !refused:
			return "", fmt.Errorf("checking the result: %w", err)
		case !slices.ContainsFunc(blocks, func(b *block) bool { return b.out == "" }):
			return w.String(), ErrNothing
		}
		changed := false
		for _, e := range wrong {
			changed = w.refuse(e, ns) || changed
		}
		if !changed {
			return "", fmt.Errorf("the result is invalid, which is a bug in haldir: %w", err)
		}
	}
	return "", errors.New("the result is still invalid after 20 corrections, which is a bug in haldir")
}

// ofResult matches a line number of the result, which the user cannot see yet.
var ofResult = lazyregexp.New(`\bline [0-9]+\b`)

const leftOut = "is only a comment in the result: %s"

// refuse turns the subject of e into a comment.
func (w *written) refuse(e config.Diagnostic, ns *notes) bool {
	o := w.owner[e.Line]
	if o.top == nil || o.isLeftOut() {
		return false
	}
	why := e.Message
	if e.Legal != "" {
		why += " (legal: " + e.Legal + ")"
	}
	why = ofResult().ReplaceAllStringFunc(strings.ReplaceAll(why, "\n", " "), func(line string) string {
		n, _ := strconv.Atoi(strings.TrimPrefix(line, "line "))
		if of := w.owner[n]; of.table != nil {
			return of.table.Place.String()
		}
		return line
	})
	if i, ok := o.item.elementAt(e.Path); ok {
		ns.do(o.item.Place, o.item.key+" "+o.item.values[i], leftOut, why)
		o.item.values = slices.Delete(slices.Clone(o.item.values), i, i+1)
		return true
	}
	if o.item != nil && !slices.Contains(essential, o.item.key) {
		ns.do(o.item.Place, o.item.key+" = "+o.item.value(), leftOut, why)
		o.item.out = why
		return true
	}
	ns.do(o.table.Place, o.table.head, leftOut, why)
	o.table.out = why
	return true
}

// isLeftOut reports whether the line is already a comment.
func (o owner) isLeftOut() bool {
	return o.top.out != "" || o.table.out != "" || (o.item != nil && o.item.out != "")
}

// elementAt returns the index that the path of a diagnostic names, if the item is a list of several values.
func (it *item) elementAt(path string) (index int, ok bool) {
	if it == nil || !it.list || len(it.values) < 2 {
		return 0, false
	}
	m := regexp.MustCompile(`\b` + it.key + `\[(\d+)\]`).FindStringSubmatch(path)
	if m == nil {
		return 0, false
	}
	index, _ = strconv.Atoi(m[1])
	return index, index < len(it.values)
}
