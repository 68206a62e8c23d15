package drill

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestDrillWithoutAServiceProposesARequestThatItAccepts(t *testing.T) {
	for _, address := range []string{"198.51.100.7/24", "2001:db8::7/64"} {
		virtual := netip.MustParsePrefix(address)
		addresses := []netip.Prefix{netip.MustParsePrefix("fe80::1/64"), virtual}
		cfg := &config.Config{VRRP: []config.VRRP{{Addresses: addresses}}}
		_, _, err := probeOptions(cfg, Request{Rate: 100})
		if err == nil {
			t.Fatal("a drill without requests may start")
		}
		_, url, _ := strings.Cut(err.Error(), "--ask ")
		o, _, err := probeOptions(cfg, Request{Rate: 100, Ask: []string{url}})
		if err != nil || o.Targets[0].Address.Addr() != virtual.Addr() {
			t.Errorf("--ask %s has the targets %+v (%v), want %s", url, o.Targets, err, address)
		}
	}
}
