package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/haldir-lb/haldir/internal/cli/render"
)

// output is where a command prints, and in which form. Each command has its own copy.
type output struct {
	stdout, stderr io.Writer
	json           bool
}

func (o *output) addJSON(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.json, "json", false, "print JSON")
}

// print prints v as JSON if --json is set, and the text otherwise. The exit status is 1 unless all is well.
func (o *output) print(v any, text string, well bool) (err error) {
	if o.json {
		err = render.PrintJSON(o.stdout, v)
	} else {
		_, err = io.WriteString(o.stdout, text)
	}
	return cmp.Or(err, outcome(well))
}

// printResult is like print for the result of a request. If the request was not completed, it prints the text and then
// returns the reason as an error.
func (o *output) printResult(v any, text string, done bool, reason string) error {
	err := o.print(v, text, done)
	if done || o.json {
		return err
	}
	return errors.New(reason)
}

// say prints a line about the progress of a command.
func (o *output) say(format string, args ...any) { fmt.Fprintf(o.stderr, format+"\n", args...) }

// printItem prints one value of a stream, as one line of JSON or as text.
func (o *output) printItem(v any, text string) error {
	if o.json {
		return json.NewEncoder(o.stdout).Encode(v)
	}
	_, err := io.WriteString(o.stdout, text)
	return err
}

// paint returns whether to colour the standard output.
func (o *output) paint() render.Paint { return render.Paint(colourful(o.stdout)) }

// terminal reports whether w is a terminal that can be redrawn.
func terminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd())) && os.Getenv("TERM") != "dumb"
}

// lines returns the height of a terminal, or 0 if w is not a terminal.
func lines(w io.Writer) int {
	if !terminal(w) {
		return 0
	}
	_, height, err := term.GetSize(int(w.(*os.File).Fd()))
	if err != nil || height < 4 {
		return 24
	}
	return height
}

// colourful reports whether w is a terminal and the user wants colours.
func colourful(w io.Writer) bool { return terminal(w) && os.Getenv("NO_COLOR") == "" }

// showProgress replaces the current line of a terminal; an empty text clears it. It prints nothing if w is not a terminal.
func showProgress(w io.Writer, text string) {
	if terminal(w) {
		fmt.Fprintf(w, "\r\x1b[K%s", text)
	}
}
