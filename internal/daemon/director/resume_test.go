package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The new director reads the progress of the slow start from the checker and the kernel.
func TestSlowStartContinuesAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 60 * time.Second
		n := startAlone(t, func(n *testNode) {
			n.config = configtest.Pair("lvs1")
			n.config.Services[0].Pool.SlowStart = length
		})
		defer n.end()
		settle(election)
		n.sendVerdict(configtest.Web1, healthcheck.Up)
		settle(length + time.Second)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		weight := func() uint32 {
			t.Helper()
			live, err := n.host.FakeTable.Read(t.Context())
			testenv.Must(t, err)
			servers := only(t, "services", live).Dests
			if len(servers) != 2 || servers[0].Weight != 100 {
				t.Fatalf("the table is %+v, want two servers, the first with 100", live)
			}
			return servers[1].Weight
		}
		settle(15 * time.Second)
		before := weight()
		if before < 40 || before > 60 {
			t.Fatalf("after a quarter of its ramp the weight is %d of 200", before)
		}
		n.killDirector()
		n.startDirector()
		settle(3 * time.Second)
		if now := weight(); now < before || now > before+20 {
			t.Errorf("after the crash the weight is %d, want it to go on from %d", now, before)
		}
		settle(length)
		if now := weight(); now != 200 {
			t.Errorf("after the ramp the weight is %d, want 200", now)
		}
	})
}
