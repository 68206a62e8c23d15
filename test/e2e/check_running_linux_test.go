package e2e

import (
	"os"
	"strings"
	"testing"
)

// A file can be valid, but the running daemon would refuse to load it. haldir check reports that for the installed
// file, and for a new version of it.
func TestCheckAsksTheRunningDaemon(t *testing.T) {
	m := newMachine(t)
	m.startAsMaster()
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	check := func(want int, refusal string, args ...string) {
		t.Helper()
		args = append([]string{"check", "--config", m.config, "--node", "lvs1", "--run-dir", m.runDir}, args...)
		status, got := m.run(nil, args...)
		refuses := strings.Contains(got, "would refuse")
		wantRefusal := refusal != ""
		if status != want || refuses != wantRefusal || !strings.Contains(got, refusal) {
			t.Errorf("%q: exit status %d, want %d: %q, want %q", args, status, want, got, refusal)
		}
	}
	same := writeConfig(t, string(text))
	wrongInterface := strings.Replace(string(text), `"lan"`, `"eth9"`, 1)
	typo := writeConfig(t, wrongInterface)
	check(exitDone, "")
	check(exitDone, "", "--as", "haldir.toml", same)
	check(exitProblem, `"eth9"`, "--as", "haldir.toml", typo)
	check(exitDone, "")
	if err := os.Rename(typo, m.config); err != nil {
		t.Fatal(err)
	}
	check(exitProblem, `"eth9"`)
}
