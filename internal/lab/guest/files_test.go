package guest

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// librariesOf returns the libraries of a program according to ldd.
func librariesOf(t *testing.T, program string) []string {
	t.Helper()
	out, err := exec.Command("ldd", program).Output()
	if err != nil {
		t.Skipf("needs ldd and %s: %v", program, err)
	}
	var files []string
	for line := range strings.Lines(string(out)) {
		for word := range strings.FieldsSeq(line) {
			if strings.HasPrefix(word, "/") {
				files = append(files, word)
			}
		}
	}
	return files
}

// realPaths resolves symbolic links, because a file can have several names.
func realPaths(t *testing.T, files []string) []string {
	t.Helper()
	var paths []string
	for _, file := range files {
		path, err := filepath.EvalSymlinks(file)
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func TestAddProgramFindsWhatLddFinds(t *testing.T) {
	needSupport(t)
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("needs bash")
	}
	libraries := librariesOf(t, bash)
	want := realPaths(t, append(libraries, bash))
	files := Files{}
	if err := files.AddProgram("bash"); err != nil {
		t.Fatal(err)
	}
	added := slices.Collect(maps.Keys(files))
	if diff := cmp.Diff(want, realPaths(t, added)); diff != "" {
		t.Errorf("unexpected files (-want +got)\n%s", diff)
	}
}

func TestAddProgramTakesAScriptsInterpreter(t *testing.T) {
	needSupport(t)
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("needs bash")
	}
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("#!"+bash+" -e\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	files := Files{}
	if err := files.AddProgram(script); err != nil {
		t.Fatal(err)
	}
	hasPrograms := files[script] == script && files[bash] == bash
	hasLibraries := len(files) >= 4 // the two programs, the loader and the C library
	if !hasPrograms || !hasLibraries {
		t.Errorf("files = %v, want the script, %s and its libraries", files, bash)
	}
}

func TestScriptInterpreter(t *testing.T) {
	tests := map[string][]string{
		"#!/bin/sh\nls\n":          {"/bin/sh"},
		"#! /bin/sh -e\n":          {"/bin/sh"},
		"#!/usr/bin/env python3\n": {"/usr/bin/env", "python3"},
		"\x7fELF":                  nil,
		"":                         nil,
		"#!\n":                     nil,
	}
	for text, want := range tests {
		if diff := cmp.Diff(want, scriptInterpreter(text)); diff != "" {
			t.Errorf("%q: unexpected programs (-want +got)\n%s", text, diff)
		}
	}
}

func TestAddProgramNamesWhatIsMissing(t *testing.T) {
	err := Files{}.AddProgram("no-such-program")
	if !errors.Is(err, exec.ErrNotFound) || !strings.Contains(err.Error(), "no-such-program") {
		t.Errorf("AddProgram = %v, want ErrNotFound with the name", err)
	}
}
