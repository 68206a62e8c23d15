package desired

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestAddressThatBecomesAnycastIsNotLost(t *testing.T) {
	next := configtest.Pair("lvs1")
	next.VRRP, next.Anycast = nil, []config.Anycast{{Name: "edge", Addresses: []netip.Addr{configtest.VIP.Prefix.Addr()}}}
	lines, _ := Losses(configtest.Pair("lvs1"), next, map[string]Role{"edge": {State: vrrp.Master}}, nil)
	if text := strings.Join(lines, "\n"); !strings.Contains(text, "192.0.2.100 becomes an anycast address") || strings.Contains(text, "no longer answers") {
		t.Errorf("got the losses %q", lines)
	}
}
