package director

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestReadingEndsOnlyTheDrainsThatItWasMadeFor(t *testing.T) {
	now := time.Now()
	first := desired.RemovedDest{
		Service: ipvsctl.Service{Key: configtest.WebKey},
		Dest:    ipvsctl.Dest{Key: dest("11")},
		Since:   now,
		Until:   now.Add(time.Minute),
	}
	tests := map[string]struct {
		change func(*desired.RemovedDest) // while the kernel is read
		ends   bool
	}{
		"its entry is gone":           {func(*desired.RemovedDest) {}, true},
		"a server of another service": {func(r *desired.RemovedDest) { r.Service.Key.Port++ }, false},
		"another server":              {func(r *desired.RemovedDest) { r.Dest.Key = dest("12") }, false},
		"the next drain of the first": {func(r *desired.RemovedDest) { r.Since = now.Add(time.Second) }, false},
	}
	for name, test := range tests {
		s := drains{removed: []desired.RemovedDest{first}}
		test.change(&s.removed[0])
		changed := s.dropDrained([]desired.RemovedDest{first}, desired.KernelReading{OK: true}, now)
		if ended := len(s.removed) == 0; ended != test.ends || changed != test.ends {
			t.Errorf("%s: the drain has ended: %v, and the state has changed: %v", name, ended, changed)
		}
	}
}
