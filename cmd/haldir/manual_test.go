package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/cli"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestManualPageOfKeysFitsATerminal formats haldir.toml(5) with man. It must have each entry of the reference.
func TestManualPageOfKeysFitsATerminal(t *testing.T) {
	testenv.Long(t)
	program := testenv.Program(t, "man", "man")
	folder := t.TempDir()
	const reference = "docs/reference/keys.md"
	write := exec.Command("go", "run", "-tags", "manual", ".",
		folder, testenv.Path(t, reference), testenv.Path(t, "README.md"))
	write.Env = append(os.Environ(), "CGO_ENABLED=0") // as in make build, whose compiled packages it reuses
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	first, err := os.ReadFile(filepath.Join(folder, "haldir.8"))
	testenv.Must(t, err)
	if description := cli.New("", io.Discard, io.Discard).Short; !strings.Contains(string(first), description) {
		t.Errorf("haldir(8) lacks the first line of the help, %q", description)
	}
	if !strings.Contains(string(first), "[[vrrp]]") {
		t.Error("haldir(8) lacks the quick start of the README")
	}
	if strings.Contains(string(first), "apt install") {
		t.Error("haldir(8) explains the installation to somebody who has installed it")
	}
	failover, err := os.ReadFile(filepath.Join(folder, "haldir-failover.8"))
	testenv.Must(t, err)
	if !strings.Contains(string(failover), ".EX\n0  ") {
		t.Errorf("haldir-failover(8) doesn't keep the exit statuses on separate lines:\n%s", failover)
	}
	var warnings strings.Builder
	man := exec.Command(program, "--warnings", "--local-file", filepath.Join(folder, "haldir.toml.5"))
	man.Env = append(os.Environ(), "MANWIDTH=80", "LC_ALL=C.UTF-8")
	man.Stderr = &warnings
	out, err := man.Output()
	if err != nil || warnings.Len() > 0 {
		t.Fatalf("man: %v\n%s", err, &warnings)
	}
	for line := range strings.SplitSeq(string(out), "\n") {
		if utf8.RuneCountInString(line) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
	words := strings.Fields(string(out))
	shown := strings.Join(words, " ")
	headingOrExample := regexp.MustCompile("(?m)^(?:### |- Example: )(.*)$")
	parts := headingOrExample.FindAllStringSubmatch(testenv.Page(t, reference), -1)
	if len(parts) < 200 {
		t.Errorf("the reference has %d headings and examples", len(parts))
	}
	for _, part := range parts {
		want := strings.ReplaceAll(part[1], "`", "")
		if !strings.Contains(shown, want) {
			t.Errorf("the manual page lacks %s", want)
		}
	}
}
