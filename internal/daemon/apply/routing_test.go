package apply

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// routedHost records whether addresses were announced when the applier added and compared the routes.
type routedHost struct {
	*applytest.Host
	addsAll   bool
	announced []bool
}

func (h *routedHost) AddRouting(context.Context, netif.Routing) ([]string, bool) {
	h.announced = append(h.announced, len(h.Announcing) > 0)
	return []string{"route"}, h.addsAll
}

func (h *routedHost) SetRouting(context.Context, netif.Routing) (netif.RoutingResult, error) {
	h.announced = append(h.announced, len(h.Announcing) > 0)
	return netif.RoutingResult{}, nil
}

func TestTakeoverAnnouncesAfterAddingRoutesAndBeforeReadingThem(t *testing.T) {
	address := netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")}
	w := Work{Generation: 1}
	w.State.Addresses = []netif.Address{address}
	w.State.Announce = map[arp.Target]arp.Schedule{{Interface: "eth0", Address: address.Prefix.Addr()}: {}}
	w.State.Routing.Routes = []netif.VirtualRoute{{Destination: netip.MustParsePrefix("203.0.113.0/24")}}
	for _, addsAll := range []bool{true, false} {
		host := &routedHost{Host: applytest.NewHost(), addsAll: addsAll}
		out := applierOf(t, host).apply(t.Context(), w, false)
		if want := []bool{false, addsAll}; !slices.Equal(host.announced, want) {
			t.Errorf("announced at the adding and at the comparison: %v, want %v", host.announced, want)
		}
		if !slices.Equal(out.Routing.Added, []string{"route"}) {
			t.Errorf("added %q, want the route", out.Routing.Added)
		}
	}
}
