package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// configTracking returns configText with a tracker that has these settings.
func configTracking(settings string) string {
	return edited("[[service]]", "[[vrrp.track]]\n"+settings+"\n[[service]]")
}

const mistypedPort = "check = { port = 8080 }"

func TestTrackerThatFailsOnTheMasterNeedsForce(t *testing.T) {
	trackers := map[string]string{
		"port":      mistypedPort,
		"weight":    mistypedPort + "\nweight = -60",
		"interface": `interface = "eht1"`,
	}
	for name, settings := range trackers {
		withServers(t, name, func(t *testing.T, p *pairOfNodes) {
			for _, n := range p.nodes {
				n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: netif.Link{Name: "eth0"}})
				n.director.watchKernel(netif.Event{Kind: netif.Synced})
			}
			synctest.Wait()
			text := configTracking(settings)
			for _, request := range []api.ReconfigureRequest{{DryRun: true}, {}, {Pair: true}} {
				if result := p.reloadTo(text, request); result.Applied || !mentions(result.Errors, "--force") {
					t.Errorf("%+v: %+v, want a refusal", request, result)
				}
			}
			preview := p.reloadTo(text, api.ReconfigureRequest{DryRun: true, Force: true})
			if !slices.Equal(preview.FailingBlocks, []string{"edge"}) || len(preview.Trackers) != 1 {
				t.Errorf("forced dry run: %+v, want one failing tracker of edge", preview)
			}

			p.nodes["lvs1"].writeConfig(configText(51, 1))
			backup := p.nodes["lvs2"]
			backup.writeConfig(text)
			if result := backup.reconfigure(api.ReconfigureRequest{Pair: true}); !mentions(result.Errors, "--force") {
				t.Errorf("the pair, from the backup: %+v, want a refusal", result)
			}
			p.wantRunning(configText(51, 1))
			if result := backup.reconfigure(api.ReconfigureRequest{}); !result.Applied || len(result.Trackers) != 1 {
				t.Errorf("only the backup: %+v, want it applied with a warning", result)
			}
		})
	}
}

func TestOnlyNewTrackersOfAWorkingBlockAreRefused(t *testing.T) {
	apply := func(p *pairOfNodes, text string, force bool) []string {
		p.Helper()
		result := p.reloadTo(text, api.ReconfigureRequest{Pair: true, Force: force})
		if !result.Applied {
			p.Fatalf("refused: %q", result.Errors)
		}
		p.confirm("lvs1")
		p.runChecks()
		settle(5 * time.Second)
		return result.Trackers
	}
	withServers(t, "it passes", func(t *testing.T, p *pairOfNodes) {
		if lines := apply(p, rightTracker, false); len(lines) > 0 {
			t.Errorf("warnings %q, want none", lines)
		}
	})
	withServers(t, "it has no result", func(t *testing.T, p *pairOfNodes) {
		for _, n := range p.nodes {
			n.passes.Store(nil)
		}
		result := p.reloadTo(wrongTracker, api.ReconfigureRequest{Pair: true})
		if !result.Applied || len(result.Trackers) != 2 {
			t.Errorf("%+v, want it applied with a warning from each node", result)
		}
	})
	withServers(t, "it was failing before", func(t *testing.T, p *pairOfNodes) {
		failing := configTracking("check = { port = 81 }\n[[vrrp.track]]\n" + mistypedPort + "\nweight = -10")
		apply(p, failing, true)
		apply(p, failing+thirdServer, false)
		required := strings.Replace(failing, "weight = -10", "", 1)
		if result := p.reloadTo(required, api.ReconfigureRequest{Pair: true}); !mentions(result.Errors, "--force") {
			t.Errorf("without its weight: %+v, want a refusal", result)
		}
	})
	withServers(t, "the block is down anyway", func(_ *testing.T, p *pairOfNodes) {
		apply(p, configTracking(mistypedPort), true)
		apply(p, configTracking(mistypedPort+"\nevery = \"5s\""), false)
	})
}

// A tracker that has never passed makes both nodes a last resort, and a rollback ends that on one node after the other.
func TestRollbackOfAPairLeavesTheVIP(t *testing.T) {
	testenv.Simulation(t)
	const confirm = 2 * time.Second // too short for the outage to count
	rollbacks := map[string]func(*pairOfNodes){
		"on the backup": func(p *pairOfNodes) { p.nodes["lvs2"].reconfigure(api.ReconfigureRequest{Previous: true}) },
		"with a slow master": func(p *pairOfNodes) {
			p.lines.setCut(true)
			p.nodes["lvs2"].reconfigure(api.ReconfigureRequest{Previous: true})
		},
		"after an outage": func(*pairOfNodes) {},
		"by the timer":    func(*pairOfNodes) {},
	}
	for name, rollBack := range rollbacks {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startWithFiles(t)
				defer p.end()
				p.setServers(serversWork)
				_, since := p.nodes["lvs1"].role()
				request := api.ReconfigureRequest{Pair: true, Force: true}
				if name != "after an outage" {
					request.Confirm = api.MillisecondsOf(confirm)
				}
				p.reloadTo(configTracking(mistypedPort), request)
				for _, name := range []string{"lvs2", "lvs1"} { // in the order in which they got the change
					for _, check := range p.targetsOf(name) {
						p.nodes[name].sendVerdict(check.ID, verdictOf(check, serversWork(check)).Status)
					}
					synctest.Wait()
				}
				settle(time.Second / 2)
				rollBack(p)
				settle(15 * time.Second)

				p.wantRunning(configText(51, 1))
				if state, at := p.nodes["lvs1"].role(); state != vrrp.Master || !at.Equal(since) {
					t.Errorf("lvs1 is %v since %v, want it master since %v", state, at, since)
				}
				if got := p.nodes["lvs2"].effectivePriority(); got.Priority != 100 {
					t.Errorf("lvs2 ends with %+v, want its configured priority", got)
				}
			})
		})
	}
}

func TestFirstTimerRollsBackThePair(t *testing.T) {
	withServers(t, "the other one is late", func(_ *testing.T, p *pairOfNodes) {
		change := &api.Change{From: "lvs1", Files: slices.Clone(p.nodes["lvs1"].director.reloader.State().Config.Texts)}
		change.Files[0].Text = configText(51, 7)
		for name, confirm := range map[string]time.Duration{"lvs1": time.Hour, "lvs2": 2 * time.Second} {
			request := api.ReconfigureRequest{Change: change, Confirm: api.MillisecondsOf(confirm)}
			_, err := p.nodes[name].director.reloader.Reconfigure(p.Context(), request, reload.AllNodes)
			testenv.Must(p, err)
		}
		p.wantRunning(configText(51, 7))
		settle(4 * time.Second)
		p.wantRunning(configText(51, 1))
	})
}
