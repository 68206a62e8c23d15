package desired

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestSourceNATHasItsRulesUntilTheNodeStops(t *testing.T) {
	cfg := configtest.DualStack("lvs1")
	inner := netip.MustParseAddr("10.1.0.1")
	s := &cfg.Services[0]
	s.Forward = "snat"
	s.Sources = []netip.Addr{inner}
	s.Real[0].Port = 8080
	s.Pool.Sorry = &config.Real{Address: netip.MustParseAddr("192.0.2.9")}
	web := snat.Ports{From: 80, To: 80}
	four := s.Listen[0].Addr()
	six := s.Listen[1].Addr()
	rules := []snat.Rule{
		{
			Protocol:    6,
			From:        four,
			To:          four,
			Ports:       web,
			Source:      inner,
			ServerPorts: []snat.Ports{{From: 8080, To: 8080}, web},
		},
		{Protocol: 6, From: six, To: six, Ports: web, Source: six, ServerPorts: []snat.Ports{web}},
	}
	tests := []struct {
		role Role
		want []snat.Rule
	}{
		{Role{State: vrrp.Master, Decided: true}, rules},
		{Role{State: vrrp.Backup, Decided: true}, rules},
		{Role{Reason: vrrp.ReasonShutdown, Decided: true}, nil},
	}
	for _, c := range tests {
		roles := map[string]Role{"edge": c.role, configtest.DualName: c.role}
		got := Compute(Inputs{Config: cfg, Roles: roles}).SNAT
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("as %v: the rules are %v, want %v", c.role.State, got, c.want)
		}
	}
	got := Sysctls(cfg)
	if !slices.Contains(got, netif.Sysctl{Path: netif.IPVSConntrack, Value: "1"}) {
		t.Errorf("the kernel parameters %v lack the tracking of connections", got)
	}
}

func TestOtherModesKeepTheAddressOfTheClient(t *testing.T) {
	for _, forward := range []forwarding.Mode{forwarding.DR, forwarding.TUN, forwarding.NAT} {
		c := configtest.Pair("lvs1")
		c.Services[0].Forward = forward
		if got := SNATRules(c); len(got) > 0 {
			t.Errorf("%s has the rules %v, want none", forward, got)
		}
	}
}
