// Package script runs the programs of users, such as hooks and exec checks: with limited time and
// output, and as the configured user. It does not interpret their output.
package script

import (
	"context"
	"errors"
	"fmt"
	"os/user"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// OutputLimit is how much of a program's output is kept, in bytes. The rest is discarded.
const OutputLimit = 4 << 10

// Command is a program to run. It runs in the directory "/" with an empty standard input.
type Command struct {
	// Args is the absolute path of the program, followed by its arguments.
	Args []string
	// Env lists variables, as "NAME=value", that are added to the user's login environment.
	Env []string
	// User is the name of the user to run as. The program has all groups of that user.
	User string
	// OnlyErrors keeps only the standard error.
	OnlyErrors bool
	// KeepBackground spares the processes that the program leaves in the background when it ends by itself.
	KeepBackground bool
}

// Result is the result of a program that ran.
type Result struct {
	// Exit is its exit status, 0 to 255, or -1 if a signal ended it.
	Exit int
	// Signal is the name of that signal, such as "killed".
	Signal string
	// Output is the beginning of its standard output and error.
	Output []byte
}

// LineLimit is how much of a program's output a message can contain, in octets.
const LineLimit = 200

// FirstLine returns the first line of a program's output, shortened for a message.
func FirstLine(output []byte) string {
	text := strings.TrimSpace(string(output))
	line, _, _ := strings.Cut(text, "\n")
	return safetext.Line(line, LineLimit)
}

// ErrNotStarted means that a program did not run at all. It is wrapped in other errors.
var ErrNotStarted = errors.New("the program was not started")

// RunSafe runs a command if SafeCommand accepts it.
func RunSafe(ctx context.Context, c Command) (Result, error) {
	if err := SafeCommand(c.Args, c.User); err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrNotStarted, err)
	}
	return Run(ctx, c)
}

// plainShell runs executable files without a "#!" line.
const plainShell = "/bin/sh"

// pathVariable sets the PATH of all programs.
const pathVariable = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// account is a user with the numbers that the kernel needs.
type account struct {
	uid, gid uint32
	groups   []uint32
	env      []string // the login environment
}

// IsRoot reports whether a user exists and has the ID 0.
func IsRoot(name string) bool {
	found, err := user.Lookup(name)
	return err == nil && found.Uid == "0"
}

// IsUnprivileged reports whether a user exists and has an ID other than 0.
func IsUnprivileged(name string) bool {
	found, err := user.Lookup(name)
	return err == nil && found.Uid != "0"
}

func lookUp(name string) (account, error) {
	found, err := user.Lookup(name)
	if err != nil {
		return account{}, fmt.Errorf("looking up the user: %w", err)
	}
	groups, err := found.GroupIds()
	if err != nil {
		return account{}, fmt.Errorf("looking up the groups of the user %s: %w", name, err)
	}
	var numbers []uint32 // of the user, its primary group, and all its groups
	ids := append([]string{found.Uid, found.Gid}, groups...)
	for _, text := range ids {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return account{}, fmt.Errorf("looking up the user %s: %w", name, err)
		}
		numbers = append(numbers, uint32(n))
	}
	return account{
		uid:    numbers[0],
		gid:    numbers[1],
		groups: numbers[2:],
		env:    []string{pathVariable, "HOME=" + found.HomeDir, "LOGNAME=" + name, "USER=" + name, "SHELL=" + plainShell},
	}, nil
}

// head keeps the first OutputLimit bytes that are written to it.
type head struct{ kept []byte }

// Write implements io.Writer. It never returns an error.
func (h *head) Write(b []byte) (int, error) {
	room := OutputLimit - len(h.kept)
	n := min(room, len(b))
	h.kept = append(h.kept, b[:n]...)
	return len(b), nil
}
