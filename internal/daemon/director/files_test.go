package director

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestCleanupPlanFollowsAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		next := configtest.Pair("lvs1")
		next.VRRP[0].Interval = 2 * time.Second
		n.reload(next)
		var plan apply.CleanupPlan
		path := filepath.Join(n.runDir, "will.json")
		testenv.Must(t, statefile.Load(path, &plan))
		if len(plan.Routers) != 1 {
			t.Fatalf("the cleanup plan is %+v, want one router", plan)
		}
		got := plan.Routers[0].Interval
		if want := next.VRRP[0].Interval; got != want {
			t.Errorf("the cleanup plan has the interval %v, want %v", got, want)
		}
	})
}

// The missing configuration is the only sign of an emptied run directory. It returns in the background, here while
// the loop still opens the socket again.
func TestCleanupPlanReturnsToAnEmptiedRunDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		path := filepath.Join(n.runDir, "will.json")
		inForcePath := filepath.Join(n.runDir, reload.InForceFile)
		err := n.director.doErr(t.Context(), func() error {
			socket := &n.director.listeners.socket
			socket.path = filepath.Join(n.runDir, "removed.sock")
			socket.listen = func(path string) (net.Listener, error) {
				time.Sleep(10 * time.Millisecond)
				return listenToNobody(path)
			}
			return errors.Join(os.Remove(path), os.Remove(inForcePath))
		})
		testenv.Must(t, err)
		settle(3 * time.Second)
		var plan apply.CleanupPlan
		if err := statefile.Load(path, &plan); err != nil || len(plan.Routers) != 1 {
			t.Errorf("the cleanup plan is %+v, %v; want one router", plan, err)
		}
	})
}
