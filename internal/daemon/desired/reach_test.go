package desired

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestChecksAtTheVirtualAddress(t *testing.T) {
	tests := map[string]struct {
		change func(*config.Config)
		want   int
	}{
		"dr":                          {func(c *config.Config) {}, 2},
		"tun":                         {func(c *config.Config) { c.Services[0].Forward = "tun" }, 2},
		"nat needs no address there":  {func(c *config.Config) { c.Services[0].Forward = "nat" }, 0},
		"its checks go there already": {func(c *config.Config) { c.Services[0].Checks[0].ThroughVIP = true }, 0},
		"nothing is checked":          {func(c *config.Config) { c.Services[0].Checks = nil }, 0},
		"by firewall mark":            {func(c *config.Config) { c.Services[0].FWMark = 7 }, 0},
	}
	for name, c := range tests {
		cfg := configtest.Pair("lvs1")
		c.change(cfg)
		p := NewProbes(cfg)
		if len(p.VIPProbes) != c.want {
			t.Errorf("%s: %d servers are asked, want %d", name, len(p.VIPProbes), c.want)
		}
		for _, q := range p.VIPProbes {
			if !p.Has(q.ID) || q.Address != cfg.Services[0].Listen[0] {
				t.Errorf("%s: %+v", name, q)
			}
		}
	}
}
