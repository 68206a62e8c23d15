package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

// withMasterScript gives a node a script that runs for a while when it becomes master.
func withMasterScript(takes time.Duration) func(*testNode) {
	return func(n *testNode) {
		n.config.VRRP[0].Notify = &config.Notify{On: map[string]config.NotifyHook{"master": {Command: []string{"/hook"}}}}
		n.takes = takes
	}
}

func TestProxyThatAHookRestartsKeepsTheVIP(t *testing.T) {
	const never = time.Hour
	tests := map[string]struct {
		script, down time.Duration // how long the script runs, and the proxy is down
		master       string        // after wait
		wait         time.Duration
	}{
		"a quick restart":             {100 * time.Millisecond, time.Second, "lvs2", 10 * time.Second},
		"a slow restart":              {20 * time.Second, 21 * time.Second, "lvs2", 30 * time.Second},
		"a restart that fails":        {time.Second, never, "lvs1", 4 * time.Second},
		"a script that's still stuck": {never, never, "lvs1", 63 * time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startProxies(t, false, withMasterScript(test.script))
				defer p.end()
				p.nodes["lvs1"].sendVerdict(drainFile.Target(), healthcheck.Down)
				settle(700 * time.Millisecond) // the skew time
				p.startProxy("lvs1")
				p.killProxy("lvs2")
				settle(noTime)
				p.wantVerdicts("during the restart", map[string]string{"lvs2": "Not served"})
				settle(min(test.down, test.wait))
				if test.down < test.wait {
					p.nodes["lvs2"].sendVerdict(listening.Target(), healthcheck.Up)
					settle(test.wait - test.down)
				}
				p.wantOnlyMaster("after the script", test.master)
			})
		})
	}
}

func TestScriptThatHasEndedDoesNotDelayATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProxies(t, false, withMasterScript(time.Second))
		defer p.end()
		p.killProxy("lvs1")
		settle(700 * time.Millisecond) // the skew time
		p.wantOnlyMaster("after the failure", "lvs2")
	})
}

func TestRestartThatOutlastsItsScriptOnlyMovesTheVIPOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProxies(t, false, withMasterScript(0))
		defer p.end()
		for _, want := range []string{"lvs1", "lvs2"} {
			p.nodes["lvs1"].sendVerdict(drainFile.Target(), healthcheck.Down)
			settle(700 * time.Millisecond) // the skew time
			p.startProxy("lvs1")
			p.killProxy("lvs2")
			settle(5 * time.Second)
			p.startProxy("lvs2")
			settle(election)
			p.wantOnlyMaster("after a restart in the background", want)
		}
	})
}
