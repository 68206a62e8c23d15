package vrrp

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// FuzzParseFor is FuzzParse for the other modes: IPv6, unicast, and version 2 with
// and without a password.
func FuzzParseFor(f *testing.F) {
	secret := config2(100)
	secret.Authentication = "secret"
	six := config(100)
	six.Addresses = []netip.Addr{local6}
	modes := []struct {
		cfg                 RouterConfig
		source, destination netip.Addr
	}{
		{six, alpha6, Group6},
		{unicast(100, alpha), alpha, beta},
		{config2(100), alpha, Group},
		{secret, alpha, Group},
	}
	f.Add(uint8(0), literal6)
	f.Add(uint8(1), literal)
	f.Add(uint8(2), literal2)
	f.Add(uint8(3), literal2Auth)
	f.Fuzz(func(t *testing.T, mode uint8, payload []byte) {
		m := modes[int(mode)%len(modes)]
		d := &Datagram{Source: m.source, Destination: m.destination, TTL: 255, Payload: payload}
		var p Packet
		reason := p.ParseFor(&m.cfg, d)
		if reason == DropChecksum { // random input hardly ever has a valid checksum
			d.Payload = slices.Clone(payload)
			var pseudo uint32
			if m.cfg.version() == 3 {
				pseudo = pseudoHeader(m.source, m.destination, len(payload))
			}
			writeChecksum(d.Payload, pseudo)
			reason = p.ParseFor(&m.cfg, d)
			if reason == DropChecksum {
				t.Fatalf("%x is dropped because of its checksum, which is correct", d.Payload)
			}
		}
		if reason != Accepted {
			return
		}
		p.Authentication = m.cfg.Authentication
		written, err := p.Append(nil, m.source, m.destination)
		if err != nil {
			t.Fatalf("%x is accepted, but the parsed packet cannot be encoded: %v", d.Payload, err)
		}
		var again Packet
		encoded := &Datagram{Source: m.source, Destination: m.destination, TTL: 255, Payload: written}
		reason = again.ParseFor(&m.cfg, encoded)
		if reason != Accepted || !sameMeaning(&again, &p) {
			t.Errorf("%x is parsed as %+v, and after encoding as %+v (%v)", d.Payload, p, again, reason)
		}
		if m.cfg.version() == 2 && p.Interval != time.Second {
			t.Errorf("interval %v is accepted, ours is 1s", p.Interval)
		}
		if len(written) != len(d.Payload) {
			t.Errorf("%x is encoded as %x", d.Payload, written)
		}
	})
}
