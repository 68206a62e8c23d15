package reload

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

// The texts differ in length, unlike those of the other tests.
func TestRollbackAndConfirmationFitOnFullDisk(t *testing.T) {
	text := func(s string) []config.Text { return []config.Text{{Name: "haldir.toml", Text: s}} }
	now := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	host := config.HostValues{Node: "lvs1", Templates: map[string]string{"{{ GetPrivateIP }}": "192.0.2.1"}}
	earlier := text("earlier")
	pending := lastConfig{text("a longer one"), host, Rollback{previous: text("earlier"), Until: now}}
	for _, next := range []lastConfig{
		{earlier, host, Rollback{previous: pending.running, RolledBack: now}},
		{earlier, host, Rollback{RolledBack: now}},
		{pending.running, host, Rollback{previous: earlier}},
	} {
		path := filepath.Join(t.TempDir(), "in-force")
		obstacle := filepath.Join(path+".new", "with something")
		if err := errors.Join(pending.save(path), os.MkdirAll(obstacle, 0o755), next.save(path)); err != nil {
			t.Error(err)
		}
		next.RolledBack = next.RolledBack.Truncate(time.Second)
		got, err := readLastConfig(path)
		if err != nil || !reflect.DeepEqual(got, next) {
			t.Errorf("saved %+v, read %+v, %v", next, got, err)
		}
	}
}
