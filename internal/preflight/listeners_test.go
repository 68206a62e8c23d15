package preflight

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

func TestListensOnlyNamesEverySocketOfTheProgramOnThatPort(t *testing.T) {
	servers := []facts.Server{
		{Program: "smbd", At: netip.MustParseAddrPort("127.0.0.1:139")},
		{Program: "smbd", At: netip.MustParseAddrPort("127.0.0.1:445")},
		{Program: "smbd", At: netip.MustParseAddrPort("192.0.2.2:445")},
		{Program: "socat", At: netip.MustParseAddrPort("192.0.2.3:445")},
	}
	const want = "smbd listens only on 127.0.0.1:445 and 192.0.2.2:445"
	if got := ListensOnly("smbd", servers[1], servers); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
