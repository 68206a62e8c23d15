package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Connections of clients outweigh the checks of this node, but only if they were established after the servers stopped answering the
// checks.
func TestServedClientsOutweighFailedChecks(t *testing.T) {
	key := configtest.WebKey
	live := func(active uint32) ipvsctl.LiveTable {
		return ipvsctl.LiveTable{{Service: ipvsctl.Service{Key: key}, Dests: []ipvsctl.LiveDest{{ActiveConns: active}}}}
	}
	unreached := map[ipvsctl.ServiceKey]desired.Pool{key: {Unreached: true}}
	s := served{active: make(map[ipvsctl.ServiceKey]uint32), seen: make(map[ipvsctl.ServiceKey]bool)}
	if keys := s.update(unreached); len(keys) != 1 {
		t.Fatalf("watched: %v", keys)
	}
	for i, step := range []struct {
		active uint32
		news   bool
	}{{7, false}, {6, false}, {6, false}, {7, true}, {8, false}} {
		if got := s.count(live(step.active)); got != step.news {
			t.Errorf("step %d: news %v, want %v", i, got, step.news)
		}
	}
	if keys := s.update(unreached); len(keys) != 0 || !s.seen[key] {
		t.Errorf("still watched: %v, seen %v", keys, s.seen)
	}
	if s.update(map[ipvsctl.ServiceKey]desired.Pool{key: {}}); s.seen[key] {
		t.Error("the service still counts as served after the end of the fault")
	}
}

// A master whose own server is down does not serve clients, even if the tracker only lowers its priority.
func TestPairWithoutItsServerIsNotServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := weighted(checked, -60)
		p := startPairWith(t, func(n *testNode) {
			v := &n.config.VRRP[0]
			v.Track, v.Notify, n.config.Services = []config.Tracker{server}, hooked(), nil
		})
		defer p.end()
		master := p.nodes["lvs1"]
		for i, step := range []struct {
			one, two healthcheck.Status
			verdict  string
			programs []string
		}{
			{healthcheck.Up, healthcheck.Up, "OK: lvs1 serves, lvs2 can take over.true", nil},
			{healthcheck.Up, healthcheck.Down, "Not redundant: lvs1 serves, but http 127.0.0.1:6443/healthz is down on lvs2.true", []string{"/peer_lost"}},
			{healthcheck.Down, healthcheck.Down, "Not served: lvs1 has 192.0.2.100, but http 127.0.0.1:6443/healthz is down there.false", nil},
			{healthcheck.Up, healthcheck.Down, "Not redundant: lvs1 serves, but http 127.0.0.1:6443/healthz is down on lvs2.true", nil},
			{healthcheck.Up, healthcheck.Up, "OK: lvs1 serves, lvs2 can take over.true", []string{"/peer_back"}},
		} {
			p.nodes["lvs2"].judge(server.Target(), step.two)
			master.judge(server.Target(), step.one)
			settle(10 * time.Second)
			if got := p.verdicts(); got != step.verdict {
				t.Errorf("step %d: verdict %q, want %q", i, got, step.verdict)
			}
			if got := master.programs(); i > 0 && !slices.Equal(got, step.programs) {
				t.Errorf("step %d: notifications %q, want %q", i, got, step.programs)
			}
		}
	})
}

// If clients are served, failed checks of this node are not a problem of the pair.
func TestAServiceWithClientsIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, nil)
		defer n.end()
		for _, id := range []string{configtest.Web1, configtest.Web2} {
			n.judge(id, healthcheck.Up)
		}
		for _, id := range []string{"dr 192.0.2.100:80 to 192.0.2.11:80", "dr 192.0.2.100:80 to 192.0.2.12:80"} {
			n.judge(id, healthcheck.Down)
		}
		settle(2 * election)
		state := func() string {
			s, err := n.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return s.Services[0].Pool.State
		}
		if got := state(); got != "unreached" {
			t.Errorf("without clients the pool is %s", got)
		}
		n.connections(dest("11"), 3)
		settle(2 * time.Second)
		if got := state(); got != "ok" {
			t.Errorf("with clients the pool is %s", got)
		}
	})
}
