package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// wantProgramsInAnyOrder is wantPrograms for programs that run in parallel.
func (n *testNode) wantProgramsInAnyOrder(when string, want ...string) {
	n.t.Helper()
	got := n.programs()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		n.t.Errorf("%s: %q, want %q", when, got, want)
	}
}

func TestServicesAndRealServersAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		sendVerdicts := func(one, two healthcheck.Status) {
			n.sendVerdict(configtest.Web1, one)
			n.sendVerdict(configtest.Web2, two)
			settle(time.Second)
		}
		sendVerdicts(healthcheck.Up, healthcheck.Down)
		n.wantProgramsInAnyOrder("without programs")
		c := configtest.Pair("lvs1")
		c.Services[0].Notify = &config.Notify{
			On:      map[string]config.NotifyHook{},
			User:    "nobody",
			Timeout: 10 * time.Second,
		}
		for _, state := range config.ServiceNotifyStates() {
			c.Services[0].Notify.On[state] = config.NotifyHook{Command: []string{"/" + state}}
		}
		n.reload(c)
		settle(time.Second)
		n.wantProgramsInAnyOrder("after the reload that brings them", "/quorum_regained", "/real_down", "/real_up")
		sendVerdicts(healthcheck.Down, healthcheck.Down)
		n.wantProgramsInAnyOrder("with both down", "/quorum_lost", "/real_down")
		sendVerdicts(healthcheck.Down, healthcheck.Up)
		n.wantProgramsInAnyOrder("with the second one up", "/quorum_regained", "/real_up")
		sendVerdicts(healthcheck.Down, healthcheck.Up)
		n.wantProgramsInAnyOrder("without news")
		n.killDirector()
		n.startDirector()
		sendVerdicts(healthcheck.Down, healthcheck.Up)
		n.wantProgramsInAnyOrder("under a new director process")
	})
}

// The hooks of the second master may have moved resources to it.
func TestMasterHooksRunAgainAfterSplitBrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		master := p.nodes["lvs1"]
		master.reload(withHooks(configtest.Pair("lvs1")))
		settle(10 * time.Second)
		master.programs()
		p.lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		settle(10 * time.Second)
		master.programs()
		p.lan.Heal()
		settle(10 * time.Second)
		if got := master.programs(); !slices.Contains(got, "/master") {
			t.Errorf("after the second master: %q, want /master among them", got)
		}
	})
}
