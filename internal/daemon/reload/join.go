package reload

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// A reload listens for three intervals of a router, within these limits. The master may have a longer interval.
const (
	minAdvertTimeout = 3 * time.Second
	maxAdvertTimeout = 10 * time.Second
)

// HearAdverts is facts.HearAdverts outside tests.
type HearAdverts func(ctx context.Context, ifname string, family vrrp.Family, sink func(facts.Advert)) error

// withoutJoined omits the addresses that a host has as the master of their virtual router. This node then only joins an
// election.
func withoutJoined(ctx context.Context, hear HearAdverts, all []Taken, next *config.Config) []Taken {
	if len(all) == 0 {
		return nil
	}
	routers := next.Routers()
	byRouter := make([][]Taken, len(routers))
	var listeners sync.WaitGroup
	for i, router := range routers {
		vips := router.VIPs()
		taken := slicesx.Filter(all, func(t Taken) bool { return slices.Contains(vips, t.Address) })
		if len(taken) > 0 {
			listeners.Go(func() { byRouter[i] = unadvertised(ctx, hear, taken, router) })
		}
	}
	listeners.Wait()
	return slices.Concat(byRouter...)
}

// unadvertised returns those taken addresses of a router that its master does not advertise. No advert lists the
// addresses of the key also, so it is enough that they are at the MAC address of a listed one.
func unadvertised(ctx context.Context, hear HearAdverts, taken []Taken, router config.VRRP) []Taken {
	listed := awaitAdvert(ctx, hear, taken, router)
	return slicesx.Filter(taken, func(t Taken) bool {
		isExtra := func(e config.ExtraAddress) bool { return e.Prefix.Addr() == t.Address }
		sameHost := func(other Taken) bool { return other.MAC == t.MAC }
		extraOfMaster := slices.ContainsFunc(router.Also, isExtra) && slices.ContainsFunc(listed, sameHost)
		return !extraOfMaster && !slices.Contains(listed, t)
	})
}

// awaitAdvert waits for an advert of a router that lists some of the taken addresses, and returns these.
func awaitAdvert(ctx context.Context, hear HearAdverts, taken []Taken, router config.VRRP) (listed []Taken) {
	timeout := max(3*router.Interval, minAdvertTimeout)
	ctx, stop := context.WithTimeout(ctx, min(timeout, maxAdvertTimeout))
	defer stop()
	family := vrrp.IPv4
	if router.Six() {
		family = vrrp.IPv6
	}
	_ = hear(ctx, router.Interface, family, func(a facts.Advert) { // without adverts, the addresses stay refused
		ofRouter := a.VRID == router.RouterID && a.Version == router.Version
		found := slicesx.Filter(taken, func(t Taken) bool { return slices.Contains(a.Addresses, t.Address) })
		if ofRouter && len(found) > 0 {
			listed = found
			stop()
		}
	})
	return listed
}
