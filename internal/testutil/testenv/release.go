package testenv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// ReleaseVariable is the environment variable with the path of the last release's program, for machines without git
// and Go.
const ReleaseVariable = "HALDIR_LAST_RELEASE"

// ErrNoRelease is wrapped by the error of BuildLastRelease if the source code of the last release is missing, as in a
// shallow clone.
var ErrNoRelease = errors.New("needs the last release")

// LastRelease returns the path of the last release's program. It marks the test as long, because of the build, and
// skips it if the source code is missing.
func LastRelease(tb testing.TB) string {
	tb.Helper()
	Long(tb)
	if program := os.Getenv(ReleaseVariable); program != "" {
		return program
	}
	program := filepath.Join(tb.TempDir(), "haldir")
	err := BuildLastRelease(tb.Context(), program)
	needRelease(tb, err)
	return program
}

// LastReleaseSource returns a temporary directory with the source code of the last release, and the number of that
// release. It marks and skips the test like LastRelease.
func LastReleaseSource(tb testing.TB) (folder, number string) {
	tb.Helper()
	Long(tb)
	folder = tb.TempDir()
	number, err := unpackLastRelease(tb.Context(), folder)
	needRelease(tb, err)
	return folder, number
}

// needRelease skips the test if err means that the last release is missing. Any other error fails the test.
func needRelease(tb testing.TB, err error) {
	tb.Helper()
	if errors.Is(err, ErrNoRelease) {
		tb.Skip(err)
	}
	Must(tb, err)
}

// BuildLastRelease builds the program of the last release. The path of the program must be absolute.
func BuildLastRelease(ctx context.Context, program string) error {
	source, err := os.MkdirTemp("", "haldir-release-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(source) }()
	number, err := unpackLastRelease(ctx, source)
	if err != nil {
		return err
	}
	ldflags := "-s -w -X main.versionName=" + number
	build := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-ldflags", ldflags, "-o", program, "./cmd/haldir")
	build.Dir = source
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building haldir %s: %w: %s", number, err, out)
	}
	return nil
}

// noCommit is the exit status of test/scripts/unpack-release in a clone that lacks the release.
const noCommit = 3

func unpackLastRelease(ctx context.Context, folder string) (number string, err error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("%w: finding the source code: %w", ErrNoRelease, err)
	}
	var problem bytes.Buffer
	repository := strings.TrimSpace(string(root))
	script := filepath.Join(repository, "test", "scripts", "unpack-release")
	unpack := exec.CommandContext(ctx, script, folder)
	unpack.Stderr = &problem
	out, err := unpack.Output()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if ok && exit.ExitCode() == noCommit {
		return "", fmt.Errorf("%w: %s", ErrNoRelease, &problem)
	}
	if err != nil {
		return "", fmt.Errorf("unpacking the last release: %w: %s", err, &problem)
	}
	return strings.TrimSpace(string(out)), nil
}
