package desired

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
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

// anycastNode is configtest.Pair with an [[anycast]] block in place of the virtual router.
func anycastNode() *config.Config {
	c := configtest.Pair("lvs1")
	c.VRRP = nil
	c.Anycast = []config.Anycast{{
		Name:      "edge",
		Interface: config.AnycastDummy,
		Addresses: []netip.Addr{configtest.WebKey.Address},
		Linger:    time.Minute,
	}}
	return c
}

func TestWithdrawnAddressLeavesTheDummyButIsStillServed(t *testing.T) {
	c := anycastNode()
	in := Inputs{Config: c, Roles: edgeRole(Role{Anycast: true}), Anycast: Offer(c, c.Anycast[0]), Now: noon}
	onDummy := netif.Address{Interface: "haldir0", Prefix: netip.MustParsePrefix("192.0.2.100/32")}
	localRoute := []netif.VirtualRoute{netif.LocalRoute(configtest.WebKey.Address)}
	for name, test := range map[string]struct {
		until time.Time
		want  []netif.Address
	}{
		"offered":   {want: []netif.Address{onDummy}},
		"withdrawn": {until: noon.Add(time.Minute)},
	} {
		in.Anycast[0].Until = test.until
		got := Compute(in)
		if !slices.Equal(got.Addresses, test.want) {
			t.Errorf("%s: addresses %v, want %v", name, got.Addresses, test.want)
		}
		if !slices.Equal(got.Routing.Routes, localRoute) || len(got.Table) != 1 {
			t.Errorf("%s: routes %v and table %v, want the local route and the service", name, got.Routing, got.Table)
		}
		if !reflect.DeepEqual(got.Links, []netif.VirtualLink{{Name: "haldir0", Up: true}}) {
			t.Errorf("%s: links %+v, want the dummy", name, got.Links)
		}
	}
}

func TestRemovedServicesKeepTheirMarksAndWeightsDuringTheLinger(t *testing.T) {
	c := anycastNode()
	vip := configtest.WebKey.Address
	byMark := func(port uint16) config.Service {
		s := c.Services[0]
		s.FWMark = uint32(port)
		s.Marked = []config.Range{{From: vip, To: vip.Next(), FromPort: port, ToPort: port}}
		return s
	}
	c.Services = []config.Service{byMark(80), byMark(443)}
	c.Anycast[0].Addresses = []netip.Addr{vip, vip.Next()}
	in := Inputs{Config: c, Roles: edgeRole(Role{Anycast: true}), Anycast: Offer(c, c.Anycast[0]), Now: noon}
	offered := Compute(in)

	in.Config = &config.Config{}
	in.Removed = []RemovedDest{{Service: offered.Table[0], Router: "edge"}}
	for i := range in.Anycast {
		in.Anycast[i].Until = noon.Add(time.Minute)
	}
	got := Compute(in)
	if len(got.Untouched) != 2 || !reflect.DeepEqual(got.Marks, offered.Marks) {
		t.Errorf("untouched %v with the marks %v, want both services with %v", got.Untouched, got.Marks, offered.Marks)
	}
}

func TestOnlyAnycastOverIPv6NeedsNonlocalBind(t *testing.T) {
	bind := netif.Sysctl{Path: "net/ipv6/ip_nonlocal_bind", Value: "1"}
	for address, want := range map[netip.Addr]bool{configtest.WebKey.Address: false, configtest.VIP6.Addr(): true} {
		c := anycastNode()
		c.Anycast[0].Addresses = []netip.Addr{address}
		if got := Sysctls(c); slices.Contains(got, bind) != want {
			t.Errorf("%s is configured: %v", address, got)
		}
		if got := WithLinger(nil, Offer(c, c.Anycast[0])); slices.Contains(got, bind) != want {
			t.Errorf("%s lingers after its removal: %v", address, got)
		}
	}
}

func TestRemovedAnycastAddressIsOneLossIfItWasOffered(t *testing.T) {
	for offered, want := range map[bool][]string{
		true:  {"address 192.0.2.100 is withdrawn: this node answers for it for 1m0s more"},
		false: nil,
	} {
		got, _ := Losses(anycastNode(), &config.Config{}, edgeRole(Role{Anycast: offered}), nil)
		if !slices.Equal(got, want) {
			t.Errorf("offered: %v: %q, want %q", offered, got, want)
		}
	}
}
