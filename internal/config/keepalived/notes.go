package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// Place is a line of a file. Line 0 is the file as a whole.
type Place struct {
	File string
	Line int
}

func (p Place) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Kind is the purpose of a note.
type Kind int

// Kinds, in the order of the report.
const (
	Do      Kind = iota // the user has to decide or do something
	Differs             // haldir behaves differently
)

var kindHeadings = [...]string{
	Do:      "To decide or do",
	Differs: "Different from keepalived",
}

func (k Kind) String() string { return kindHeadings[k] }

// Note is one line of the report.
type Note struct {
	Kind   Kind
	Places []Place
	About  []string // words or values of the files
	Text   string
	urgent bool // see notes.urgent
}

// maxListed is how many places or words a note lists.
const maxListed = 4

func (n Note) String() string {
	text := fmt.Sprintf("%v: %s: %s", n.Places[0], listed(n.About), n.Text)
	var others []string
	for i := 1; i < len(n.Places); i++ {
		previous := n.Places[i-1]
		place := n.Places[i]
		short := strings.TrimPrefix(place.String(), previous.File) // only ":7" if the file is the same
		others = append(others, short)
	}
	if len(others) > 0 {
		text += " (also " + listed(others) + ")"
	}
	return text
}

// listed joins the first maxListed words, followed by the number of the others.
func listed(all []string) string {
	shown := min(len(all), maxListed)
	words := slices.Clone(all[:shown])
	if more := len(all) - maxListed; more > 0 {
		words = append(words, fmt.Sprintf("%d more", more))
	}
	return strings.Join(words, ", ")
}

// notes collects the report. It merges notes with the same text.
type notes []Note

// add adds a note for a line. The parameter about quotes the word or value of that line to which the text refers.
// The result is valid until the next call.
func (ns *notes) add(kind Kind, at Place, about, format string, args ...any) *Note {
	text := fmt.Sprintf(format, args...)
	i := slices.IndexFunc(*ns, func(n Note) bool { return n.Kind == kind && n.Text == text })
	if i < 0 {
		i = len(*ns)
		*ns = append(*ns, Note{Kind: kind, Text: text})
	}
	n := &(*ns)[i]
	if !slices.Contains(n.Places, at) {
		n.Places = append(n.Places, at)
	}
	about = shorten(about)
	if !slices.Contains(n.About, about) {
		n.About = append(n.About, about)
	}
	return n
}

// urgent is like todo, for something without which the addresses may never move. The report begins with it.
func (ns *notes) urgent(at Place, about, format string, args ...any) {
	n := ns.add(Do, at, about, format, args...)
	n.urgent = true
}

// todo adds a note on something that the user has to decide or do.
func (ns *notes) todo(at Place, about, format string, args ...any) {
	ns.add(Do, at, about, format, args...)
}

// differs adds a note on something in which haldir behaves differently.
func (ns *notes) differs(at Place, about, format string, args ...any) {
	ns.add(Differs, at, about, format, args...)
}

// sorted returns the report in the order of kinds, files and lines, but the urgent notes first.
func (ns *notes) sorted() []Note {
	rank := func(n Note) Kind {
		if n.urgent {
			return Do - 1
		}
		return n.Kind
	}
	return slices.SortedStableFunc(slices.Values(*ns), func(a, b Note) int {
		return cmp.Or(
			cmp.Compare(rank(a), rank(b)),
			cmp.Compare(a.Places[0].File, b.Places[0].File),
			cmp.Compare(a.Places[0].Line, b.Places[0].Line),
		)
	})
}

// shorten truncates long text and replaces control characters, so that the report stays readable.
func shorten(s string) string { return safetext.Line(s, 60) }
