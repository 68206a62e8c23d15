package vrrp_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestWhichDroppedAdvertsAMasterUses(t *testing.T) {
	unknown := netip.MustParseAddr("192.0.2.77")
	located := []netip.Addr{alpha}
	standingBy := vrrp.Partners{Count: 1, Addresses: located, Priority: 150, Admitted: true, StandingBy: true}
	silent := vrrp.Partners{Count: 1, Addresses: located, Priority: 150, Admitted: true}
	otherFamily := vrrp.Partners{Count: 1, Priority: 150, Admitted: true, StandingBy: true}
	tests := map[string]struct {
		partners vrrp.Partners
		// Before this node becomes master, alpha's adverts pass the firewall, or are dropped, or both in that order.
		passed, dropped bool
		from            netip.Addr
		priority        uint8
		used            bool
	}{
		"another host":                      {partners: standingBy, from: unknown, priority: 150},
		"the partner":                       {partners: standingBy, from: alpha, priority: 200, used: true},
		"another host, without the partner": {partners: silent, from: unknown, priority: 200},
		"the renumbered partner":            {partners: silent, from: unknown, priority: 150, used: true},
		"another host, in a second family":  {partners: otherFamily, from: unknown, priority: 200},
		"the partner, in a second family":   {partners: otherFamily, from: unknown, priority: 150, used: true},
		"another host, once adverts have shown the partner's address": {
			partners: otherFamily, passed: true, from: unknown, priority: 150,
		},
		"anyone, if nothing has passed": {partners: vrrp.Partners{Count: 1}, from: unknown, priority: 200, used: true},
		"another host, with a partner that only sends adverts": {
			partners: vrrp.Partners{Count: 1}, passed: true, from: unknown, priority: 200,
		},
		"that partner, renumbered": {
			partners: vrrp.Partners{Count: 1}, passed: true, from: unknown, priority: 150, used: true,
		},
		"a third node that was never heard": {
			partners: vrrp.Partners{Count: 2}, passed: true, from: unknown, priority: 200, used: true,
		},
		"anyone, once the firewall has dropped the partner's adverts": {
			partners: standingBy, passed: true, dropped: true, from: unknown, priority: 200, used: true,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				b, host := w.startWalledNode()
				b.SetPartners(map[string]vrrp.Partners{"edge": test.partners})
				b.setRouters(config(100))
				advertise := func(from netip.Addr, priority uint8) {
					p := vrrp.Packet{VRID: 51, Priority: priority, Interval: time.Second, Addresses: []netip.Addr{vip}}
					advert, err := p.Append(nil, from, vrrp.Group)
					if err != nil {
						w.Fatal(err)
					}
					w.lan.Inject(vrrp.Datagram{Source: from, Destination: vrrp.Group, TTL: 255, Payload: advert})
				}
				partnerAdvertises := func() {
					for range 5 {
						advertise(alpha, 150)
						time.Sleep(time.Second)
					}
				}
				if test.passed {
					partnerAdvertises()
				}
				host.drops.Store(true)
				if test.dropped {
					partnerAdvertises()
				}
				time.Sleep(10 * time.Second)
				w.wantRoles(vrrp.Master, b)

				advertise(test.from, test.priority)
				time.Sleep(100 * time.Millisecond)

				if test.used {
					w.wantRoles(vrrp.Backup, b)
				} else {
					w.wantRoles(vrrp.Master, b)
				}
			})
		})
	}
}
