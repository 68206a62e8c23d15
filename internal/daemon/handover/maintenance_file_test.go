package handover

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// An operator can also create an empty file, for example while haldir does not run. An unreadable file counts too.
func TestMaintenanceFileByHand(t *testing.T) {
	path := filepath.Join(t.TempDir(), MaintenanceFile)
	m, err := readMaintenance(path)
	if m != nil || err != nil {
		t.Errorf("without a file: %+v, %v", m, err)
	}
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	m, err = readMaintenance(path)
	if err != nil || m == nil || m.Since.IsZero() {
		t.Errorf("an empty file: %+v, %v", m, err)
	}
	if err := os.WriteFile(path, []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	m, err = readMaintenance(path)
	if m == nil || err == nil {
		t.Errorf("a file that is no JSON: %+v, %v", m, err)
	}
	tests := map[string]func() error{
		"a folder": func() error { return os.Mkdir(path, 0o755) },
		"a pipe":   func() error { return syscall.Mkfifo(path, 0o600) },
	}
	for what, put := range tests {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if err := put(); err != nil {
			t.Fatal(err)
		}
		if m, _ := readMaintenance(path); m == nil {
			t.Errorf("%s does not count as a file that is there", what)
		}
	}
}
