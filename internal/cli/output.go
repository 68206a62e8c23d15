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

// print prints v as JSON if --json is set, and the text otherwise. The exit status is 1 unless success is true.
func (o *output) print(v any, text string, success bool) (err error) {
	if o.json {
		err = render.PrintJSON(o.stdout, v)
	} else {
		_, err = io.WriteString(o.stdout, text)
	}
	return cmp.Or(err, failUnless(success))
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

// progressf prints a line about the progress of a command.
func (o *output) progressf(format string, args ...any) { fmt.Fprintf(o.stderr, format+"\n", args...) }

// printItem prints one value of a stream, as one line of JSON or as text.
func (o *output) printItem(v any, text string) error {
	if o.json {
		encoder := json.NewEncoder(render.Raw(o.stdout))
		return encoder.Encode(v)
	}
	_, err := io.WriteString(o.stdout, text)
	return err
}

// paint returns the colors and width of the standard output.
func (o *output) paint() render.Paint {
	return render.Paint{Colour: colourful(o.stdout), Width: terminalWidth(o.stdout)}
}

// isTerminal reports whether w is a terminal that can be redrawn.
func isTerminal(w io.Writer) bool {
	file, ok := render.Raw(w).(*os.File)
	if !ok || !isTerminalFile(file) {
		return false
	}
	return os.Getenv("TERM") != "dumb"
}

func isTerminalFile(file *os.File) bool { return term.IsTerminal(int(file.Fd())) }

// A terminal that reports less than the minimum size is assumed to have the default size.
const (
	minLines       = 4
	minColumns     = 20
	defaultLines   = 24
	defaultColumns = 80
)

// terminalHeight returns the number of lines of a terminal, or 0 if w is not a terminal.
func terminalHeight(w io.Writer) int {
	if !isTerminal(w) {
		return 0
	}
	file := render.Raw(w).(*os.File)
	_, height, err := term.GetSize(int(file.Fd()))
	if err != nil || height < minLines {
		return defaultLines
	}
	return height
}

// terminalWidth returns the number of columns of a terminal, or 0 if w is not a terminal.
func terminalWidth(w io.Writer) int {
	file, ok := render.Raw(w).(*os.File)
	if !ok || !isTerminalFile(file) {
		return 0
	}
	width, _, err := term.GetSize(int(file.Fd()))
	if err != nil || width < minColumns {
		return defaultColumns
	}
	return width
}

// wrapIfTerminal returns a writer that wraps text if w is a terminal. A pipe gets one line for each message.
func wrapIfTerminal(w io.Writer) io.Writer {
	if terminalWidth(w) == 0 {
		return w
	}
	return render.Screen{Raw: w, Width: func() int { return terminalWidth(w) }}
}

// colourful reports whether w is a terminal and the user wants colors.
func colourful(w io.Writer) bool { return isTerminal(w) && os.Getenv("NO_COLOR") == "" }

// showProgress replaces the current line of a terminal; an empty text clears it. It prints nothing if w is not a
// terminal.
func showProgress(w io.Writer, text string) {
	if isTerminal(w) {
		const clearLine = "\r\x1b[K"
		maxLength := terminalWidth(w) - 1 // a full line could wrap
		fmt.Fprintf(render.Raw(w), clearLine+"%.*s", maxLength, text)
	}
}
