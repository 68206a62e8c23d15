package units

import (
	"context"
	"os"
	"path/filepath"
	"strings"
)

// RuntimeDir has the settings of units that systemd forgets at a reboot.
const RuntimeDir = "/run/systemd/system"

// OrderShutdown makes a shutdown of the host hand over before it stops units, by a setting of haldir-handover.service in
// dir, which is missing without systemd. It reports whether systemd has to Reload.
func OrderShutdown(dir string, units []string) (changed bool, err error) {
	if _, err := os.Stat(dir); err != nil {
		return false, nil
	}
	folder, text := filepath.Join(dir, "haldir-handover.service.d"), ""
	path := filepath.Join(folder, "units.conf")
	if len(units) > 0 {
		text = "# Written by haldir: the units of its virtual routers.\n[Unit]\nAfter=" + strings.Join(units, " ") + "\n"
	}
	if before, _ := os.ReadFile(path); string(before) == text {
		return false, nil
	}
	if text == "" {
		err = os.Remove(path)
	} else if err = os.MkdirAll(folder, 0o755); err == nil {
		err = os.WriteFile(path, []byte(text), 0o644)
	}
	return err == nil, err
}

// Reload makes systemd read its settings again.
func (s Systemd) Reload(ctx context.Context) error {
	return failure(s.systemctl(ctx, false, "daemon-reload"))
}
