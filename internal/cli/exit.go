package cli

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Exit statuses of every command.
const (
	exitDone    = 0
	exitProblem = 1 // the command found a problem, or failed
	exitUsage   = 2 // wrong usage or configuration; nothing was changed

	exitUnmeasured = 3 // a drill could not be measured
)

// statusError ends a command with an exit status. Its error is printed, if there is one.
type statusError struct {
	code int
	err  error
}

func (e *statusError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit status %d", e.code)
	}
	return e.err.Error()
}

func (e *statusError) Unwrap() error { return e.err }

// withExitStatus ends a command with status 1, unless err is nil or has a status already. It is applied to the result
// of every command. A missing permission is a usage error, because it reveals nothing about the host.
func withExitStatus(err error) error {
	_, hasStatus := errors.AsType[*statusError](err)
	switch {
	case err == nil, hasStatus:
		return err
	case errors.Is(err, fs.ErrPermission):
		return usage(err)
	}
	return &statusError{code: exitProblem, err: prefixed(err)}
}

// usage ends a command with status 2, or successfully if err is nil.
func usage(err error) error {
	if err == nil {
		return nil
	}
	return &statusError{code: exitUsage, err: prefixed(err)}
}

func usagef(format string, args ...any) error { return usage(fmt.Errorf(format, args...)) }

// failUnless ends a command that has printed its result: with status 0 after a success, and otherwise with status 1
// and no further message.
func failUnless(success bool) error {
	if success {
		return nil
	}
	return &statusError{code: exitProblem}
}

const errorPrefix = "haldir: "

// prefixed adds the name of the program to an error. For errors in a configuration, their count comes first and the
// errors last, because a log is read from its end.
func prefixed(err error) error {
	if diagnostics, ok := errors.AsType[config.Diagnostics](err); ok {
		err = fmt.Errorf("%s in the configuration:\n%w", phrase.Count(len(diagnostics), "error"), err)
	}
	return prefixedError{err}
}

// prefixedError is an error that opens with the name of the program.
type prefixedError struct{ err error }

func (e prefixedError) Error() string { return errorPrefix + e.err.Error() }
func (e prefixedError) Unwrap() error { return e.err }

// requestError ends a command whose request failed. The exit status is 2 if the request was invalid.
func requestError(err error) error {
	if errors.Is(err, api.ErrInvalid) {
		return usage(err)
	}
	return explainNotRunning(err)
}

// explainNotRunning adds a remedy to the error that no daemon is running. It returns other errors unchanged.
func explainNotRunning(err error) error {
	if !errors.Is(err, api.ErrNotRunning) {
		return err
	}
	return fmt.Errorf("%w%s", err,
		phrase.Remedy("start it, for example with systemctl start haldir; if it won't start, run haldir check"))
}
