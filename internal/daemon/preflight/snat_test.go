package preflight

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestKernelWithoutSourceNATIsAnError(t *testing.T) {
	tests := []struct {
		forward        string
		refusal        error
		errs, warnings string
	}{
		{"snat", nil, "", ""},
		{"nat", errors.New("no nftables"), "", ""},
		{"snat", errors.New("no nftables"), `service "web" forward = "snat": no nftables`, ""},
		{"snat", syscall.EPERM, "", "cannot tell whether this kernel supports source NAT"},
	}
	for _, c := range tests {
		cfg := configtest.Pair("lvs1")
		cfg.Services[0].Forward = c.forward
		errs, warnings := LacksSNAT(cfg, func([]snat.Rule) error { return c.refusal })
		rightKind := (len(errs) > 0) == (c.errs != "") && (len(warnings) > 0) == (c.warnings != "")
		if !rightKind || !strings.Contains(append(errs, warnings...).Error(), c.errs+c.warnings) {
			t.Errorf("%s, %v: errors %v, doubts %v", c.forward, c.refusal, errs, warnings)
		}
	}
}
