package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// haldir check and haldir reload print the same error. If the running configuration already has this
// fault, a reload may change everything else.
func TestAReloadRefusesTwoMastersAsCheckDoes(t *testing.T) {
	const fault = "\npeers = [\"192.0.2.1\"]" // only this node
	m := newMachine(t)
	right, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	wrong := strings.Replace(string(right), "\nrouter_id", fault+"\nrouter_id", 1)
	store := func(text string) {
		t.Helper()
		if err := os.WriteFile(m.config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reload := func(want int) string {
		t.Helper()
		status, said := m.run(nil, "reload", "--run-dir", m.runDir)
		if status != want {
			t.Errorf("reload: exit status %d, want %d: %s", status, want, said)
		}
		return said
	}

	m.startAsMaster()
	store(wrong)
	_, said := m.run(nil, "check", "--node", "lvs1", m.config, "--run-dir", filepath.Join(m.runDir, "none"))
	fromCheck, _, _ := strings.Cut(said, "\n")
	fromReload := reload(exitUsage)
	sameFirstLine := strings.HasPrefix(fromReload, fromCheck+"\n")
	if !strings.Contains(fromCheck, "are master") || !sameFirstLine {
		t.Errorf("check prints\n%s\nbut reload\n%s", fromCheck, fromReload)
	}
	store(string(right))
	reload(exitDone)
	status, said := m.run(nil, "reload", m.config, "--run-dir", m.runDir)
	if status != exitDone {
		t.Errorf("with its own file: exit status %d, %s", status, said)
	}
	anotherFile := writeConfig(t, string(right))
	status, said = m.run(nil, "reload", "-c", anotherFile, "--run-dir", m.runDir)
	if status != exitUsage || !strings.Contains(said, "a reload reads "+m.config) {
		t.Errorf("with another file: exit status %d, %s", status, said)
	}
}
