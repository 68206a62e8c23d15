package desired

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestAddressThatBecomesAnycastIsNotLost(t *testing.T) {
	next := configtest.Pair("lvs1")
	next.VRRP = nil
	vip := configtest.VIP.Prefix.Addr()
	next.Anycast = []config.Anycast{{Name: "edge", Addresses: []netip.Addr{vip}}}
	roles := edgeRole(Role{State: vrrp.Master})
	lines, _ := Losses(configtest.Pair("lvs1"), next, roles, nil)
	text := strings.Join(lines, "\n")
	const want = "192.0.2.100 becomes an anycast address"
	if !strings.Contains(text, want) || strings.Contains(text, "no longer answers") {
		t.Errorf("got the losses %q", lines)
	}
}

func TestAnycastBlockHasNoLastResortForAMissingServer(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Anycast = []config.Anycast{{Name: "routed"}}
	server := config.Tracker{
		Kind:    config.TrackCheck,
		Subject: "server",
		Check:   &config.Check{Type: "tcp"},
	}
	var neverUp TrackerStates
	if f := neverUp.Factor(c, c.VRRP[0], server); !f.LastResort {
		t.Errorf("for a virtual router: %+v, want a last resort", f)
	}
	if f := neverUp.Factor(c, c.Anycast[0].Block(), server); f.LastResort {
		t.Errorf("for an anycast block: %+v, want no last resort", f)
	}
}

func TestRemovedServiceStaysWhileItsAddressLingers(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	key := configtest.WebKey
	lingering := AnycastAddress{
		Address:  key.Address,
		Until:    now.Add(time.Second),
		Services: []ipvsctl.ServiceKey{key},
	}
	state := Compute(Inputs{Config: &config.Config{}, Anycast: []AnycastAddress{lingering}, Now: now})
	if !state.Untouched[key] {
		t.Errorf("the untouched services are %v, want %v", state.Untouched, key)
	}
}
