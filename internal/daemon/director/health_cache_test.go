package director

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// restoredFrom returns a director that has read the given health cache.
func restoredFrom(t *testing.T, left healthCache) *Director {
	t.Helper()
	dir := t.TempDir()
	if err := statefile.Save(filepath.Join(dir, "health.json"), left); err != nil {
		t.Fatal(err)
	}
	d := New(Options{StateDir: dir, Log: discardLog()})
	fromChecker := healthcheck.Verdict{ID: configtest.Web2, Status: healthcheck.Up}
	d.health.verdicts[configtest.Web2] = fromChecker
	cache := d.files.health.Load("the test fails")
	d.health.restore(cache, time.Now())
	return d
}

func TestNodeStartsWithSavedVerdicts(t *testing.T) {
	const tracker = "track tcp 127.0.0.1:80 #dabbcbfa"
	since := time.Now().Add(-time.Hour).Truncate(time.Second)
	left := healthCache{
		At: time.Now().Add(-time.Minute),
		Health: map[string]healthcheck.Verdict{
			configtest.Web1: {ID: configtest.Web1, Status: healthcheck.Down, Since: since, Reason: "timeout"},
			configtest.Web2: {ID: configtest.Web2, Status: healthcheck.Down},
			"odd":           {Status: "sideways"},
			tracker:         {Status: healthcheck.Up},
		},
	}
	d := restoredFrom(t, left)
	v := d.health.verdicts[configtest.Web1]
	asSaved := v.Status == healthcheck.Down && v.Since.Equal(since) && v.Reason == "timeout"
	if !asSaved || !v.Known {
		t.Errorf("verdict of %s: %+v, want down, marked as Known", configtest.Web1, v)
	}
	if v := d.health.verdicts[configtest.Web2]; v.Status != healthcheck.Up || v.Known {
		t.Errorf("verdict of %s: %+v, want that of the checker", configtest.Web2, v)
	}
	if v, there := d.health.verdicts["odd"]; there {
		t.Errorf("an invalid status was loaded: %+v", v)
	}
	if v, there := d.health.verdicts[tracker]; there {
		t.Errorf("a tracker begins with %+v, want it unknown until its first check", v)
	}
	tests := map[string]time.Time{
		"too old":         time.Now().Add(-cacheMaxAge - time.Second),
		"from the future": time.Now().Add(time.Hour),
	}
	for name, at := range tests {
		left.At = at
		d := restoredFrom(t, left)
		if v, there := d.health.verdicts[configtest.Web1]; there {
			t.Errorf("a verdict that is %s was loaded: %+v", name, v)
		}
	}
}

func TestDamagedHealthCacheIsIgnored(t *testing.T) {
	d := New(Options{StateDir: t.TempDir(), Log: discardLog()})
	if err := statefile.Replace(filepath.Join(d.StateDir, "health.json"), []byte("{")); err != nil {
		t.Fatal(err)
	}
	cache := d.files.health.Load("the test fails")
	d.health.restore(cache, time.Now())
	if len(d.health.verdicts) != 0 {
		t.Errorf("believed: %+v, want nothing", d.health.verdicts)
	}
}

func TestVerdictsAreSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t) // with web1 up
		defer n.end()
		n.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(2 * cacheInterval)
		var kept healthCache
		if err := statefile.Load(filepath.Join(n.state, "health.json"), &kept); err != nil {
			t.Fatal(err)
		}
		first := kept.Health[configtest.Web1]
		second := kept.Health[configtest.Web2]
		if first.Status != healthcheck.Up || second.Status != healthcheck.Down {
			t.Errorf("saved %+v, want the first server up and the second down", kept)
		}
		if age := time.Since(kept.At); age > 2*cacheInterval {
			t.Errorf("saved %v ago, want %v at most", age, 2*cacheInterval)
		}
		refreshDue := kept.At.Add(cacheRefresh)
		settle(2 * cacheRefresh)
		err := statefile.Load(filepath.Join(n.state, "health.json"), &kept)
		if err != nil || !kept.At.After(refreshDue) {
			t.Errorf("written down at %s (%v), want again after a minute", kept.At, err)
		}
	})
}
