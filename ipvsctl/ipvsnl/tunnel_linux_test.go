package ipvsnl

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

var tunnels = []ipvsctl.Tunnel{
	{Type: ipvsctl.GRE},
	{Type: ipvsctl.GUE, Port: 6080},
	{Type: ipvsctl.GRE, Flags: ipvsctl.TunnelChecksum},
}

// Kernels before 5.3 ignore the attributes of tunnels.
func TestTunnelsOfOlderKernels(t *testing.T) {
	for _, older := range []bool{false, true} {
		k := newSimKernel()
		k.onlyIPIP = older
		h := openSim(t, k)
		for _, tunnel := range tunnels {
			want := !older
			has, err := keepsTunnel(t.Context(), h, tunnel)
			if err != nil || has != want {
				t.Errorf("%+v on a kernel with only IP in IP (%t): %t, %v", tunnel, older, has, err)
			}
		}
		if left, err := h.Read(t.Context()); len(left) != 0 || err != nil {
			t.Errorf("the table has %v, %v, want nothing", left, err)
		}
	}
}

func TestKernelSupportsTunnels(t *testing.T) {
	testenv.IPVS(t)
	before, err := New().Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, tunnel := range tunnels {
		if has, err := SupportsTunnel(t.Context(), tunnel); !has || err != nil {
			t.Errorf("%+v: %t, %v, want support, which Linux has since 5.3", tunnel, has, err)
		}
	}
	after, err := New().Read(t.Context())
	if err != nil || len(after) != len(before) {
		t.Errorf("this namespace has %v, %v, want the previous %v", after, err, before)
	}
}
