package render

import (
	"fmt"
	"io"

	"github.com/haldir-lb/haldir/internal/config/keepalived"
)

// PrintNotes prints the notes, with a heading for each kind.
func PrintNotes(w io.Writer, notes []keepalived.Note) {
	for i, n := range notes {
		if i == 0 {
			fmt.Fprintf(w, "%v:\n", n.Kind)
		} else if notes[i-1].Kind != n.Kind {
			fmt.Fprintf(w, "\n%v:\n", n.Kind)
		}
		fmt.Fprintln(w, n)
	}
}
