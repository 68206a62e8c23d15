package status

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	reach1 = "dr 192.0.2.100:80 to 192.0.2.11:80"
	reach2 = "dr 192.0.2.100:80 to 192.0.2.12:80"
)

// A server without the virtual address is removed only if another server has it.
func TestServerWithoutVirtualAddressLeavesPool(t *testing.T) {
	const up, down, unknown = healthcheck.Up, healthcheck.Down, healthcheck.Unknown
	type condition struct {
		health  api.Health
		warning bool
	}
	fine := condition{health: "up"}
	suspect := condition{health: "up", warning: true}
	blamed := condition{health: "down"}
	roles := map[string]desired.Role{"edge": {State: vrrp.Master}}
	tests := map[string]struct {
		reach1, reach2, health2 healthcheck.Status
		in                      int // how many servers are in the pool
		state                   api.PoolState
		first                   condition // of the first server
	}{
		"both have it":             {up, up, up, 2, api.PoolOK, fine},
		"one lacks it":             {down, up, up, 1, api.PoolOK, blamed},
		"both lack it":             {down, down, up, 2, api.PoolUnreached, suspect},
		"both unknown":             {unknown, unknown, up, 2, api.PoolOK, fine},
		"the other one is unknown": {down, unknown, up, 2, api.PoolOK, suspect},
		"the other one is dead":    {down, up, down, 1, api.PoolUnreached, suspect},
	}
	for name, c := range tests {
		cfg := configtest.Pair("lvs1")
		health := map[string]healthcheck.Verdict{
			configtest.Web1: {Status: up},
			configtest.Web2: {Status: c.health2},
			reach1:          {Status: c.reach1, Reason: healthcheck.ReasonVIP, Detail: "the remedy"},
			reach2:          {Status: c.reach2},
		}
		got := desired.Compute(desired.Inputs{Config: cfg, Roles: roles, Health: health})
		web := cfg.Services[0]
		key := desired.ServiceKey(web, web.Listen[0])
		pool := got.Pools[key]
		in := len(got.Table[0].Dests)
		if in != c.in || pool.State != c.state {
			t.Errorf("%s: %d in the pool, which is %s, want %d and %s", name, in, pool.State, c.in, c.state)
		}
		v := View{
			Inputs: eligibility.Inputs{Now: time.Now(), Config: cfg, Pools: got.Pools, Roles: roles},
			Health: health,
			Probes: desired.NewProbes(cfg),
		}
		service := v.service(web, web.Listen[0])
		r := service.Real[0]
		if r.Health != c.first.health || r.Warning != c.first.warning {
			t.Errorf("%s: the status is %s, warning %v, want %+v", name, r.Health, r.Warning, c.first)
		}
		if c.first != fine {
			status := api.Status{Services: []api.ServiceStatus{service}}
			problems := strings.Join(v.problems(&status, pairverdict.Cause{}), "\n")
			if !strings.Contains(problems, "192.0.2.11:80") || !strings.Contains(problems, "the remedy") {
				t.Errorf("%s: the problems do not name the server and the remedy: %s", name, problems)
			}
		}
	}
}

// Only the master can tell whether its clients reach a server.
func TestOnlyMasterReportsUnreachedPool(t *testing.T) {
	cfg := configtest.Pair("lvs1")
	key := desired.ServiceKey(cfg.Services[0], cfg.Services[0].Listen[0])
	pools := map[ipvsctl.ServiceKey]desired.Pool{key: {State: api.PoolUnreached}}
	unservedByState := map[vrrp.State]int{vrrp.Master: 1, vrrp.Backup: 0}
	for state, want := range unservedByState {
		got := desired.Unserved(cfg, pools, map[string]desired.Role{"edge": {State: state}})
		if len(got) != want {
			t.Errorf("%s: unserved %q, want %d", state, got, want)
		}
	}
}
