package forwarding

import (
	"testing"

	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestEachModeHasItsMethodInIPVS(t *testing.T) {
	methods := map[Mode]ipvsctl.Forward{DR: ipvsctl.DR, TUN: ipvsctl.TUN, NAT: ipvsctl.NAT, SNAT: ipvsctl.NAT}
	for _, name := range Names() {
		mode := Mode(name)
		want, listed := methods[mode]
		if got := mode.IPVS(); got != want || !listed {
			t.Errorf("%s uses %s, want %s (listed in this test: %t)", mode, got, want, listed)
		}
		if got := Of(want); got != mode && mode != SNAT {
			t.Errorf("the mode of %s is %q, want %q", want, got, mode)
		}
	}
}
