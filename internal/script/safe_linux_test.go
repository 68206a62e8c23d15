package script

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// safeFolder creates a folder that only root can modify. All users can write to the parent of the
// temporary folders of tests.
func safeFolder(t *testing.T) string {
	t.Helper()
	testenv.Root(t)
	folder, err := os.MkdirTemp("/var/lib", "haldir-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(folder) })
	return folder
}

func TestSafe(t *testing.T) {
	folder := safeFolder(t)
	at := func(name string) string { return filepath.Join(folder, name) }
	must := func(err error) {
		t.Helper()
		testenv.Must(t, err)
	}
	file := func(name string, mode os.FileMode) {
		t.Helper()
		must(os.WriteFile(at(name), []byte("#!/bin/sh\n"), 0o755))
		must(os.Chmod(at(name), mode))
	}
	must(os.Mkdir(at("open"), 0o755))
	must(os.Mkdir(at("strange"), 0o755))
	modes := map[string]os.FileMode{
		"good":         0o755,
		"plain":        0o644,
		"everybody":    0o757,
		"group":        0o775,
		"root-group":   0o775,
		"owned":        0o755,
		"open/good":    0o755,
		"strange/good": 0o755,
	}
	for name, mode := range modes {
		file(name, mode)
	}
	const root, other = 0, 1 // as a user or as a group
	must(os.Chown(at("group"), root, other))
	must(os.Chown(at("owned"), other, root))
	must(os.Chmod(at("open"), os.ModeSticky|0o777))
	must(os.Chown(at("strange"), other, root))
	must(os.Symlink(at("good"), at("link")))
	must(os.Symlink("open/good", at("link-open")))
	must(os.Symlink("loop", at("loop")))
	must(os.Symlink(at("good"), at("link-owned")))
	must(os.Lchown(at("link-owned"), other, root))
	tests := []struct {
		path   string
		want   string // in the error, or empty if the command is safe
		unsafe bool
	}{
		{at("good"), "", false},
		{at("root-group"), "", false},
		{at("link"), "", false},
		{at("open/../good"), "", false},
		{at("plain"), at("plain") + ": not executable (mode 0644)", false},
		{at("everybody"),
			at("everybody") + ": users other than root can modify it: all users can write there (mode 0757)", true},
		{at("group"), at("group") + ": users other than root can modify it: group 1 can write there (mode 0775)", true},
		{at("owned"), at("owned") + ": users other than root can modify it: it belongs to user 1", true},
		{at("open/good"), at("open") + ": users other than root can modify it: all users can write there (mode 0777)", true},
		{at("strange/good"), at("strange") + ": users other than root can modify it: it belongs to user 1", true},
		{at("link-open"), at("open") + ": users other than root can modify it", true},
		{at("link-owned"), at("link-owned") + ": users other than root can modify it: the link belongs to user 1", true},
		{at("loop"), fmt.Sprintf("%s: more than %d symbolic links", at("loop"), maxLinks), false},
		{at("none"), at("none") + ": no such file", false},
		{at("none/below"), at("none") + ": no such file", false},
		{at("good/below"), at("good") + ": not a directory", false},
		{folder, folder + ": not a regular file", false},
		{"/dev/null", "/dev/null: ", true},
		{"good", "good: not an absolute path", false},
	}
	for _, test := range tests {
		err := Safe(test.path)
		wrongText := err != nil && !strings.HasPrefix(err.Error(), test.want)
		accepted := err == nil
		wantAccepted := test.want == ""
		if accepted != wantAccepted || wrongText {
			t.Errorf("Safe(%s) = %v, want %q", test.path, err, test.want)
		}
		if errors.Is(err, ErrUnsafe) != test.unsafe {
			t.Errorf("Safe(%s) = %v: unsafe %v, want %v", test.path, err, errors.Is(err, ErrUnsafe), test.unsafe)
		}
	}
}

// Users who can modify a script of root's shell can run commands as root.
func TestSafeCommand(t *testing.T) {
	folder := safeFolder(t)
	script := filepath.Join(folder, "script")
	data := filepath.Join(folder, "data")
	for path, owner := range map[string]int{script: 1, data: 0} {
		testenv.Must(t, os.WriteFile(path, nil, 0o644))
		testenv.Must(t, os.Chown(path, owner, 0))
	}
	tests := []struct {
		user   string
		args   []string
		unsafe bool
	}{
		{"root", []string{"/bin/sh", script}, true},
		{"root", []string{"/bin/sh", "-e", script, "x"}, true},
		{"root", []string{"/bin/bash", "--norc", script}, true},
		{"nobody", []string{"/bin/sh", script}, false},
		{"root", []string{"/bin/sh", data, script}, false},
		{"root", []string{"/bin/sh", "-ec", "cat $0", script}, false},
		{"root", []string{"/bin/cat", script}, false},
		{"root", []string{"/bin/sh", "-c", "script", "/tmp", "/dev/null", script + "/none"}, false},
		{"nobody", []string{script}, true},
		{"root", []string{"/usr/bin/env", "sh", script}, true},
		{"root", []string{"/bin/sh", "-c", "case a in b) exec /none;; a) exec '" + script + "' x;; esac"}, true},
		{"root", []string{"/bin/sh", "-c", "exec /bin/sh " + script}, true},
		{"root", []string{"/bin/sh", "-c", "exec >" + script + "; exec /bin/cat " + script}, false},
		{"root", []string{"/bin/sh", "-c", "su app -c 'exec " + script + "'"}, false},
		{"root", []string{"/bin/sh", "-c", `exec /bin/su app -c "cd /; exec ` + script + ` x"`}, false},
		{"root", []string{"/bin/sh", "-c", `exec /none 'it'\''s' || exec ` + script + ` 'x'`}, true},
	}
	for _, test := range tests {
		err := SafeCommand(test.args, test.user)
		if errors.Is(err, ErrUnsafe) != test.unsafe {
			t.Errorf("SafeCommand(%q, %s) = %v, want unsafe %v", test.args, test.user, err, test.unsafe)
		}
		if err != nil && !strings.HasPrefix(err.Error(), script+": ") {
			t.Errorf("SafeCommand(%q, %s) = %v, want an error about the script", test.args, test.user, err)
		}
	}
}

// The kernel resolves ".." after the link before it, so a user who can replace that link chooses the program.
func TestSafeFollowsLinksBeforeDots(t *testing.T) {
	folder := safeFolder(t)
	testenv.Must(t, os.WriteFile(folder+"/good", []byte("#!/bin/sh\n"), 0o755))
	testenv.Must(t, os.MkdirAll(folder+"/open/replaceable", 0o755))
	testenv.Must(t, os.Chmod(folder+"/open", 0o777))
	testenv.Must(t, os.Symlink("open/replaceable/../../good", folder+"/link"))

	tests := map[string]error{
		"/open/replaceable/../../good": ErrUnsafe,
		"/link":                        ErrUnsafe,
		"/open/./../good":              nil, // nobody can replace ".."
	}
	for path, want := range tests {
		if err := Safe(folder + path); !errors.Is(err, want) {
			t.Errorf("Safe(%s) = %v, want %v", path, err, want)
		}
	}
}
