package director

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestVIPLeavesANewMasterThatLacksAPort(t *testing.T) {
	testenv.Simulation(t)
	https := []string{"443/tcp"}
	complete := doctor.Ports{Open: https, Needed: https}
	missing, closed := doctor.Ports{Missing: https}, doctor.Ports{Closed: https}
	restart := func(p proxyPair) {
		p.killProxy("lvs1")
		settle(2 * time.Second)
		p.startProxy("lvs1")
	}
	tests := map[string]struct {
		one, two doctor.Ports
		after    time.Duration // the time between the event and lvs2 having those ports
		event    func(proxyPair)
		want     string
	}{
		"no listener":          {complete, missing, 0, restart, "lvs1"},
		"a closed port":        {complete, closed, 0, restart, "lvs1"},
		"closed on both nodes": {closed, closed, 0, restart, "lvs2"},
		"a port without clients": {
			doctor.Ports{Open: []string{"9100/tcp"}}, doctor.Ports{Closed: []string{"9100/tcp"}}, 0, restart, "lvs2",
		},
		"closed on the master": {complete, closed, time.Minute, restart, "lvs1"},
		"the proxy stays down": {complete, closed, 0, func(p proxyPair) { p.killProxy("lvs1") }, "lvs2"},
		"a forced failover": {complete, missing, 0, func(p proxyPair) {
			_, _ = p.nodes["lvs1"].director.backend.Failover(p.Context(), api.FailoverRequest{Force: true})
		}, "lvs2"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var lacks atomic.Bool
				lacks.Store(test.after == 0)
				segment := &applytest.Segment{}
				p := startProxies(t, true /* keep */, func(n *testNode) {
					n.host.Segment = segment
					n.inspector = func(c *config.Config) clientwatch.Inspection {
						ports := test.one
						if c.Node == "lvs2" && lacks.Load() {
							ports = test.two
						}
						return clientwatch.Inspection{Ports: map[string]doctor.Ports{"edge": ports}}
					}
				})
				defer p.end()
				test.event(p)
				settle(election)
				p.wantOnlyMaster("after the event", "lvs2")
				settle(test.after)
				lacks.Store(true)
				settle(20 * time.Second)
				p.wantOnlyMaster("in the end", test.want)
				p.wantStableRoles("afterwards")
			})
		})
	}
}
