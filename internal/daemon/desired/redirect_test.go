package desired

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestRedirectKeepsThePortOfTheListener(t *testing.T) {
	listen := netip.MustParseAddrPort("192.0.2.100:80")
	real := config.Real{Address: netip.MustParseAddr("192.0.2.11"), Weight: 1}
	redirecting := real
	redirecting.Port = 8080
	redirecting.Redirects = true
	key := ipvsctl.DestKey{Address: real.Address, Port: 80}
	tests := []struct {
		name    string
		service config.Service
		want    ipvsctl.Dest
	}{
		{
			name:    "a port of its own",
			service: config.Service{Forward: "dr", Redirect: true, Real: []config.Real{redirecting}},
			want:    ipvsctl.Dest{Key: key, Forward: ipvsctl.DR, Weight: 1},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := tt.service
			s.Name = "web"
			s.VRRP = "edge"
			s.Protocol = "tcp"
			s.Scheduler = "rr"
			s.Listen = []netip.AddrPort{listen}
			c := &config.Config{VRRP: []config.VRRP{{Name: "edge", Priority: 100}}, Services: []config.Service{s}}
			got := Compute(Inputs{Config: c, Roles: edgeRole(asMaster)})
			if onlyDest(t, got.Table) != tt.want {
				t.Errorf("table %+v, want the destination %+v", got.Table, tt.want)
			}
			if err := got.Table.Validate(); err != nil {
				t.Error(err)
			}
		})
	}
}
