package apply

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

func (h *routedHost) noteAnnounced() {
	announcing := len(h.Announcing) > 0
	h.announced = append(h.announced, announcing)
}

func (h *routedHost) AddRouting(context.Context, netif.Routing) ([]string, bool) {
	h.noteAnnounced()
	return []string{"route"}, h.addsAll
}

func (h *routedHost) SetRouting(context.Context, netif.Routing) (netif.RoutingResult, error) {
	h.noteAnnounced()
	return netif.RoutingResult{}, nil
}

func TestTakeoverAnnouncesAfterAddingRoutesAndBeforeReadingThem(t *testing.T) {
	address := netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")}
	w := Work{Generation: 1}
	w.State.Addresses = []netif.Address{address}
	target := arp.Target{Interface: "eth0", Address: address.Prefix.Addr()}
	w.State.Announce = map[arp.Target]arp.Schedule{target: {}}
	w.State.Routing.Routes = []netif.VirtualRoute{{Destination: netip.MustParsePrefix("203.0.113.0/24")}}
	for _, addsAll := range []bool{true, false} {
		host := &routedHost{Host: applytest.NewHost(), addsAll: addsAll}
		out := applierOf(t, host).apply(t.Context(), w, false /* sweep */)
		if want := []bool{false, addsAll}; !slices.Equal(host.announced, want) {
			t.Errorf("announced at the adding and at the comparison: %v, want %v", host.announced, want)
		}
		if !slices.Equal(out.Routing.Added, []string{"route"}) {
			t.Errorf("added %q, want the route", out.Routing.Added)
		}
	}
}

// slowRouting is a host that takes some time to read its routes.
type slowRouting struct {
	*applytest.Host
	takes    time.Duration
	readings atomic.Int32
}

func (h *slowRouting) SetRouting(context.Context, netif.Routing) (netif.RoutingResult, error) {
	h.readings.Add(1)
	time.Sleep(h.takes)
	return netif.RoutingResult{}, nil
}

func TestSweepsReadALargeRoutingTableLessOften(t *testing.T) {
	w := Work{Generation: 1}
	w.State.Routing.Routes = []netif.VirtualRoute{{Destination: netip.MustParsePrefix("203.0.113.0/24")}}
	readingsByDuration := map[time.Duration]int32{
		time.Millisecond:      7,
		25 * time.Millisecond: 3,
		time.Second:           2,
	}
	for takes, want := range readingsByDuration {
		synctest.Test(t, func(t *testing.T) {
			host := &slowRouting{Host: applytest.NewHost(), takes: takes}
			a := applierOf(t, host)
			go func() { _ = a.Run(t.Context()) }()
			a.Set(w)
			time.Sleep(65 * time.Second)
			if got := host.readings.Load(); got != want {
				t.Errorf("%d readings of %v each, want %d", got, takes, want)
			}

			a.Kick()
			time.Sleep(2 * time.Second)
			if got := host.readings.Load(); got != want+1 {
				t.Errorf("%d readings of %v each after an event, want %d", got, takes, want+1)
			}
		})
	}
}
