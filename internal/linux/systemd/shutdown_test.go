package systemd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOrderShutdownChangesOnlyWhatDiffers(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "haldir-handover.service.d/units.conf")
	steps := []struct {
		units   []string
		changed bool
	}{
		{units: nil, changed: false},
		{units: []string{"wg-quick@wg0.service", "dhcpd.service"}, changed: true},
		{units: []string{"wg-quick@wg0.service", "dhcpd.service"}, changed: false},
		{units: []string{"dhcpd.service"}, changed: true},
		{units: nil, changed: true},
		{units: nil, changed: false},
	}
	for i, step := range steps {
		changed, err := OrderShutdown(dir, step.units)
		if changed != step.changed || err != nil {
			t.Errorf("step %d: changed %v, %v, want %v", i, changed, err, step.changed)
		}
		text, err := os.ReadFile(path)
		want := "[Unit]\nAfter=" + strings.Join(step.units, " ") + "\n"
		wrongText := len(step.units) > 0 && !strings.HasSuffix(string(text), want)
		leftBehind := len(step.units) == 0 && !os.IsNotExist(err)
		if wrongText || leftBehind {
			t.Errorf("step %d: the file has %q, %v", i, text, err)
		}
	}
	without := filepath.Join(dir, "none")
	changed, err := OrderShutdown(without, []string{"dhcpd.service"})
	if changed || err != nil {
		t.Errorf("without systemd: changed %v, %v", changed, err)
	}
	if _, err := os.Stat(without); !os.IsNotExist(err) {
		t.Errorf("without systemd: its folder exists now (%v)", err)
	}
}
