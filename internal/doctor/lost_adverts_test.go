package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestLostAdvertsHaveAProbableCause(t *testing.T) {
	address := netip.MustParseAddr
	tests := map[string]func(*LostAdverts){
		`probably drops multicast: add peers = ["192.0.2.2", "ADDRESS OF b"] to`: func(*LostAdverts) {},
		`"ADDRESS OF b", "fe80::2", "LINK-LOCAL IPV6 ADDRESS OF b"]`: func(l *LostAdverts) {
			l.Block.Addresses = append(l.Block.Addresses, netip.MustParsePrefix("2001:db8::100/64"))
		},
		"allow IP protocol 112":        func(l *LostAdverts) { l.MessagesArrive = true },
		"check the addresses in peers": func(l *LostAdverts) { l.Block.Peers = l.Known["a"] },
		"remove vmac":                  func(l *LostAdverts) { l.Block.VMAC = true },
	}
	for want, change := range tests {
		l := LostAdverts{
			Block: config.VRRP{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.100/24")}},
			Nodes: []string{"a", "b"},
			Known: map[string][]netip.Addr{"a": {address("2001:db8::2"), address("fe80::2%eth0"), address("192.0.2.2")}},
		}
		change(&l)
		if got := l.Remedy(); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
