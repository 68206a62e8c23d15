package testenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Released is the latest commit that counts as released.
const Released = "1dde6dd"

// earlierVariable is the environment variable that names a folder with binaries of earlier commits, for machines
// without git and Go.
const earlierVariable = "HALDIR_EARLIER"

// ErrNoCommit is wrapped by the error of BuildEarlier if the repository lacks the commit, as a shallow clone does.
var ErrNoCommit = errors.New("needs git and an earlier commit")

// Earlier returns the path of a haldir binary built from an earlier commit. It marks the test as long, because of the
// build. It skips the test if the repository lacks the commit.
func Earlier(tb testing.TB, commit string) string {
	tb.Helper()
	Long(tb)
	program := filepath.Join(os.Getenv(earlierVariable), commit)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	program = filepath.Join(tb.TempDir(), commit)
	err := BuildEarlier(tb.Context(), commit, program)
	if errors.Is(err, ErrNoCommit) {
		tb.Skip(err)
	}
	Must(tb, err)
	return program
}

// BuildEarlier builds haldir from an earlier commit.
func BuildEarlier(ctx context.Context, commit, program string) error {
	if out, err := exec.CommandContext(ctx, "git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		return fmt.Errorf("%w, %s: %w: %s", ErrNoCommit, commit, err, out)
	}
	source, err := os.MkdirTemp("", "haldir-earlier-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(source) }()
	const script = `cd "$(git rev-parse --show-toplevel)"
git archive "$0" | tar x -C "$1"
cd "$1"
CGO_ENABLED=0 go build -buildvcs=false -ldflags '-s -w' -o "$2" ./cmd/haldir`
	if out, err := exec.CommandContext(ctx, "sh", "-ec", script, commit, source, program).CombinedOutput(); err != nil {
		return fmt.Errorf("building haldir from commit %s: %w: %s", commit, err, out)
	}
	return nil
}
