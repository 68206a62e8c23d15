package director

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Changes to configText.
var (
	wrongPort    = edited(`type = "tcp"`, `type = "http", port = 8080`)
	otherCheck   = edited(`type = "tcp"`, `type = "http"`)
	wrongTracker = edited("[[service]]", "[[vrrp.track]]\ncheck = { type = \"http\", port = 8080 }\n[[service]]")
	rightTracker = strings.Replace(wrongTracker, "8080", "81", 1)
	furtherVIP   = edited(`"192.0.2.100/24"`, `"192.0.2.100/24", "192.0.2.101/24"`)
)

const wrongService = `
[[service]]
name = "api"
listen = ["192.0.2.100:8080"]
check = { type = "tcp" }
real = [{ address = "192.0.2.11" }]
`

func edited(old, next string) string { return strings.Replace(configText(51, 1), old, next, 1) }

func verdictOf(t healthcheck.Target, passes bool) healthcheck.Verdict {
	if passes {
		return healthcheck.Verdict{ID: t.ID, Status: healthcheck.Up}
	}
	return healthcheck.Verdict{ID: t.ID, Status: healthcheck.Down, Reason: healthcheck.ReasonRefused}
}

// Arguments for setServers: every port but 8080 works, or none does.
func serversWork(t healthcheck.Target) bool { return t.Address.Port() != 8080 }
func serversFail(healthcheck.Target) bool   { return false }

// setServers decides the results of future trials, and of the checks that runChecks runs.
func (p *pairOfNodes) setServers(passes func(healthcheck.Target) bool) {
	for _, n := range p.nodes {
		n.passes.Store(&passes)
	}
}

// runChecks gives each node the verdicts of its running config's checks.
func (p *pairOfNodes) runChecks() {
	for name, n := range p.nodes {
		for _, t := range p.targetsOf(name) {
			n.sendVerdict(t.ID, verdictOf(t, (*n.passes.Load())(t)).Status)
		}
	}
	synctest.Wait()
}

func (p *pairOfNodes) targetsOf(name string) (targets []healthcheck.Target) {
	n := p.nodes[name]
	n.onLoop(func() { targets = n.director.health.probes.Targets })
	return targets
}

// withServers runs a test with a pair whose servers work.
func withServers(t *testing.T, name string, test func(*testing.T, *pairOfNodes)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := startWithoutTLS(t)
			defer p.end()
			p.setServers(serversWork)
			test(t, p)
		})
	})
}

// reloadTo reloads lvs1 with a new config.
func (p *pairOfNodes) reloadTo(text string, request api.ReconfigureRequest) api.ReloadResult {
	p.nodes["lvs1"].writeConfig(text)
	return p.nodes["lvs1"].reconfigure(request)
}

func (p *pairOfNodes) wantRunning(text string) {
	p.Helper()
	for name, n := range p.nodes {
		if got := n.director.reloader.State().Config.Texts[0].Text; got != text {
			p.Errorf("%s runs %s\nwant %s", name, got, text)
		}
	}
}

func TestReloadThatLosesAQuorumNeedsForce(t *testing.T) {
	changes := map[string]string{
		"check":   wrongPort,
		"weights": configText(51, 0) + "weight = 0\n",

		"check and a new server": wrongPort + thirdServer,
	}
	for name, text := range changes {
		withServers(t, name, func(t *testing.T, p *pairOfNodes) {
			requests := []api.ReconfigureRequest{{DryRun: true}, {}, {Pair: true, DryRun: true}, {Pair: true}}
			for _, request := range requests {
				result := p.reloadTo(text, request)
				if result.Applied || !mentions(result.Errors, "--force") {
					t.Errorf("%+v: %+v, want a refusal", request, result)
				}
			}
			p.wantRunning(configText(51, 1))
			preview := p.reloadTo(text, api.ReconfigureRequest{DryRun: true, Force: true})
			if !slices.Equal(preview.BelowQuorum, []string{"web"}) || len(preview.Errors) > 0 {
				t.Errorf("forced dry run: %+v, want web below its quorum", preview)
			}
			p.reloadTo(text, api.ReconfigureRequest{Pair: true, Force: true})
			p.wantRunning(text)
		})
	}
}

func TestReloadIsOnlyRefusedForAQuorumThatItLoses(t *testing.T) {
	apply := func(p *pairOfNodes, text string) []string {
		p.Helper()
		result := p.reloadTo(text, api.ReconfigureRequest{Pair: true})
		if !result.Applied {
			p.Fatalf("refused: %q", result.Errors)
		}
		return result.Nodes[0].Losses
	}
	withServers(t, "one server fails the new check", func(t *testing.T, p *pairOfNodes) {
		p.setServers(func(t healthcheck.Target) bool { return t.ID != "http 192.0.2.12:80" })
		if losses := apply(p, otherCheck); len(losses) != 1 || !mentions(losses, "real server 192.0.2.12 ") {
			t.Errorf("warnings %q, want one about 192.0.2.12", losses)
		}
	})
	withServers(t, "a new service fails", func(t *testing.T, p *pairOfNodes) {
		if losses := apply(p, configText(51, 1)+wrongService); !mentions(losses, "192.0.2.11:8080") {
			t.Errorf("warnings %q, want one about the new check", losses)
		}
	})
	for name, text := range map[string]string{"the same check": configText(51, 1), "another check": otherCheck} {
		withServers(t, "new servers are still starting, with "+name, func(t *testing.T, p *pairOfNodes) {
			p.setServers(func(t healthcheck.Target) bool { return !strings.Contains(t.ID, "192.0.2.2") })
			swapped := strings.NewReplacer("192.0.2.11", "192.0.2.21", "192.0.2.12", "192.0.2.22").Replace(text)
			if losses := apply(p, swapped); !mentions(losses, "real server 192.0.2.21 ") {
				t.Errorf("warnings %q, want one about 192.0.2.21", losses)
			}
		})
	}
	withServers(t, "the checks have no result", func(t *testing.T, p *pairOfNodes) {
		for _, n := range p.nodes {
			n.passes.Store(nil)
		}
		if losses := apply(p, wrongPort); !mentions(losses, "2 new or changed health checks") {
			t.Errorf("warnings %q, want the number of untried checks", losses)
		}
	})
	withServers(t, "the servers have just failed", func(_ *testing.T, p *pairOfNodes) {
		p.setServers(serversFail)
		apply(p, wrongPort)
	})
	withServers(t, "only the master has lost the servers", func(_ *testing.T, p *pairOfNodes) {
		for _, target := range p.targetsOf("lvs1") {
			p.nodes["lvs1"].sendVerdict(target.ID, healthcheck.Down)
		}
		settle(2 * time.Second)
		apply(p, wrongPort)
	})
	withServers(t, "haldir check", func(t *testing.T, p *pairOfNodes) {
		p.setServers(func(check healthcheck.Target) bool {
			t.Errorf("%s was run", check.ID)
			return false
		})
		files := p.nodes["lvs1"].director.reloader.State().Config.Texts
		files = slices.Clone(files)
		files[0].Text = wrongPort
		p.reloadTo(wrongPort, api.ReconfigureRequest{DryRun: true, Change: &api.Change{From: "lvs1", Files: files}})
	})
}

func TestDeadServiceLeavesTheOthersGuarded(t *testing.T) {
	withDeadService := func(name string, test func(*testing.T, *pairOfNodes)) {
		withServers(t, name, func(t *testing.T, p *pairOfNodes) {
			p.reloadTo(configText(51, 1)+wrongService, api.ReconfigureRequest{Pair: true})
			p.confirm("lvs1")
			p.runChecks()
			settle(5 * time.Second)
			test(t, p)
		})
	}
	change := func(p *pairOfNodes, text string, force bool) {
		p.reloadTo(text, api.ReconfigureRequest{Pair: true, Force: force})
		p.wantRunning(text)
		p.runChecks()
		settle(30 * time.Second)
	}
	withDeadService("a typo is refused", func(t *testing.T, p *pairOfNodes) {
		for _, request := range []api.ReconfigureRequest{{DryRun: true, Force: true}, {}, {Pair: true}} {
			result := p.reloadTo(wrongPort+wrongService, request)
			if result.Applied || (request.DryRun && !slices.Equal(result.BelowQuorum, []string{"web"})) {
				t.Errorf("%+v: %+v, want a refusal because of web", request, result)
			}
		}
	})
	withDeadService("a forced typo is rolled back", func(_ *testing.T, p *pairOfNodes) {
		change(p, wrongPort+wrongService, true)
		p.wantRunning(configText(51, 1) + wrongService)
	})
	withDeadService("a failed repair stays", func(_ *testing.T, p *pairOfNodes) {
		text := otherCheck + strings.Replace(wrongService, "tcp", "http", 1)
		change(p, text, false)
		p.confirm("lvs1")
		p.wantRunning(text)
	})
	withDeadService("a repair with a typo is left to the operator", func(t *testing.T, p *pairOfNodes) {
		text := wrongPort + strings.Replace(wrongService, `"tcp"`, `"tcp", port = 80`, 1)
		change(p, text, true)
		p.wantRunning(text)
		_, err := p.nodes["lvs1"].director.backend.Confirm(t.Context(), api.ConfirmRequest{})
		if !errors.Is(err, api.ErrInvalid) {
			t.Errorf("confirm: %v, want a refusal", err)
		}
	})
}

func TestUnconfirmedChangeThatCausesAnOutageIsRolledBack(t *testing.T) {
	refuseNewVIP := func(a netif.Address) error {
		if a.Prefix.Addr() == netip.MustParseAddr("192.0.2.101") {
			return applytest.ErrTest
		}
		return nil
	}
	for name, text := range map[string]string{"check": wrongPort, "tracker": wrongTracker, "VIP": furtherVIP} {
		withServers(t, name, func(t *testing.T, p *pairOfNodes) {
			for _, n := range p.nodes {
				n.host.Mu.Lock()
				n.host.NoAddress = refuseNewVIP
				n.host.Mu.Unlock()
			}
			one := p.nodes["lvs1"]
			one.writeConfig(text)
			request := api.ReconfigureRequest{Pair: name != "VIP", Force: true, Confirm: api.MillisecondsOf(time.Hour)}
			_, _ = one.director.backend.Reconfigure(t.Context(), request) // the kernel may refuse the VIP
			if one.director.reloader.State().Until.IsZero() {
				t.Fatal("the change was not applied")
			}
			if name == "VIP" {
				p.kill("lvs2") // or it would take over
				defer p.nodes["lvs2"].end()
				delete(p.nodes, "lvs2")
			}
			p.runChecks()
			settle(15 * time.Second)
			p.wantRunning(configText(51, 1))
			reported := false
			for _, n := range p.nodes {
				problems := n.problems()
				reported = reported || (strings.Contains(problems, "caused an outage") &&
					strings.Contains(problems, "fix that file"))
			}
			if !reported {
				t.Error("no status says why the change was rolled back, and what to do")
			}
		})
	}
}

func TestConfirmDuringAnOutageNeedsForce(t *testing.T) {
	for _, name := range []string{"lvs1", "lvs2"} {
		withServers(t, name, func(t *testing.T, p *pairOfNodes) {
			p.reloadTo(wrongPort, api.ReconfigureRequest{Pair: true, Force: true})
			// The previous checks have no result, so the change isn't rolled back for lack of proof.
			p.runChecks()
			for _, n := range p.nodes {
				n.passes.Store(nil)
			}
			settle(15 * time.Second)
			backend := p.nodes[name].director.backend
			if _, err := backend.Confirm(t.Context(), api.ConfirmRequest{}); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("confirm: %v, want a refusal", err)
			}
			_, err := backend.Confirm(t.Context(), api.ConfirmRequest{Force: true})
			testenv.Must(t, err)
			p.setServers(serversWork)
			settle(pairsync.DefaultConfirm + time.Second)
			p.wantRunning(wrongPort)
		})
	}
}

func TestServiceCanBeTakenDownOnPurpose(t *testing.T) {
	withServers(t, "weights", func(t *testing.T, p *pairOfNodes) {
		text := configText(51, 0) + "weight = 0\n"
		p.reloadTo(text, api.ReconfigureRequest{Pair: true, Force: true})
		settle(2 * time.Second)
		_, err := p.nodes["lvs1"].director.backend.Confirm(t.Context(), api.ConfirmRequest{Force: true})
		testenv.Must(t, err)
		settle(pairsync.DefaultConfirm + time.Second)
		p.wantRunning(text)
	})
}

func TestChangeSurvivesAnOutageThatItDidNotCause(t *testing.T) {
	testenv.Simulation(t)
	fail := func(p *pairOfNodes) {
		p.setServers(serversFail)
		p.runChecks()
		settle(5 * time.Second)
	}
	cutOff := func(p *pairOfNodes) {
		p.wire.setCut(true)
		p.nodes["lvs1"].director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: netif.Link{Name: "eth0"}})
	}
	flap := func(p *pairOfNodes) {
		fail(p)
		for _, n := range p.nodes {
			runs := make(map[string]int)
			everyOtherTime := func(t healthcheck.Target) bool {
				runs[t.ID]++
				return runs[t.ID]%2 == 1
			}
			n.passes.Store(&everyOtherTime)
		}
	}
	nothing := func(*pairOfNodes) {}
	tests := map[string]struct {
		text          string
		before, after func(*pairOfNodes)
	}{
		"no outage":                     {otherCheck, nothing, nothing},
		"servers fail after new weight": {configText(51, 7), nothing, fail},
		"servers flap after new weight": {configText(51, 7), nothing, flap},
		"servers fail after new check":  {otherCheck, nothing, fail},
		"new tracker fails later":       {rightTracker, nothing, fail},
		"new service":                   {configText(51, 1) + wrongService, nothing, nothing},
		"cable pulled after new VIP":    {furtherVIP, nothing, cutOff},
		"reload during an outage":       {wrongPort, fail, func(p *pairOfNodes) { p.setServers(serversWork) }},
	}
	for name, test := range tests {
		withServers(t, name, func(_ *testing.T, p *pairOfNodes) {
			test.before(p)
			p.reloadTo(test.text, api.ReconfigureRequest{Pair: true})
			p.runChecks()
			settle(5 * time.Second)
			test.after(p)
			settle(time.Minute)
			p.wantRunning(test.text)
			p.confirm("lvs1")
		})
	}
}

func TestRemedyMentionsARecentReload(t *testing.T) {
	testenv.Simulation(t)
	const noLongerRecent = 3 * time.Minute // see soonAfterReload in package verdictwatch
	for _, delay := range []time.Duration{time.Second, noLongerRecent} {
		withServers(t, delay.String(), func(t *testing.T, p *pairOfNodes) {
			p.reloadTo(otherCheck, api.ReconfigureRequest{})
			settle(delay)
			p.setServers(serversFail)
			p.runChecks()
			settle(noLongerRecent) // what counts is when the outage began
			status, err := p.nodes["lvs1"].director.backend.Status(t.Context())
			testenv.Must(t, err)
			if got := status.Pair.Remedy; strings.Contains(got, "haldir rollback") != (delay == time.Second) {
				t.Errorf("remedy %q", got)
			}
		})
	}
}
