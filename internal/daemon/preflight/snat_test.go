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
	for _, c := range []struct {
		forward       string
		refusal       error
		wrong, doubts string
	}{
		{"snat", nil, "", ""},
		{"nat", errors.New("no nftables"), "", ""},
		{"snat", errors.New("no nftables"), `service "web" forward = "snat": no nftables`, ""},
		{"snat", syscall.EPERM, "", "cannot tell whether this kernel supports source NAT"},
	} {
		cfg := configtest.Pair("lvs1")
		cfg.Services[0].Forward = c.forward
		wrong, doubts := LacksSNAT(cfg, func([]snat.Rule) error { return c.refusal })
		rightKind := (len(wrong) > 0) == (c.wrong != "") && (len(doubts) > 0) == (c.doubts != "")
		if !rightKind || !strings.Contains(append(wrong, doubts...).Error(), c.wrong+c.doubts) {
			t.Errorf("%s, %v: errors %v, doubts %v", c.forward, c.refusal, wrong, doubts)
		}
	}
}
