package daemon

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestCleanupWaitsForADirectorThatNoLongerAnswers(t *testing.T) {
	for _, lifetime := range []time.Duration{5 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			d := Daemon{RunDir: t.TempDir()}
			for _, ends := range []time.Duration{time.Second, lifetime} { // as during an upgrade
				lock, err := supervisor.ShareLock(d.RunDir, directorLock)
				testenv.Must(t, err)
				defer lock.Close()
				defer time.AfterFunc(ends, func() { _ = lock.Close() }).Stop()
			}
			began := time.Now()
			runs := d.directorRuns(t.Context(), d.defaultSocket())
			waited := time.Since(began).Round(time.Second)
			if want := min(lifetime, orphanTimeout); runs || waited != want {
				t.Errorf("runs: %v after %v, want false after %v", runs, waited, want)
			}
		})
	}
}
