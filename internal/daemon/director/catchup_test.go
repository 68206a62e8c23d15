package director

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestReturningNodeCatchesUpOnlyWithAMasterThatServes(t *testing.T) {
	testenv.Simulation(t)
	// Each event comes about 3 s into the wait of 10 s, and the election takes another 3 s.
	const earliest, latest = 9 * time.Second, 12 * time.Second
	tests := map[string]struct {
		event func(one, two *machine)
		waits bool
	}{
		"nothing":                  {func(_, _ *machine) {}, true},
		"an upgrade":               {func(one, _ *machine) { settle(5 * time.Second); one.upgrade() }, true},
		"a reload":                 {func(one, _ *machine) { one.addAddress() }, true},
		"a failback":               {func(one, _ *machine) { one.failback() }, false},
		"the master's maintenance": {func(_, two *machine) { two.setMaintenance(true) }, false},
		"the master dies":          {func(_, two *machine) { two.powerOff() }, false},
		"its tracker fails":        {func(_, two *machine) { two.serverDead.Store(true) }, false},
		"its pool is empty":        {func(_, two *machine) { two.poolEmpty.Store(true) }, false},
	}
	for name, test := range tests {
		onSite(t, setup{withNegative, withPool, withSync}, func(s *site, one, two *machine) {
			one.loseLink()
			settle(5 * time.Second)
			for _, m := range s.machines {
				w := m.waitOfPreferred()
				if w.Reason != string(policy.CatchingUp) || !strings.Contains(w.Text, "connection table") {
					t.Fatalf("%s shows the wait %+v", m.name, w)
				}
			}
			began := time.Now()
			test.event(one, two)
			for !one.hasAddress() && time.Since(began) <= latest {
				settle(requestEvery)
			}
			if took := time.Since(began); took > latest || (took >= earliest) != test.waits {
				t.Errorf("%s: the VIP returns after %v", name, took)
			}
		})
	}
}
