package linger

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

// pairWithGateway returns a pair whose block also has an address on eth1.
func pairWithGateway(t *testing.T, adjust func(*machine)) *pair {
	p := newPair(t, longest, longest)
	for m, mac := range map[*machine]string{p.old: "02:00:00:00:01:01", p.successor: "02:00:00:00:01:02"} {
		m.view.Routers[0].Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix("10.0.0.1/24"), Interface: "eth1"}}
		m.in.MACs["eth1"] = mac
		adjust(m)
		m.advance()
	}
	p.exchange()
	return p
}

func TestAddressInAlsoLingersWhereItsClientsArrive(t *testing.T) {
	const virtual = "vr4.51.eth0"
	onEth0, onEth1 := [6]byte{2, 0, 0, 0, 0, 1}, [6]byte{2, 0, 0, 0, 1, 1}
	tests := map[string]struct {
		vmac, dummy bool
		in, out     string
		to          [6]byte
	}{
		"a second network":           {in: "eth1", out: "eth1", to: onEth1},
		"a second network with vmac": {vmac: true, in: "eth1", out: "eth1", to: onEth1},
		"a dummy":                    {dummy: true, in: "eth0", out: "eth0", to: onEth0},
		"a dummy with vmac":          {vmac: true, dummy: true, in: virtual, out: "eth0", to: onEth0},
	}
	for name, test := range tests {
		p := pairWithGateway(t, func(m *machine) {
			m.view.Routers[0].VMAC = test.vmac
			m.in.Dummies = map[string]bool{"eth1": test.dummy}
		})
		p.handOver()
		if r := p.successor.Host.Relays[1]; r.In != test.in || r.Out != test.out || r.To != test.to {
			t.Errorf("%s: the relay is %+v, want one from %s to %x on %s", name, r, test.in, test.to, test.out)
		}
		if h := p.old.Host.Hidden[1]; h.Interface != "eth1" || h.In != test.out {
			t.Errorf("%s: the old master hides %+v, want the address of eth1, counted on %s", name, h, test.out)
		}
	}
}

func TestMissingInterfaceDoesNotPreventTheOtherRelays(t *testing.T) {
	p := pairWithGateway(t, func(*machine) {})
	delete(p.successor.in.MACs, "eth1")
	p.handOver()
	if relays := p.successor.Host.Relays; len(relays) != 1 || relays[0].Out != "eth0" {
		t.Errorf("the relays are %+v, want only the one on eth0", relays)
	}
}
