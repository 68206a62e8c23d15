package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestCommitIsFoundInEveryKindOfBuild(t *testing.T) {
	revision := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef0123"}}
	tests := []struct {
		name, module string
		settings     []debug.BuildSetting
		want         string
	}{
		{"go install of a tag", "v1.2.3", nil, ""},
		{"go install of a commit", "v0.0.0-20260102030405-0123456789ab", nil, "0123456789ab"},
		{"go install of a commit after a tag", "v1.2.4-0.20260102030405-0123456789ab", nil, "0123456789ab"},
		{"make in a clone", "v0.0.0-20260102030405-0123456789ab+dirty", revision, "0123456789ab"},
		{"make without git", "(devel)", nil, ""},
	}
	for _, test := range tests {
		info := &debug.BuildInfo{Main: debug.Module{Version: test.module}, Settings: test.settings}
		if got := commitOf(info); got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

// This test binary is built without any help from make or git.
func TestVersionIsThatOfTheDocuments(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", name))
		testenv.Must(t, err)
		return string(text)
	}
	var out bytes.Buffer
	if status := run([]string{"version"}, &out, &out); status != 0 {
		t.Fatalf("exit status %d: %s", status, &out)
	}
	number := strings.Fields(out.String())[1]

	releaseRow := regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+) \|`)
	rows := releaseRow.FindAllStringSubmatch(read("docs/compatibility.md"), -1)
	if len(rows) == 0 {
		t.Fatal("the table of releases has no rows")
	}
	lastRow := rows[len(rows)-1]
	if lastRelease := lastRow[1]; lastRelease != number {
		t.Errorf("the table of releases has %q, want %s in its last row", rows, number)
	}
	_, newest, _ := strings.Cut(read("CHANGELOG.md"), "\n## ")
	if !strings.HasPrefix(newest, number+"\n") {
		t.Errorf("the changelog does not begin with %s", number)
	}
	if formats.Unreleased != number {
		t.Errorf("formats.Unreleased is %s, want %s", formats.Unreleased, number)
	}
	packages := regexp.MustCompile(`haldir[_:-](\d+\.\d+\.\d+)`)
	names := []string{
		"README.md", "docs/install.md", "docs/production.md",
		"etc/examples/cloud-init.yaml", "etc/examples/compose.yaml", "etc/examples/playbook.yml", "etc/examples/pod.yaml",
	}
	for _, name := range names {
		for _, found := range packages.FindAllStringSubmatch(read(name), -1) {
			pkg, version := found[0], found[1]
			if version != number {
				t.Errorf("%s names %s, want version %s", name, pkg, number)
			}
		}
	}
}
