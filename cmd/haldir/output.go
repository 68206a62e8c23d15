package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/term"
)

// printJSON prints v as indented JSON.
func printJSON(w io.Writer, v any) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// print prints v as JSON if --json is set, and the text otherwise. The exit status is 1 unless all is well.
func (s *settings) print(v any, text string, well bool) (err error) {
	if s.json {
		err = printJSON(s.stdout, v)
	} else {
		_, err = io.WriteString(s.stdout, text)
	}
	return cmp.Or(err, outcome(well))
}

// printResult is like print for the result of a request. If the request was not completed, it prints the text and then
// returns the reason as an error.
func (s *settings) printResult(v any, text string, done bool, reason string) error {
	err := s.print(v, text, done)
	if done || s.json {
		return err
	}
	return errors.New(reason)
}

// say prints a line about the progress of a command.
func (s *settings) say(format string, args ...any) { fmt.Fprintf(s.stderr, format+"\n", args...) }

// printItem prints one value of a stream, as one line of JSON or as text.
func (s *settings) printItem(v any, text string) error {
	if s.json {
		return json.NewEncoder(s.stdout).Encode(v)
	}
	_, err := io.WriteString(s.stdout, text)
	return err
}

// paint returns whether to colour the standard output.
func (s *settings) paint() paint { return paint(colourful(s.stdout)) }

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

// debugVariable turns on debug messages.
const debugVariable = "HALDIR_DEBUG"

// newLogger returns a logger that writes text lines. It omits the time under systemd, whose journal
// records it.
func newLogger(w io.Writer, process string) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelInfo}
	if os.Getenv(debugVariable) != "" {
		options.Level = slog.LevelDebug
	}
	if os.Getenv("JOURNAL_STREAM") != "" {
		options.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}
	}
	return slog.New(slog.NewTextHandler(w, options)).With("process", process)
}

// tellSystemd reports the state of this service. It does nothing if systemd did not start the service.
func tellSystemd(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
}
