package director

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// webRecipe returns a configuration with the keys of the manual for web servers.
func webRecipe(node string) *config.Config {
	c := configtest.Pair(node)
	c.Services[0].Pool = config.Pool{Quorum: 1, OnFailure: config.DrainOnFailure, Drain: time.Minute, Panic: 1}
	return c
}

// startWebPair starts a keyed pair with that configuration.
func startWebPair(t *testing.T) *pairOfNodes {
	p := startKeyed(t)
	for name, n := range p.nodes {
		n.reload(webRecipe(name))
	}
	settle(election)
	return p
}

func (n *testNode) secondServer() api.RealStatus {
	n.t.Helper()
	status, err := n.director.backend.Status(n.t.Context())
	testenv.Must(n.t, err)
	return status.Services[0].Real[1]
}

func TestDrainOfAFailedServerKeepsItsDeadline(t *testing.T) {
	testenv.Simulation(t)
	// Each event returns the node that is master afterwards.
	for name, event := range map[string]func(master, backup *testNode) *testNode{
		"a handover": func(master, backup *testNode) *testNode {
			master.beginFailover()
			return backup
		},
		"a reload that replaces the check": func(master, _ *testNode) *testNode {
			c := webRecipe("lvs1")
			c.Services[0].Checks[0].Port = 81
			master.reload(c)
			return master
		},
		"a new director process": func(master, _ *testNode) *testNode {
			master.killDirector()
			master.config = webRecipe("lvs1")
			master.startDirector()
			return master
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := startWebPair(t)
			defer p.end()
			deadline := time.Now().Add(time.Minute)
			for _, n := range p.nodes {
				n.sendVerdict(configtest.Web2, healthcheck.Down)
			}
			settle(20 * time.Second)
			master := event(p.nodes["lvs1"], p.nodes["lvs2"])
			settle(time.Until(deadline) - time.Second)
			r := master.secondServer()
			if r.Weight == nil || *r.Weight != 0 || !r.DrainsUntil.Equal(deadline) {
				t.Errorf("after %s: %+v, want weight 0 until %v", name, r, deadline)
			}
			if mentions(master.host.Did(), delete2) {
				t.Errorf("%s has cut the connections", name)
			}
			settle(2 * time.Second)
			wantCalls(t, master.host, "at the deadline after "+name, delete2)
		})
	}
}

func TestFailedServerLeavesWhenItFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.reload(webRecipe("lvs1"))
		n.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(time.Second)
		wantCalls(t, n.host, "failed", zero2)
		silent := healthcheck.Verdict{ID: configtest.Web2, Status: healthcheck.Down, Silent: true}
		testenv.Must(t, n.atChecker.Send(checker.KindVerdict, silent.ID, silent))
		settle(time.Second)
		wantCalls(t, n.host, "silent", delete2)
	})
}

func TestLostQuorumCountsInAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWebPair(t)
		defer p.end()
		master, backup := p.nodes["lvs1"], p.nodes["lvs2"]
		backup.sendPool(healthcheck.Down)
		settle(election)
		_, _ = master.director.backend.Failover(t.Context(), api.FailoverRequest{})
		p.wantMaster("after a failover to a node that reaches no server", "lvs1")

		c := webRecipe("lvs1")
		hooks := map[string]config.NotifyHook{"quorum_lost": {Command: []string{"/lost"}}}
		c.Services[0].Notify = &config.Notify{On: hooks, User: "nobody", Timeout: time.Second}
		master.reload(c)
		master.sendPool(healthcheck.Down)
		settle(election)
		master.wantPrograms("with all servers down", "/lost")
		for name, n := range p.nodes {
			s, err := n.director.backend.Status(t.Context())
			testenv.Must(t, err)
			if s.Pair.State != api.PairNotServed || !strings.Contains(s.Pair.Text, "go to the failed servers") {
				t.Errorf("%s says %q", name, s.Pair.Text)
			}
		}
	})
}

func TestDrainReportsTheConnectionsThatAFailureCuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.setConnections(dest("12"), 3)
		n.order("drain", "192.0.2.12")
		settle(2 * time.Second)
		n.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(2 * time.Second)
		if d := only(t, "overrides", n.secondServer().Overrides); d.Ended.IsZero() || d.Left != 3 {
			t.Errorf("the drain is %+v, want 3 connections cut", d)
		}
	})
}
