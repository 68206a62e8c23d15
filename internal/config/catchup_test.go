package config_test

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
)

func TestCatchUpFollowsTheSlowestCheck(t *testing.T) {
	const s = time.Second
	quick := config.Check{Every: 2 * s, EveryDoubt: s, EveryDown: 4 * s, Timeout: s, Rise: 2, Fall: 3}
	tests := map[string]struct {
		check config.Check
		want  time.Duration
	}{
		"quick checks leave the copy": {quick, 10 * s},
		"a rare check of down servers": {
			config.Check{Every: 6 * s, EveryDoubt: s, EveryDown: 60 * s, Timeout: 3 * s, Rise: 1, Fall: 2}, 63 * s,
		},
		"a high rise":       {config.Check{Every: 5 * s, Timeout: s, Rise: 4, Fall: 1}, 25 * s},
		"a high fall":       {config.Check{Every: 3 * s, Timeout: 3 * s, Rise: 1, Fall: 4}, 24 * s},
		"a very slow check": {config.Check{Every: time.Hour, Timeout: s, Rise: 2, Fall: 3}, 5 * time.Minute},
	}
	for name, test := range tests {
		servers := []config.Real{{Checks: []config.Check{test.check}}, {}}
		service := config.Service{VRRP: "edge", Checks: []config.Check{quick}, Real: servers}
		c := config.Config{Sync: &config.ConnectionSync{}, Services: []config.Service{service}}
		if got := c.CatchUp(config.VRRP{Name: "edge"}); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestCatchUpAppliesToRoutersThatMoveSyncedServices(t *testing.T) {
	c := config.Config{
		Sync:       &config.ConnectionSync{},
		Services:   []config.Service{{VRRP: "edge"}},
		SyncGroups: []config.SyncGroup{{Members: []string{"edge", "inside"}}},
	}
	waits := map[string]bool{"edge": true, config.RouterName("edge", true): true, "inside": true, "proxy": false}
	for router, want := range waits {
		if got := c.CatchUp(config.VRRP{Name: router}); (got > 0) != want {
			t.Errorf("%s waits %v", router, got)
		}
	}
	c.Sync = nil
	if got := c.CatchUp(config.VRRP{Name: "edge"}); got != 0 {
		t.Errorf("without the sync, edge waits %v", got)
	}
}

func TestCatchUpDoesNotSeparateAVIPFromItsGateway(t *testing.T) {
	edge := config.VRRP{Name: "edge", Interface: "eth0"}
	inside := config.VRRP{Name: "inside", Interface: "eth1"}
	withGateway := config.VRRP{Name: "edge", Interface: "eth0", Also: []config.ExtraAddress{{Interface: "eth1"}}}
	group := []config.SyncGroup{{Members: []string{"edge", "inside"}}}
	tests := map[string]struct {
		forward forwarding.Mode
		blocks  []config.VRRP
		groups  []config.SyncGroup
		waits   bool
	}{
		"a gateway that moves on its own": {forwarding.NAT, []config.VRRP{edge, inside}, nil, false},
		"a gateway in the sync group":     {forwarding.NAT, []config.VRRP{edge, inside}, group, true},
		"a gateway in the same block":     {forwarding.NAT, []config.VRRP{withGateway, inside}, nil, true},
		"no other block":                  {forwarding.NAT, []config.VRRP{edge}, nil, true},
		"snat needs no gateway":           {forwarding.SNAT, []config.VRRP{edge, inside}, nil, true},
	}
	for name, test := range tests {
		services := []config.Service{{VRRP: "edge", Forward: test.forward}, {VRRP: "inside", Forward: forwarding.DR}}
		c := config.Config{Sync: &config.ConnectionSync{}, VRRP: test.blocks, SyncGroups: test.groups, Services: services}
		for _, v := range test.blocks {
			if got := c.CatchUp(v); (got > 0) != test.waits {
				t.Errorf("%s: %s waits %v", name, v.Name, got)
			}
		}
	}
}
