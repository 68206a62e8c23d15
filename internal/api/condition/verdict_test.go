package condition

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestWarningNamesItsReason(t *testing.T) {
	tests := map[string]api.Status{
		"a VIP is flapping":                {Routers: []api.RouterStatus{{Flapping: true}}},
		"the last change is not confirmed": {Config: api.ConfigStatus{Until: new(time.Time)}},
	}
	for want, s := range tests {
		if got := whyWarning(s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRealServerWithTwoPortsCountsOnce(t *testing.T) {
	service := func(listen string, servers ...string) api.ServiceStatus {
		s := api.ServiceStatus{Listen: listen}
		for _, server := range servers {
			s.Real = append(s.Real, api.RealStatus{Address: netip.MustParseAddrPort(server), Health: api.HealthUp})
		}
		s.Real[0].Health = api.HealthDown
		return s
	}
	tests := map[string][]api.ServiceStatus{
		"1 of 3 real servers is down": {
			service("192.0.2.100:80", "192.0.2.11:80", "192.0.2.12:80", "192.0.2.13:80"),
			service("192.0.2.100:443", "192.0.2.11:443", "192.0.2.12:443", "192.0.2.13:443"),
		},
		"1 of 2 real servers is down": {service("192.0.2.100:80", "192.0.2.11:8080", "192.0.2.11:8081")},
		"1 of 4 real servers is down": {
			service("192.0.2.100:443", "192.0.2.11:443", "192.0.2.12:443", "192.0.2.13:443", "192.0.2.14:443"),
			service("192.0.2.100:8443", "192.0.2.11:443", "192.0.2.12:443", "192.0.2.13:443", "192.0.2.14:443"),
		},
	}
	for want, services := range tests {
		if got := whyWarning(api.Status{Services: services}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
