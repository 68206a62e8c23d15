package reload

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The texts differ in length, unlike those of the other tests.
func TestRollbackAndConfirmationFitOnFullDisk(t *testing.T) {
	text := func(s string) []config.Text { return []config.Text{{Name: "haldir.toml", Text: s}} }
	now := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	host := config.HostValues{Node: "lvs1", Templates: map[string]string{"{{ GetPrivateIP }}": "192.0.2.1"}}
	earlier := text("earlier")
	pending := lastConfig{
		running:  text("a longer one"),
		host:     host,
		Rollback: Rollback{previous: earlier, Until: now},
	}
	tests := []lastConfig{
		{running: earlier, host: host, previous: pending.running, RolledBack: now},
		{running: earlier, host: host, RolledBack: now},
		{running: pending.running, host: host, previous: earlier},
	}
	for _, next := range tests {
		path := filepath.Join(t.TempDir(), "in-force")
		testenv.Must(t, pending.save(path))
		// As on a full disk, no new file can be written.
		obstacle := filepath.Join(path+".new", "with something")
		testenv.Must(t, os.MkdirAll(obstacle, 0o755))
		testenv.Must(t, next.save(path))
		next.RolledBack = next.RolledBack.Truncate(time.Second)
		got, err := readLastConfig(path)
		if err != nil || !reflect.DeepEqual(got, next) {
			t.Errorf("saved %+v, read %+v, %v", next, got, err)
		}
	}
}
