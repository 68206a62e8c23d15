package load

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

const placed = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = [%s]
also = ["192.0.2.101/24 dev eth1"]
[[service]]
name = "web"
listen = ["10.1.0.100:80"]
real = [{ address = "10.1.0.11" }]
`

func TestAdvertisedAddressesHaveAttributes(t *testing.T) {
	const four = `"10.1.0.100/16 broadcast 10.1.0.255 dev eth10 scope link label eth10:0"`
	const six = `"2001:db8:1::100/64 dev eth10"`
	read := func(addresses string) *config.Config {
		t.Helper()
		return loadText(t, fmt.Sprintf(placed, addresses), testHost())
	}
	c := read(`"192.0.2.100/24", ` + four + ", " + six)
	edge := config.ExtraAddress{
		Prefix:    netip.MustParsePrefix("10.1.0.100/16"),
		Interface: "eth10",
		Label:     "eth10:0",
		Scope:     "link",
		Broadcast: netip.MustParseAddr("10.1.0.255"),
	}
	routers := c.Routers()
	edge6 := config.ExtraAddress{Prefix: netip.MustParsePrefix("2001:db8:1::100/64"), Interface: "eth10"}
	for i, want := range []config.ExtraAddress{edge, edge6} {
		r := routers[i]
		hasAttributes := slices.Equal(r.Attributes, []config.ExtraAddress{want})
		advertised := slices.Contains(r.Addresses, want.Prefix)
		if !hasAttributes || !advertised {
			t.Errorf("%s has %v with %+v, want %+v among them", r.Name, r.Addresses, r.Attributes, want)
		}
	}
	if got := routers[0].Interfaces(); !slices.Equal(got, []string{"eth0", "eth10", "eth1"}) {
		t.Errorf("its interfaces are %v", got)
	}
	one := routers[0].InterfaceOf(netip.MustParseAddr("192.0.2.100"))
	other := routers[0].InterfaceOf(edge.Prefix.Addr())
	if one != "eth0" || other != "eth10" {
		t.Errorf("the addresses are on %s and %s, want eth0 and eth10", one, other)
	}
	if got := c.Services[0].VRRP; got != "edge" {
		t.Errorf("the service's address is held by %q", got)
	}
	withAttributes := read(four).Digest()
	withoutAttributes := read(`"10.1.0.100/16"`).Digest()
	if withAttributes == withoutAttributes {
		t.Error("the attributes do not change the digest")
	}
	const reordered = `"10.1.0.100/16 dev eth10 label eth10:0 scope link broadcast 10.1.0.255"`
	if read(reordered).Digest() != withAttributes {
		t.Error("the order of the attributes matters")
	}
}
