package systemd

import (
	"context"
	"os"
	"path/filepath"
	"strings"
)

// RuntimeDir is the directory for unit settings that last only until the next reboot.
const RuntimeDir = "/run/systemd/system"

// OrderShutdown ensures that, when the host shuts down, the node hands over before systemd stops the given units. It
// writes a drop-in file for haldir-handover.service below dir. If dir is missing, as on a host without systemd, it does
// nothing. It reports whether the caller must call Systemd.Reload.
func OrderShutdown(dir string, units []string) (changed bool, err error) {
	if _, err := os.Stat(dir); err != nil {
		return false, nil
	}
	folder := filepath.Join(dir, "haldir-handover.service.d")
	path := filepath.Join(folder, "units.conf")
	text := ""
	if len(units) > 0 {
		text = "# Written by haldir: the units of its virtual routers.\n[Unit]\nAfter=" + strings.Join(units, " ") + "\n"
	}
	before, _ := os.ReadFile(path) // empty if the file is missing
	if string(before) == text {
		return false, nil
	}
	if text == "" {
		err = os.Remove(path)
		return err == nil, err
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return false, err
	}
	err = os.WriteFile(path, []byte(text), 0o644)
	return err == nil, err
}

// Reload makes systemd read its settings again.
func (s Systemd) Reload(ctx context.Context) error {
	return failure(s.systemctl(ctx, onlyErrors, "daemon-reload"))
}
