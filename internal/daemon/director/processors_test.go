package director

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestOnlyShortWorkFitsOneProcessor(t *testing.T) {
	withHook := func(hook config.NotifyHook) func(*config.Config) {
		return func(c *config.Config) {
			c.VRRP[0].Notify = &config.Notify{On: map[string]config.NotifyHook{"master": hook}}
		}
	}
	services := configtest.Pair("lvs1").Services
	tests := map[string]struct {
		change func(*config.Config)
		fits   bool
	}{
		"one address":  {func(*config.Config) {}, true},
		"a webhook":    {withHook(config.NotifyHook{URL: "http://127.0.0.1/"}), true},
		"a program":    {withHook(config.NotifyHook{Command: secret.Command{"/bin/true"}}), false},
		"a cloud":      {func(c *config.Config) { c.VRRP[0].Move = &config.Move{} }, false},
		"units":        {func(c *config.Config) { c.VRRP[0].Units = []string{"a.service"} }, false},
		"a service":    {func(c *config.Config) { c.Services = services }, false},
		"many routers": {func(c *config.Config) { c.VRRP = slices.Repeat(c.VRRP, fewAddresses+1) }, false},
	}
	for name, test := range tests {
		c := configtest.Pair("lvs1")
		c.Services = nil
		test.change(c)
		if got := fitsOneProcessor(c); got != test.fits {
			t.Errorf("%s: fits is %v", name, got)
		}
	}
}

func TestReloadSetsAndLiftsTheLimitOfOneProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		for _, small := range []bool{true, false} {
			c := configtest.Pair("lvs1")
			if small {
				c.Services = nil
			}
			n.reload(c)
			if got := n.oneProcessor.Load(); got != small {
				t.Errorf("with %d services, one processor: %v", len(c.Services), got)
			}
		}
	})
}
