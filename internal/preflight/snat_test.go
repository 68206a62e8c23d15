package preflight

import (
	"errors"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestKernelWithoutSourceNATIsAnError(t *testing.T) {
	tests := []struct {
		forward        forwarding.Mode
		refusal        error
		errs, warnings string
	}{
		{forward: "snat"},
		{forward: "nat", refusal: errors.New("no nftables")},
		{forward: "snat", refusal: errors.New("no nftables"), errs: `service "web" forward = "snat": no nftables`},
		{forward: "snat", refusal: syscall.EPERM, warnings: "cannot tell whether this kernel supports source NAT"},
	}
	for _, c := range tests {
		cfg := configtest.Pair("lvs1")
		cfg.Services[0].Forward = c.forward
		errs, warnings := LacksSNAT(cfg, func([]snat.Rule) error { return c.refusal })
		if !matches(errs, c.errs) || !matches(warnings, c.warnings) {
			t.Errorf("%s, %v: errors %v, doubts %v", c.forward, c.refusal, errs, warnings)
		}
	}
}
