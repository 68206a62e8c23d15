package director

import (
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/secret"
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
