package director

import (
	"net/netip"
	"slices"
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
	"github.com/haldir-lb/haldir/ipvsctl"
)

// A master whose own server is down does not serve clients, even if the tracker only lowers its priority.
func TestPairWithoutItsServerIsNotServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := weighted(checked, -60)
		p := startPairWith(t, func(n *testNode) {
			v := &n.config.VRRP[0]
			v.Track = []config.Tracker{server}
			v.Notify = allHooks()
			n.config.Services = nil
		})
		defer p.end()
		master := p.nodes["lvs1"]
		steps := []struct {
			one, two healthcheck.Status
			verdict  string
			programs []string
		}{
			{
				one:     healthcheck.Up,
				two:     healthcheck.Up,
				verdict: "OK: lvs1 serves, lvs2 can take over. Served: true",
			},
			{
				one:      healthcheck.Up,
				two:      healthcheck.Down,
				verdict:  "Not redundant: lvs1 serves, but http 127.0.0.1:6443/healthz is down on lvs2. Served: true",
				programs: []string{"/peer_lost"},
			},
			{
				one: healthcheck.Down,
				two: healthcheck.Down,
				verdict: "Not served: lvs1 holds 192.0.2.100, " +
					"but http 127.0.0.1:6443/healthz is down there. Served: false",
			},
			{
				one:     healthcheck.Up,
				two:     healthcheck.Down,
				verdict: "Not redundant: lvs1 serves, but http 127.0.0.1:6443/healthz is down on lvs2. Served: true",
			},
			{
				one:      healthcheck.Up,
				two:      healthcheck.Up,
				verdict:  "OK: lvs1 serves, lvs2 can take over. Served: true",
				programs: []string{"/peer_back"},
			},
		}
		for i, step := range steps {
			p.nodes["lvs2"].sendVerdict(server.Target(), step.two)
			master.sendVerdict(server.Target(), step.one)
			settle(10 * time.Second)
			if got := p.verdicts(); got != step.verdict {
				t.Errorf("step %d: verdict %q, want %q", i, got, step.verdict)
			}
			got := master.programs()
			includesStart := i == 0
			if !includesStart && !slices.Equal(got, step.programs) {
				t.Errorf("step %d: notifications %q, want %q", i, got, step.programs)
			}
		}
	})
}

// If clients are served, failed checks of this node are not a problem of the pair.
func TestAServiceWithClientsIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		for _, id := range []string{configtest.Web1, configtest.Web2} {
			n.sendVerdict(id, healthcheck.Up)
		}
		for _, id := range []string{"dr 192.0.2.100:80 to 192.0.2.11:80", "dr 192.0.2.100:80 to 192.0.2.12:80"} {
			n.sendVerdict(id, healthcheck.Down)
		}
		settle(2 * election)
		state := func() api.PoolState {
			s, err := n.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return s.Services[0].Pool.State
		}
		if got := state(); got != api.PoolUnreached {
			t.Errorf("without clients the pool is %s", got)
		}
		steps := []struct {
			connection string
			pool       api.PoolState
		}{
			{"SYN_RECV", "unreached"},
			{"ESTABLISHED", "ok"},
		}
		for i, step := range steps {
			n.host.Mu.Lock()
			n.host.ConnTable = []ipvsctl.Connection{{
				Protocol: ipvsctl.TCP,
				Client:   netip.MustParseAddrPort("198.51.100.7:4000"),
				State:    step.connection,
				Virtual:  netip.MustParseAddrPort("192.0.2.100:80"),
				Dest:     netip.MustParseAddrPort("192.0.2.11:80"),
			}}
			n.host.Mu.Unlock()
			n.setConnections(dest("11"), uint32(i+1))
			settle(4 * time.Second)
			if got := state(); got != step.pool {
				t.Errorf("with a connection in %s the pool is %s", step.connection, got)
			}
		}
	})
}

func TestRemedyNamesARefusedCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Track = []config.Tracker{checked}
			n.config.Services = nil
		})
		defer p.end()
		p.nodes["lvs1"].sendVerdict(checked.Target(), healthcheck.Up)
		refused := healthcheck.Verdict{
			ID:      checked.Target(),
			Status:  healthcheck.Down,
			Reason:  healthcheck.ReasonCertificate,
			Since:   time.Now(),
			Checked: time.Now(),
		}
		testenv.Must(t, p.nodes["lvs2"].atChecker.Send(checker.KindVerdict, refused.ID, refused))
		settle(10 * time.Second)
		for name, n := range p.nodes {
			s, err := n.director.backend.Status(t.Context())
			testenv.Must(t, err)
			if !strings.HasPrefix(s.Pair.Remedy, "fix the TLS certificate that the tracker refuses on lvs2") {
				t.Errorf("%s says: %s Remedy: %s", name, s.Pair.Text, s.Pair.Remedy)
			}
		}
	})
}
