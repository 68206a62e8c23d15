package cli

import (
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"

	"github.com/spf13/pflag"
)

// asksForJSON reports whether a command line has --json, even if its other flags are wrong.
func asksForJSON(args []string) bool {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.SetOutput(io.Discard)
	asked := flags.Bool("json", false, "")
	_ = flags.Parse(args) // the command reports its errors
	return *asked
}

// jsonOutput is the standard output of a command with --json.
type jsonOutput struct {
	to   io.Writer
	used atomic.Bool
}

func (o *jsonOutput) Write(text []byte) (int, error) {
	if len(text) > 0 {
		o.used.Store(true)
	}
	return o.to.Write(text)
}

// printFailure prints an error as JSON, unless the command has printed a result or begun a stream.
func (o *jsonOutput) printFailure(err error) {
	if o.used.Load() {
		return
	}
	if e, ok := errors.AsType[prefixedError](err); ok {
		err = e.err
	}
	failure := struct {
		Error string `json:"error"`
	}{err.Error()}
	_ = json.NewEncoder(o.to).Encode(failure) // the exit status reports the failure too
}
