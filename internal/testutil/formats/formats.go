// Package formats guards what later releases have to read: the state files, and the messages between machines.
//
// fields.txt has a line for each JSON field: the first release that had it, the name of its file or message, its path,
// and its type. "0.8.0" also stands for the earlier releases. The package that owns a format passes its type to Check.
// The list guards names and types; the recordings in testdata/releases guard their meaning.
package formats

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Unreleased is the version that new fields belong to.
const Unreleased = "0.14.0"

const listPath = "internal/testutil/formats/fields.txt"

//go:embed fields.txt
var list string

// Field is a line of the list.
type Field struct {
	Release string
	Format  string // as in "policy.json"
	Shape   string // a result of Shapes
}

// Listed returns the lines of the list.
func Listed() (all []Field) {
	for line := range strings.Lines(list) {
		release, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		format, shape, _ := strings.Cut(rest, " ")
		all = append(all, Field{Release: release, Format: format, Shape: shape})
	}
	return all
}

// Types maps the names of files and messages to the types of their JSON.
type Types map[string]reflect.Type

// Check compares types with the list. With update, it appends their new fields. It never removes a line.
func Check(tb testing.TB, update bool, types Types) {
	tb.Helper()
	gone, added := compare(Listed(), types)
	for _, f := range gone {
		tb.Errorf("%s %s is gone, but release %s writes it. Keep its name and type. Only delete a line from %s if "+
			"it belongs to %s, or to a message field that the last release neither sends nor reads",
			f.Format, f.Shape, f.Release, listPath, Unreleased)
	}
	if update {
		testenv.Must(tb, appendToList(testenv.Path(tb, listPath), added))
		return
	}
	for _, f := range added {
		tb.Errorf("%s %s is new. Run this test with -update, which adds it to %s", f.Format, f.Shape, listPath)
	}
}

func compare(listed []Field, types Types) (gone, added []Field) {
	for _, format := range slices.Sorted(maps.Keys(types)) {
		unlisted := Shapes("$", types[format])
		for _, f := range listed {
			if f.Format != format {
				continue
			}
			if i := slices.Index(unlisted, f.Shape); i >= 0 {
				unlisted = slices.Delete(unlisted, i, i+1)
			} else {
				gone = append(gone, f)
			}
		}
		for _, shape := range unlisted {
			added = append(added, Field{Release: Unreleased, Format: format, Shape: shape})
		}
	}
	return gone, added
}

// appendToList uses a single write, because the tests of several packages may run at once.
func appendToList(path string, fields []Field) error {
	var text []byte
	for _, f := range fields {
		text = fmt.Appendln(text, f.Release, f.Format, f.Shape)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}
