// Package guesttest builds the tests of Go packages for the test VM.
package guesttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

// sourceDir contains the package directories in the VM.
const sourceDir = "/src"

// required lists what the VM provides, so that tests cannot skip for lack of it.
const required = "HALDIR_TEST_REQUIRE=root,ipvs"

// ErrNoTests means that a package has no tests.
var ErrNoTests = errors.New("no test files")

// Step builds a package's tests in dir and adds them to the VM's files, with the package's testdata and the
// module's examples, units and manual. It returns the step that runs them like go test, in the package's directory.
func Step(
	ctx context.Context, progress guest.Progress, files guest.Files, pkg, dir string, flags []string,
) (guest.Step, error) {
	const format = "{{.ImportPath}}\n{{.Dir}}\n{{with .Module}}{{.Path}}\n{{.Dir}}{{end}}"
	listed, err := runGo(ctx, "list", "-f", format, pkg)
	if err != nil {
		return guest.Step{}, err
	}
	lines := strings.Split(strings.TrimSpace(listed), "\n")
	lines = append(lines, "", "", "") // lines are missing if the package has no module
	importPath := lines[0]
	packageDir := lines[1]
	modulePath := lines[2]
	moduleDir := lines[3]

	binary := filepath.Join(dir, filepath.Base(importPath)+".test")
	if progress != nil {
		progress("building the tests of " + importPath)
	}
	if _, err := runGo(ctx, "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", binary, pkg); err != nil {
		return guest.Step{}, err
	}
	if _, err := os.Stat(binary); errors.Is(err, fs.ErrNotExist) {
		return guest.Step{}, ErrNoTests
	}

	guestDir := sourceDir + "/" + importPath
	guestBinary := guestDir + "/" + filepath.Base(binary)
	files[guestBinary] = binary
	if data := filepath.Join(packageDir, "testdata"); exists(data) {
		files[guestDir+"/testdata"] = data
	}
	if moduleDir != "" {
		guestModuleDir := sourceDir + "/" + modulePath
		for _, name := range []string{"etc/examples", "etc/firewall", "etc/systemd", "docs", "README.md"} {
			file := filepath.Join(moduleDir, name)
			if exists(file) {
				files[guestModuleDir+"/"+name] = file
			}
		}
	}
	return guest.Step{
		Name: importPath,
		Args: append([]string{guestBinary}, flags...),
		Env:  []string{required},
		Dir:  guestDir,
	}, nil
}

// runGo runs the go command without cgo, because the VM has no C library, and returns its output.
func runGo(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("running go %s: %w\n%s", strings.Join(args, " "), cmp.Or(ctx.Err(), err), &messages)
	}
	return string(out), nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
