package desired

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func tcpPorts(from, to uint16) relay.PortRange {
	return relay.PortRange{Protocol: 6, From: from, To: to}
}

func TestOnlyThePortsOfItsAddressCountForALinger(t *testing.T) {
	vip := configtest.WebKey.Address
	listensAt := func(address netip.Addr, port uint16) config.Service {
		return config.Service{Protocol: "tcp", Listen: []netip.AddrPort{netip.AddrPortFrom(address, port)}}
	}
	byMark := func(from, to netip.Addr) config.Service {
		s := listensAt(from, 0)
		s.FWMark = 7
		s.Marked = []config.Range{{From: from, To: to, FromPort: 80, ToPort: 89}}
		return s
	}
	for name, test := range map[string]struct {
		service config.Service
		want    relay.Ports
	}{
		"one port":                   {listensAt(vip, 80), relay.Ports{tcpPorts(80, 80)}},
		"all ports":                  {listensAt(vip, 0), relay.Ports{tcpPorts(1, 65535)}},
		"a port of another address":  {listensAt(vip.Next(), 80), nil},
		"a marked range":             {byMark(vip, vip.Next()), relay.Ports{tcpPorts(80, 89)}},
		"a mark of a lower address":  {byMark(vip.Prev(), vip.Prev()), nil},
		"a mark of a higher address": {byMark(vip.Next(), vip.Next()), nil},
	} {
		if got := ServicePorts([]config.Service{test.service}, vip); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestServersReplyFromTheirOwnPortOrThatOfTheListener(t *testing.T) {
	s := &configtest.Pair("lvs1").Services[0]
	s.Forward = forwarding.NAT
	s.Real[0].Port = 8080
	want := []relay.Server{
		{Address: s.Real[0].Address, Ports: tcpPorts(8080, 8080)},
		{Address: s.Real[1].Address, Ports: tcpPorts(80, 80)},
	}
	if got := ReplySources(s, s.Listen[0]); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEachPartOfALingerIsAChange(t *testing.T) {
	vip := configtest.WebKey.Address
	for name, test := range map[string]struct {
		state    Lingering
		hasRules bool
	}{
		"a relayed address":   {Lingering{Relays: []relay.Relay{{Address: vip}}}, true},
		"a hidden address":    {Lingering{Hidden: []relay.Hidden{{Address: vip}}}, true},
		"a lost address":      {Lingering{Gone: []netip.Addr{vip}}, false},
		"one that may return": {Lingering{Lost: []netip.Addr{vip}}, false},
		"a kept service":      {Lingering{Services: map[ipvsctl.ServiceKey]KeptService{configtest.WebKey: {}}}, false},
	} {
		if test.state.Equal(Lingering{}) {
			t.Errorf("%s is no change", name)
		}
		if got := test.state.HasRules(); got != test.hasRules {
			t.Errorf("%s needs rules: %v, want %v", name, got, test.hasRules)
		}
	}
}
