package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

func TestStatusWaitsOnlyOnceForAStuckDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drills := newDrills("/state", t.TempDir())
		disk := make(chan struct{})
		readings := 0
		drills.load = func(string) (history.History, error) {
			readings++
			<-disk
			return history.History{}, nil
		}
		began := time.Now()
		for range 3 {
			var s api.Status
			drills.addTo(t.Context(), &s)
			want := []string{"drills: reading /state: the disk does not answer"}
			if !slices.Equal(s.Unknown, want) {
				t.Errorf("unknown: %q, want %q", s.Unknown, want)
			}
		}
		synctest.Wait()
		if waited := time.Since(began); waited != drillsTimeout || readings != 1 {
			t.Errorf("waited %v for %d readings, want %v and 1", waited, readings, drillsTimeout)
		}
		close(disk)
		synctest.Wait()
		var s api.Status
		drills.addTo(t.Context(), &s)
		if len(s.Unknown) > 0 {
			t.Errorf("unknown after the disk has returned: %q", s.Unknown)
		}
	})
}

func TestStuckWriteRefusesAnUpgradeAndShowsInTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		synctest.Wait()
		disk := make(chan struct{})
		defer close(disk)
		files := &n.director.files
		n.onLoop(func() {
			files.state.Write = func(string, any) error {
				<-disk
				return nil
			}
			files.health.Replace(healthCache{})
		})
		stuck := "writing to " + n.director.StateDir + ": the disk does not answer"
		result, err := n.director.backend.Upgrade(t.Context())
		if err != nil || !strings.HasPrefix(result.Refused, stuck) {
			t.Errorf("upgrade: %+v, %v; want a refusal with %q", result, err, stuck)
		}
		if slices.Contains(n.supervisorMessages(), supervisor.KindUpgrade) {
			t.Error("the supervisor was asked to upgrade")
		}
		s, err := n.director.backend.Status(t.Context())
		if err != nil || !slices.Contains(s.Problems, stuck) {
			t.Errorf("status: %q, %v; want %q", s.Problems, err, stuck)
		}
	})
}
