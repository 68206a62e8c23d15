package nftrace

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A new master has to find out what its firewall needs before the linger is over.
func TestRelayLeavesTestPacketsAlone(t *testing.T) {
	testenv.HostOnly(t)
	families := []struct{ vip, oldMaster, client string }{
		{"192.0.2.2", "192.0.2.1", "192.0.2.165"},
		{"2001:db8::2", "2001:db8::1", "2001:db8::a5"},
	}
	for _, f := range families {
		vip, oldMaster := netip.MustParseAddr(f.vip), netip.MustParseAddr(f.oldMaster)
		client := netip.AddrPortFrom(netip.MustParseAddr(f.client), 61000)
		proxy, service := netip.AddrPortFrom(vip, 80), netip.AddrPortFrom(vip, 81)
		r := relay.Relay{Address: vip, In: "eth0", Out: "eth0", To: [6]byte{2, 0, 0, 0, 0, 1}}
		r.Services = relay.Ports{{Protocol: rawip.TCP, From: service.Port(), To: service.Port()}}
		r.IPVS = relay.Unknown{Via: oldMaster, Ports: r.Services}
		var packets []Packet
		for _, part := range []Part{First, Later, End, TooBig} {
			for _, to := range []netip.AddrPort{proxy, service} {
				from := netip.AddrPortFrom(client.Addr(), client.Port()+uint16(len(packets))) // no SYN has recorded it
				packets = append(packets, Packet{In: "eth0", Protocol: rawip.TCP, Source: from, Destination: to, Part: part})
			}
		}
		for _, trace := range traceDuringRelay(t, packets, r) {
			if !trace.Arrived() {
				t.Errorf("%+v didn't arrive; its steps are %v", packets[trace.Test], trace.Steps)
			}
			if ip, _ := rawip.Parse(trace.Network); ip.TTL != 255 { // a firewall may insist on a minimum
				t.Errorf("%+v has the TTL %d", packets[trace.Test], ip.TTL)
			}
		}
	}
}

// traceDuringRelay sets a relay on a new host, and then traces the packets.
func traceDuringRelay(t *testing.T, packets []Packet, r relay.Relay) (traces []Trace) {
	var trial error
	ns := newHost(t)
	ns.Do(t, func() { trial = relay.Try() })
	testenv.Needs(t, "relay", trial)
	ns.Do(t, func() {
		_, err := relay.Set(t.Context(), []relay.Relay{r})
		testenv.Must(t, err)
		s, err := Start()
		testenv.Must(t, err)
		for i, p := range packets {
			testenv.Must(t, s.Send(i, p))
		}
		traces, err = s.Stop()
		testenv.Must(t, err)
	})
	return traces
}
