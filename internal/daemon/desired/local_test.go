package desired

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// TestTheDirectorIsItsOwnRealServer: whatever the forwarding method of the service, this host gets the
// packets unchanged, without a tunnel and with the same port.
func TestTheDirectorIsItsOwnRealServer(t *testing.T) {
	here := config.Real{Address: netip.MustParseAddr("127.0.0.1"), Weight: 3}
	for _, forward := range []forwarding.Mode{"dr", "tun", "nat"} {
		cfg := configtest.Pair("lvs1")
		s := &cfg.Services[0]
		s.Forward = forward
		s.Checks = nil
		s.Attributes.Tunnel = config.Tunnel{Type: "gue", Port: 6080}
		s.Real = []config.Real{here}
		got := Compute(Inputs{Config: cfg, Roles: master()})
		want := ipvsctl.Dest{
			Key:     ipvsctl.DestKey{Address: here.Address, Port: 80},
			Forward: ipvsctl.Local,
			Weight:  3,
		}
		if onlyDest(t, got.Table) != want {
			t.Errorf("forward %s: %+v, want only %+v", forward, got.Table, want)
		}
		if err := got.Table.Validate(); err != nil {
			t.Errorf("forward %s: %v", forward, err)
		}
	}
}

// TestTheDirectorIsTheSorryServerOfBothFamilies: each listener has the loopback
// address of its own family.
func TestTheDirectorIsTheSorryServerOfBothFamilies(t *testing.T) {
	cfg := configtest.Pair("lvs1")
	s := &cfg.Services[0]
	s.Checks = nil
	s.Listen = append(s.Listen, netip.MustParseAddrPort("[2001:db8::100]:80"))
	s.Real = []config.Real{{Address: netip.MustParseAddr("192.0.2.11")}, {Address: netip.MustParseAddr("2001:db8::11")}}
	s.Pool.Sorry = &config.Real{Address: netip.MustParseAddr("127.0.0.1"), Weight: 1}
	for _, listen := range s.Listen {
		sorry := s.At(listen).Pool.Sorry
		if sorry == nil {
			t.Fatalf("there is no sorry server at %s", listen)
		}
		sameFamily := sorry.Address.Is4() == listen.Addr().Is4()
		if !sorry.Local() || !sameFamily {
			t.Errorf("the sorry server at %s is %v, want the loopback address of its family", listen, sorry)
		}
	}
	if s.Pool.Sorry.Address != netip.MustParseAddr("127.0.0.1") {
		t.Errorf("the service itself was changed: %v", s.Pool.Sorry)
	}
}
