package desired

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// TestAMarkIsAServiceOfEachFamily: the rules that mark packets of a family, and its service in the
// kernel, depend on the router of that family.
func TestAMarkIsAServiceOfEachFamily(t *testing.T) {
	cfg := configtest.Pair("lvs1")
	addr := netip.MustParseAddr
	cfg.VRRP[0].Addresses = append(cfg.VRRP[0].Addresses, netip.MustParsePrefix("2001:db8::100/64"))
	s := &cfg.Services[0]
	s.Checks = nil
	s.FWMark = 7
	s.Marked = []config.Range{
		{From: addr("192.0.2.100"), To: addr("192.0.2.100"), FromPort: 80, ToPort: 89},
		{From: addr("2001:db8::100"), To: addr("2001:db8::10f"), FromPort: 80, ToPort: 89},
	}
	s.Listen = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:0"), netip.MustParseAddrPort("[2001:db8::100]:0")}
	s.Real = []config.Real{{Address: addr("192.0.2.11"), Weight: 1}, {Address: addr("2001:db8::11"), Weight: 1}}
	type result struct {
		Keys  []ipvsctl.ServiceKey
		Dests []netip.Addr
		Marks []fwmark.Rule
	}
	key := func(f ipvsctl.Family) ipvsctl.ServiceKey {
		return ipvsctl.ServiceKey{FWMark: 7, Family: f}
	}
	rule := func(i int) fwmark.Rule {
		r := s.Marked[i]
		spans := []fwmark.Span{{From: r.From, To: r.To}}
		return fwmark.Rule{Mark: 7, Protocol: 6, FromPort: 80, ToPort: 89, Addresses: spans}
	}
	tests := map[string]struct {
		roles map[string]Role
		want  result
	}{
		"both": {
			roles: map[string]Role{"edge": asMaster, "edge/ipv6": asMaster},
			want: result{
				Keys:  []ipvsctl.ServiceKey{key(ipvsctl.IPv4), key(ipvsctl.IPv6)},
				Dests: []netip.Addr{s.Real[0].Address, s.Real[1].Address},
				Marks: []fwmark.Rule{rule(0), rule(1)},
			},
		},
		"IPv6 alone": {
			roles: map[string]Role{"edge": asBackup, "edge/ipv6": asMaster},
			want: result{
				Keys:  []ipvsctl.ServiceKey{key(ipvsctl.IPv6)},
				Dests: []netip.Addr{s.Real[1].Address},
				Marks: []fwmark.Rule{rule(1)},
			},
		},
	}
	for name, c := range tests {
		desired := Compute(Inputs{Config: cfg, Roles: c.roles})
		got := result{Marks: desired.Marks}
		for _, service := range desired.Table {
			got.Keys = append(got.Keys, service.Key)
			for _, d := range service.Dests {
				got.Dests = append(got.Dests, d.Key.Address)
			}
		}
		if diff := cmp.Diff(c.want, got, cmpopts.EquateComparable(netip.Addr{}, ipvsctl.ServiceKey{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	name := ListenerName(*s, s.Listen[1])
	if want := "fwmark 7: [2001:db8::100-2001:db8::10f]:80-89"; name != want {
		t.Errorf("the listener is called %q, want %q", name, want)
	}
}
