package preflight

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

func TestOnlyAStrangerWithTheAddressDrawsAWarning(t *testing.T) {
	vip := netip.MustParsePrefix("192.0.2.100/24")
	own := netip.MustParsePrefix("192.0.2.2/24")
	peer := netip.MustParseAddr("192.0.2.3")
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 9}
	const warning = "02:00:00:00:00:09 answers for 192.0.2.100,"
	tests := map[string]struct {
		alsoAnswers, advertised netip.Addr
		held                    netip.Prefix
		interval                time.Duration
		err                     error
		want                    string
	}{
		"a stranger":               {want: warning},
		"an unrelated master":      {advertised: vip.Addr().Next(), want: warning},
		"the master":               {advertised: vip.Addr()},
		"a peer":                   {alsoAnswers: peer},
		"a cloud":                  {alsoAnswers: own.Addr()},
		"this node is master":      {held: vip},
		"rare adverts":             {interval: listenFor},
		"an interface without ARP": {advertised: vip.Addr(), err: arp.ErrNoARP},
		"an error":                 {advertised: vip.Addr(), err: net.ErrClosed, want: "cannot tell"},
	}
	for name, tt := range tests {
		cfg := &config.Config{Files: []string{"haldir.toml"}, VRRP: []config.VRRP{{
			Interface: "eth0",
			Priority:  100,
			Interval:  tt.interval,
			Addresses: []netip.Prefix{vip},
			Peers:     []netip.Addr{peer},
		}}}
		surveys := planSurveys(cfg, &facts.Host{Addresses: []facts.Address{
			{Interface: "eth0", Prefix: own},
			{Interface: "eth0", Prefix: tt.held},
		}})
		for _, s := range surveys {
			s.owners = map[netip.Addr]net.HardwareAddr{vip.Addr(): mac, tt.alsoAnswers: mac}
			s.err = tt.err
		}
		got := usedAddresses(cfg, surveys, []facts.Advert{{Interface: "eth0", Addresses: []netip.Addr{tt.advertised}}})
		unwanted := tt.want == "" && len(got) > 0
		if unwanted || !strings.Contains(fmt.Sprint(got), tt.want) {
			t.Errorf("%s: got %v, want %q", name, got, tt.want)
		}
	}
}
