package director

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

var (
	guessedNeed   = desired.Firewall{NeedsConntrack: true, Basis: firewall.StandIn}
	guessedNoNeed = desired.Firewall{Basis: firewall.StandIn}
	realNeed      = desired.Firewall{NeedsConntrack: true, Basis: firewall.RealInterface}
	realNoNeed    = desired.Firewall{Basis: firewall.RealInterface}
)

// natWall is a node with a NAT service, whose firewall tests have the results that a test sets.
type natWall struct {
	*testNode
	mu     sync.Mutex
	result desired.Firewall // of a test without conntrack
	tests  int              // how many such tests the director has asked for
}

func startBehind(t *testing.T, result desired.Firewall) *natWall {
	w := &natWall{result: result}
	startAlone(t, w.prepare)
	settle(time.Minute)
	return w
}

func (w *natWall) prepare(n *testNode) {
	w.testNode = n
	n.config.Services[0].Forward = "nat"
	n.findNeeds = func(*config.Config) desired.Firewall {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.tests++
		return w.result
	}
	n.inspector = func(*config.Config) clientwatch.Inspection {
		w.mu.Lock()
		defer w.mu.Unlock()
		found := w.result
		if n.host.KeepsSysctl(netif.IPVSConntrack) { // a need that's met doesn't show
			found.NeedsConntrack, found.TracksIPVS = false, true
		}
		return clientwatch.Inspection{Firewall: found}
	}
}

// shows changes the result of the firewall tests, and returns how many extra tests the director runs in a minute.
func (w *natWall) shows(result desired.Firewall) (tests int) {
	w.mu.Lock()
	w.result, w.tests = result, 0
	w.mu.Unlock()
	settle(time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tests
}

func TestRealInterfaceOverrulesAGuessedNeedForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBehind(t, guessedNeed)
		defer w.end()
		if tests := w.shows(guessedNeed); tests > 0 {
			t.Errorf("%d extra tests ran although nothing changed", tests)
		}
		w.wantTracking("on the stand-in", true)
		w.shows(desired.Firewall{})
		w.wantTracking("while the firewall restarts", true)
		w.shows(realNoNeed)
		w.wantTracking("on the real interface", false)
		w.shows(guessedNeed)
		w.wantTracking("back on the stand-in", false)
		w.shows(realNeed)
		w.wantTracking("after a change in the firewall", true)
	})
}

func TestConfirmedNeedOutlastsEveryLaterTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBehind(t, guessedNeed)
		defer w.end()
		for _, result := range []desired.Firewall{realNeed, guessedNoNeed, realNoNeed} {
			w.shows(result)
			w.wantTracking("after the real interface has shown the need", true)
		}
	})
}

func TestReloadTakesBackAGuessThatPutsANewServiceAtRisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBehind(t, guessedNeed)
		defer w.end()
		w.shows(guessedNoNeed)
		w.wantTracking("before the reload", true)
		next := configtest.Pair(w.config.Node)
		next.Services[0].Forward = "nat"
		next.Services[0].Real[0].Weight++
		w.reload(next)
		settle(5 * time.Second)
		w.wantTracking("after the reload", false)
	})
}

// The record of the sysctls doesn't say why the previous director turned conntrack on.
func TestInheritedNeedIsReconsidered(t *testing.T) {
	for _, result := range []desired.Firewall{realNeed, realNoNeed} {
		synctest.Test(t, func(t *testing.T) {
			w := startBehind(t, realNeed)
			defer w.end()
			w.killDirector()
			w.shows(result)
			w.startDirector()
			settle(time.Minute)
			w.wantTracking("after a crash", result.NeedsConntrack)
		})
	}
}

func TestBackupFollowsTheMasterUntilItCanTestForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		walls := map[string]*natWall{"lvs1": {result: realNeed}, "lvs2": {result: guessedNoNeed}}
		p := bootPair(t, func(n *testNode) { walls[n.config.Node].prepare(n) })
		defer p.end()
		settle(15 * time.Second)
		walls["lvs2"].wantTracking("on the stand-in", true)
		walls["lvs2"].shows(realNoNeed)
		walls["lvs2"].wantTracking("on the real interface", false)
	})
}
