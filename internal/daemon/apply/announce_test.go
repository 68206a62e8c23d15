package apply

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

func TestOnlyPresentAddressesAreAnnounced(t *testing.T) {
	on := func(ifname, address string) arp.Target {
		return arp.Target{Interface: ifname, Address: netip.MustParseAddr(address)}
	}
	a := on("eth0", "192.0.2.100")
	b := on("eth0", "192.0.2.101")
	c := on("vr4.51.eth0", "192.0.2.102")
	d := desired.State{
		Announce: map[arp.Target]arp.Schedule{a: {}, b: {}, c: {}},
		Epochs:   map[arp.Target]time.Time{a: noon, b: noon, c: noon},
	}
	var addressFailed, linkFailed Outcome
	refused := netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")}
	addressFailed.Addresses.Failed = []*netif.ChangeError{{Address: refused}}
	linkFailed.Links.Failed = []*netif.ChangeError{{Address: netif.Address{Interface: "vr4.51.eth0"}}}
	tests := map[string]struct {
		out  Outcome
		want []arp.Target
	}{
		"all is there":            {Outcome{}, []arp.Target{a, b, c}},
		"an address failed":       {addressFailed, []arp.Target{b, c}},
		"a link failed":           {linkFailed, []arp.Target{a, b}},
		"addresses are not known": {Outcome{AddressErr: errors.New("x")}, nil},
		"links are not known":     {Outcome{LinkErr: errors.New("x")}, nil},
	}
	for name, test := range tests {
		host := applytest.NewHost()
		announcements := announcements{host: host}
		announcements.set(d, &test.out)
		byAddress := func(x, y arp.Target) int { return x.Address.Compare(y.Address) }
		got := slices.SortedFunc(maps.Keys(host.Announcing), byAddress)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: announced %v, want %v", name, got, test.want)
		}
		got = slices.SortedFunc(maps.Keys(announcements.epochs), byAddress)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: remembered %v, want %v", name, got, test.want)
		}
	}
	if len(d.Announce) != 3 || len(d.Epochs) != 3 {
		t.Errorf("the desired state was changed: %v, %v", d.Announce, d.Epochs)
	}
}
