package desired

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestInvalidPacketsAreExemptUnlessTrackingSeesReplies(t *testing.T) {
	web := configtest.Pair("lvs1").Services[0].Listen[0]
	rules := []notrack.Rule{{From: web.Addr(), To: web.Addr(), FromPort: web.Port(), ToPort: web.Port()}}
	exempt := map[netip.AddrPort]bool{web: true}
	backup := Role{State: vrrp.Backup, Decided: true}
	tests := map[string]struct {
		forward  string
		role     Role
		firewall Firewall
		want     NoTrack
	}{
		"not tested yet": {"dr", backup, Firewall{}, NoTrack{}},
		"harmful":        {"dr", backup, Firewall{Exempt: map[netip.AddrPort]bool{web: false}}, NoTrack{true, nil}},
		"tracked DR":     {"dr", backup, Firewall{exempt, true}, NoTrack{true, rules}},
		"hidden NAT":     {"nat", backup, Firewall{exempt, false}, NoTrack{true, rules}},
		"tracked NAT":    {"nat", backup, Firewall{exempt, true}, NoTrack{true, nil}},
		"new source NAT": {"snat", backup, Firewall{exempt, false}, NoTrack{true, nil}},
		"stopped":        {"dr", Role{Reason: vrrp.ReasonShutdown, Decided: true}, Firewall{}, NoTrack{true, nil}},
	}
	for name, c := range tests {
		cfg := configtest.Pair("lvs1")
		cfg.Services[0].Forward = c.forward
		got := Compute(Inputs{Config: cfg, Roles: map[string]Role{"edge": c.role}, Firewall: c.firewall}).NoTrack
		if got.Decided != c.want.Decided || !slices.Equal(got.Rules, c.want.Rules) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}

	in := Inputs{Config: configtest.Pair("lvs1"), Firewall: Firewall{Exempt: exempt}}
	in.Config.Services = nil
	key := ipvsctl.ServiceKey{Address: web.Addr(), Port: web.Port(), Protocol: ipvsctl.TCP}
	in.Removed = []RemovedDest{{Service: ipvsctl.Service{Key: key}, Dest: ipvsctl.Dest{Forward: ipvsctl.DR}}}
	if got := in.noTrack().Rules; !slices.Equal(got, rules) {
		t.Errorf("a removed service that drains has the rules %v, want %v", got, rules)
	}
}
