package guest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// sourceDir contains the package directories in the VM.
const sourceDir = "/src"

// required lists what the VM provides, so that tests cannot skip for lack of it.
const required = "HALDIR_TEST_REQUIRE=root,ipvs"

// ErrNoTests means that a package has no tests.
var ErrNoTests = errors.New("no test files")

// TestStep builds a package's tests in dir and adds them to the VM's files, with the package's testdata and the
// module's examples, units and manual. It returns the step that runs them like go test, in the package's directory.
func TestStep(ctx context.Context, progress Progress, files Files, pkg, dir string, flags []string) (Step, error) {
	const format = "{{.ImportPath}}\n{{.Dir}}\n{{with .Module}}{{.Path}}\n{{.Dir}}{{end}}"
	listed, err := run(ctx, "", "go", "list", "-f", format, pkg)
	if err != nil {
		return Step{}, err
	}
	lines := strings.Split(strings.TrimSpace(listed), "\n")
	lines = append(lines, "", "", "") // lines are missing if the package has no module
	importPath := lines[0]
	packageDir := lines[1]
	modulePath := lines[2]
	moduleDir := lines[3]

	binary := filepath.Join(dir, filepath.Base(importPath)+".test")
	progress.begin("building the tests of " + importPath)
	if _, err := run(ctx, "", "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", binary, pkg); err != nil {
		return Step{}, err
	}
	if _, err := os.Stat(binary); errors.Is(err, fs.ErrNotExist) {
		return Step{}, ErrNoTests
	}

	guestDir := sourceDir + "/" + importPath
	guestBinary := guestDir + "/" + filepath.Base(binary)
	files[guestBinary] = binary
	if data := filepath.Join(packageDir, "testdata"); isDir(data) {
		files[guestDir+"/testdata"] = data
	}
	if moduleDir != "" {
		guestModuleDir := sourceDir + "/" + modulePath
		for _, name := range []string{"etc/examples", "etc/systemd", "docs", "README.md"} {
			file := filepath.Join(moduleDir, name)
			if isDir(file) || isFile(file) {
				files[guestModuleDir+"/"+name] = file
			}
		}
	}
	return Step{
		Name: importPath,
		Args: append([]string{guestBinary}, flags...),
		Env:  []string{required},
		Dir:  guestDir,
	}, nil
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
