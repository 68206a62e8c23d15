package config_test

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestCopyOfAFrozenConfigurationHasItsOwnBlocks(t *testing.T) {
	wantAnycast := func(c *config.Config, block, other string, services int) {
		t.Helper()
		blocks := c.Blocks()
		if len(blocks) != 2 || blocks[1].Name != block {
			t.Errorf("the blocks are %+v, want a virtual router and the anycast block %s", blocks, block)
		}
		if !c.IsAnycast(block) {
			t.Errorf("%s is not an anycast block", block)
		}
		if c.IsAnycast(other) {
			t.Errorf("%s is an anycast block", other)
		}
		if got := c.ServicesOf(block); len(got) != services {
			t.Errorf("%s has the services %+v, want %d", block, got, services)
		}
	}
	frozen := &config.Config{
		VRRP:     []config.VRRP{{Name: "edge"}},
		Anycast:  []config.Anycast{{Name: "dns"}},
		Services: []config.Service{{VRRP: "dns"}, {VRRP: "ntp"}, {VRRP: "dns"}},
	}
	frozen.Freeze()
	wantAnycast(frozen, "dns", "edge", 2)
	changed := *frozen
	changed.Anycast = []config.Anycast{{Name: "ntp"}}
	wantAnycast(&changed, "ntp", "dns", 1)
}
