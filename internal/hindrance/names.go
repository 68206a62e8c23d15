package hindrance

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// maxName is the length in bytes to which longer names are truncated.
const maxName = 150

// Names is an immutable list of printable names. Unlike a slice, it can be compared with ==, and so can the states and
// messages that contain it. In JSON it is an array.
type Names struct {
	lines string // the names, separated by newlines
}

// NamesOf returns a list of the given names. It makes each one printable, truncates it to maxName, and drops empty
// ones.
func NamesOf(names ...string) Names {
	var lines []string
	for _, name := range names {
		if line := safetext.Fit(name, maxName); line != "" {
			lines = append(lines, line)
		}
	}
	return Names{strings.Join(lines, "\n")}
}

// All returns the names as a new slice, or nil if there are none.
func (n Names) All() []string {
	if n.lines == "" {
		return nil
	}
	return strings.Split(n.lines, "\n")
}

// First returns the first name, or "" if the list is empty.
func (n Names) First() string {
	first, _, _ := strings.Cut(n.lines, "\n")
	return first
}

// Has reports whether the list contains a name.
func (n Names) Has(name string) bool {
	asStored := safetext.Fit(name, maxName)
	return slices.Contains(n.All(), asStored)
}

// Within drops names from the end until the list fits into the given number of bytes. It always keeps the first name.
func (n Names) Within(bytes int) Names {
	for len(n.lines) > bytes {
		last := strings.LastIndexByte(n.lines, '\n')
		if last < 0 {
			break
		}
		n.lines = n.lines[:last]
	}
	return n
}

// Equal reports whether two lists have the same names in the same order.
func (n Names) Equal(other Names) bool { return n == other }

// MarshalJSON implements json.Marshaler.
func (n Names) MarshalJSON() ([]byte, error) { return json.Marshal(n.All()) }

// UnmarshalJSON implements json.Unmarshaler.
func (n *Names) UnmarshalJSON(data []byte) error {
	var names []string
	err := json.Unmarshal(data, &names)
	*n = NamesOf(names...)
	return err
}
