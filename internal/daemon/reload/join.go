package reload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// When another host has a new VIP, a reload listens for that host's adverts for three advert intervals, but within
// these limits. There's a minimum because the master may use a longer interval than this node.
const (
	minAdvertTimeout = 3 * time.Second
	maxAdvertTimeout = 10 * time.Second
)

// HearAdverts passes the VRRP adverts that arrive on an interface to sink until ctx is done. It's facts.HearAdverts
// except in tests.
type HearAdverts func(ctx context.Context, ifname string, family vrrp.Family, sink facts.AdvertSink) error

// withoutJoined returns all without the VIPs that the other host holds as master of the same virtual router, which it
// finds out by listening for adverts. Those VIPs aren't a conflict, because this node will only be joining an existing
// election.
func withoutJoined(ctx context.Context, hear HearAdverts, all []Taken, next Candidate) []Taken {
	if len(all) == 0 {
		return nil
	}
	all = slices.Clone(all)
	var listeners sync.WaitGroup
	for _, router := range desired.Routers(next.Config) {
		if router.HMAC != nil {
			router.HMAC.Keys = next.Keys
		}
		var taken []*Taken
		for i := range all {
			if all[i].Block == config.Block(router.Name) && slices.Contains(router.Addresses, all[i].Address) {
				taken = append(taken, &all[i])
			}
		}
		if len(taken) > 0 {
			listeners.Go(func() { awaitMaster(ctx, hear, &router, taken) })
		}
	}
	listeners.Wait()
	return slicesx.Filter(all, func(t Taken) bool {
		sameMaster := func(other Taken) bool { return other.advertised && other.Block == t.Block && other.MAC == t.MAC }
		extraOfMaster := t.extra && slices.ContainsFunc(all, sameMaster)
		return !t.advertised && !extraOfMaster
	})
}

// awaitMaster listens until it hears an advert that router would accept and that lists one of the VIPs in taken, or
// until it times out. It records what it heard in each VIP's advertised and mismatch fields.
func awaitMaster(ctx context.Context, hear HearAdverts, router *vrrp.RouterConfig, taken []*Taken) {
	timeout := max(vrrpstate.MasterDownIntervals*router.Interval, minAdvertTimeout)
	ctx, stop := context.WithTimeout(ctx, min(timeout, maxAdvertTimeout))
	defer stop()
	record := func(a facts.Advert, d vrrp.Datagram) {
		for _, t := range taken {
			if !slices.Contains(a.Addresses, t.Address) {
				continue
			}
			t.mismatch = compareAdvert(router, a, d)
			if t.mismatch == nil {
				t.advertised = true
				stop()
			}
		}
	}
	_ = hear(ctx, router.Interface, router.Family(), record) // if listening fails, the VIPs still count as taken
}

// compareAdvert returns why router would ignore an advert and therefore become a second master, or nil if it would
// accept the advert.
func compareAdvert(router *vrrp.RouterConfig, a facts.Advert, d vrrp.Datagram) error {
	if a.VRID != router.VRID {
		return fmt.Errorf("%s advertises it with router_id %d", a.Source, a.VRID)
	}
	if reason := new(vrrp.Packet).ParseFor(router, &d); reason != vrrp.Accepted {
		return fmt.Errorf("the adverts of %s (version %d, every %v) would be dropped: %v",
			a.Source, a.Version, a.Interval, reason)
	}
	return nil
}
