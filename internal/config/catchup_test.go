package config

import (
	"testing"
	"time"
)

func TestCatchUpFollowsTheSlowestCheck(t *testing.T) {
	const s = time.Second
	quick := Check{Every: 2 * s, EveryDoubt: s, EveryDown: 4 * s, Timeout: s, Rise: 2, Fall: 3}
	tests := map[string]struct {
		check Check
		want  time.Duration
	}{
		"quick checks leave the copy": {quick, 10 * s},
		"a rare check of down servers": {
			Check{Every: 6 * s, EveryDoubt: s, EveryDown: 60 * s, Timeout: 3 * s, Rise: 1, Fall: 2}, 63 * s,
		},
		"a high rise":       {Check{Every: 5 * s, Timeout: s, Rise: 4, Fall: 1}, 25 * s},
		"a high fall":       {Check{Every: 3 * s, Timeout: 3 * s, Rise: 1, Fall: 4}, 24 * s},
		"a very slow check": {Check{Every: time.Hour, Timeout: s, Rise: 2, Fall: 3}, 5 * time.Minute},
	}
	for name, test := range tests {
		service := Service{VRRP: "edge", Checks: []Check{quick}, Real: []Real{{Checks: []Check{test.check}}, {}}}
		c := Config{Sync: &ConnectionSync{}, Services: []Service{service}}
		if got := c.CatchUp(VRRP{Name: "edge"}); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestCatchUpAppliesToRoutersThatMoveSyncedServices(t *testing.T) {
	c := Config{
		Sync:       &ConnectionSync{},
		Services:   []Service{{VRRP: "edge"}},
		SyncGroups: []SyncGroup{{Members: []string{"edge", "inside"}}},
	}
	waits := map[string]bool{"edge": true, RouterName("edge", true): true, "inside": true, "proxy": false}
	for router, want := range waits {
		if got := c.CatchUp(VRRP{Name: router}); (got > 0) != want {
			t.Errorf("%s waits %v", router, got)
		}
	}
	c.Sync = nil
	if got := c.CatchUp(VRRP{Name: "edge"}); got != 0 {
		t.Errorf("without the sync, edge waits %v", got)
	}
}
