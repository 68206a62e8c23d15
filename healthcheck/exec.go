package healthcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// Exec runs a program and passes if its exit status is 0. The program gets the target's address and port in the
// environment variables HALDIR_ADDRESS and HALDIR_PORT, unless the address is unspecified. At the timeout the program's
// whole process group is killed.
//
// A program that users other than root can modify runs as nobody instead of root. It may not work without privileges,
// so its failures are inconclusive until it has passed that way once.
type Exec struct {
	// Command is the absolute path of the program, and its arguments. No shell is involved.
	Command []string `json:"command,omitempty"`
	// User is the user that the program runs as. It defaults to "nobody".
	User string `json:"user,omitempty"`
	// ExitWeight makes the check pass with an exit status of 2 or more, which sets the server's share of
	// its weight: 2 means 0 percent, 102 means 100, and 255 means 253. Status 0 passes and leaves the
	// weight unchanged, and 1 fails.
	ExitWeight bool `json:"exit_weight,omitempty"`
}

func (s Exec) checker() (Checker, error) {
	switch {
	case len(s.Command) == 0 || !filepath.IsAbs(s.Command[0]):
		return nil, errors.New("command: does not begin with the absolute path of a program")
	case slices.ContainsFunc(s.Command, hasNUL):
		return nil, errors.New("command: has a NUL character")
	case strings.ContainsAny(s.User, ":\x00\n"):
		return nil, fmt.Errorf("user %q: not a user's name", shorten(s.User))
	}
	s.User = cmp.Or(s.User, unprivilegedUser)
	return (&execChecker{Exec: s}).check, nil
}

const unprivilegedUser = "nobody"

// execChecker is shared by all targets with the same options.
type execChecker struct {
	Exec
	worksWithoutRoot atomic.Bool // it has passed as unprivilegedUser
}

func (c *execChecker) check(ctx context.Context, _ time.Time, t Target) Result {
	refusesUnsafe := t.OnlyIfSafe || t.AsRootOnlyIfSafe
	if refusesUnsafe || !script.IsRoot(c.User) {
		return c.run(ctx, t)
	}
	unsafe := script.SafeCommand(c.Command, c.User)
	if !errors.Is(unsafe, script.ErrUnsafe) {
		return c.run(ctx, t)
	}

	unprivileged := c.Exec
	unprivileged.User = unprivilegedUser
	r := unprivileged.run(ctx, t)
	switch {
	case r.Outcome == Pass:
		c.worksWithoutRoot.Store(true)
	case !c.worksWithoutRoot.Load():
		output := r.Output
		r = cannotCheck(fmt.Errorf("fails without root: %w", unsafe))
		r.Output = output
	}
	return r
}

func (s Exec) run(ctx context.Context, t Target) Result {
	var env []string
	if address := t.Address.Addr(); !address.IsUnspecified() {
		port := strconv.Itoa(int(t.Address.Port()))
		env = []string{"HALDIR_ADDRESS=" + address.String(), "HALDIR_PORT=" + port}
	}
	run := script.Run
	if t.OnlyIfSafe || (t.AsRootOnlyIfSafe && !script.IsUnprivileged(s.User)) {
		run = script.RunSafe
	}
	got, err := run(ctx, script.Command{Args: s.Command, User: s.User, Env: env})
	r := s.judge(got, err)
	r.Output = safetext.Lines(string(got.Output), outputLimit)
	return r
}

// judge converts the return values of script.Run. The detail includes the first line of the output.
func (s Exec) judge(got script.Result, err error) Result {
	output := strings.TrimSpace(string(got.Output))
	line, _, _ := strings.Cut(output, "\n")
	line = shorten(line)
	const exitZeroPercent = 2 // see ExitWeight
	switch {
	case errors.Is(err, script.ErrNotStarted):
		return cannotCheck(err)
	case errors.Is(err, context.Canceled):
		return Result{Outcome: Inconclusive, Reason: ReasonCannot, Detail: "the check was cancelled"}
	case err != nil:
		return failure(ReasonTimeout, withOutput("killed", line))
	case got.Signal != "":
		return failure(ReasonExit, withOutput("ended by a signal: "+got.Signal, line))
	case s.ExitWeight && got.Exit >= exitZeroPercent:
		share := Percent(got.Exit - exitZeroPercent)
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: line, Share: share}
	case got.Exit != 0:
		status := fmt.Sprintf("exit status %d", got.Exit)
		return failure(ReasonExit, withOutput(status, line))
	}
	return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: line}
}

// withOutput appends the output of the program, if there is any.
func withOutput(what, output string) string {
	if output == "" {
		return what
	}
	return what + ": " + output
}
