package drill

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

// serving returns a node with a service that has a quorum, and one real server for each health.
func serving(quorum uint32, health ...api.Health) api.Status {
	s := healthyStatus()
	web := api.ServiceStatus{Name: "web", Pool: api.PoolStatus{State: "ok", Quorum: quorum}}
	for i, h := range health {
		address := netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:80", 11+i))
		web.Real = append(web.Real, api.RealStatus{Address: address, Health: h, Configured: 1})
		if h == api.HealthUp {
			web.Pool.Up++
		}
	}
	s.Services = []api.ServiceStatus{web}
	return s
}

func TestDrillKeepsNeededRealServers(t *testing.T) {
	tests := []struct {
		name   string
		status api.Status
		given  []string
		want   string // the target, or a part of the error
	}{
		{"any", serving(1, "up", "up"), []string{}, "web 192.0.2.11:80"},
		{"any that is up", serving(1, "down", "up", "up"), nil, "web 192.0.2.12:80"},
		{"a certain one", serving(1, "up", "up"), []string{"web", "192.0.2.12"}, "web 192.0.2.12:80"},
		{"the last one", serving(1, "down", "up"), nil, "no real server can be disabled"},
		{"one of the quorum", serving(2, "up", "up"), nil, "no real server can be disabled"},
		{"one that is down", serving(1, "up", "up", "down"), []string{"web", "192.0.2.13"}, "cannot disable"},
		{"half a name", serving(1, "up", "up"), []string{"web"}, "name the real server"},
	}
	for _, test := range tests {
		got, err := serverFault.aim(test.given, test.status)
		text := strings.Join(got, " ")
		refusedAsWanted := err != nil && strings.Contains(err.Error(), test.want)
		if text != test.want && !refusedAsWanted {
			t.Errorf("%s: %q, %v; want %q", test.name, text, err, test.want)
		}
	}
}

func TestDrillAcceptsOnlyInterfacesOfRouters(t *testing.T) {
	s := healthyStatus()
	s.Routers = []api.RouterStatus{{Interface: "eth0"}, {Interface: "eth0"}}
	got, err := interfaceFault.aim(nil, s)
	if !slices.Equal(got, []string{"eth0"}) {
		t.Errorf("the only one: %q, %v", got, err)
	}
	_, err = interfaceFault.aim([]string{"eth9"}, s)
	if err == nil || !strings.Contains(err.Error(), "eth0") {
		t.Errorf("another one: %v", err)
	}
	s.Routers[1].Interface = "eth1"
	_, err = interfaceFault.aim(nil, s)
	if err == nil || !strings.Contains(err.Error(), "eth0 and eth1") {
		t.Errorf("one of two: %v", err)
	}
}
