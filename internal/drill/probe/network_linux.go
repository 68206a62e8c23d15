package probe

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// watchNetwork watches the conditions for valid measurements: the interfaces of the probe are up and keep their
// addresses, and none of the probed addresses is on this machine. When ctx ends, it returns the periods in which these
// conditions were not met.
func watchNetwork(ctx context.Context, begin time.Time, streams []*stream) (times []blindPeriod) {
	sources := make(map[netip.Addr]bool) // the addresses that this machine must keep
	targets := make(map[netip.Addr]bool) // true for the addresses that it must not have
	for _, s := range streams {
		if source := s.sources[0]; !source.IsLoopback() {
			sources[source] = true
			targets[s.target.Address.Addr()] = !s.standby
		}
	}
	links := make(map[int]bool)               // the interfaces of the source addresses
	current := make(map[string]time.Duration) // when each problem began, by its description
	// problem records whether a problem exists now. When it ends, its period is added to the result.
	problem := func(what string, exists bool) {
		since, existed := current[what]
		switch {
		case exists && !existed:
			current[what] = time.Since(begin)
		case !exists && existed:
			delete(current, what)
			times = append(times, blindPeriod{from: since, to: time.Since(begin), why: what, network: true})
		}
	}
	err := netif.Watch(ctx, func(e netif.Event) {
		switch e.Kind {
		case netif.AddressNew, netif.AddressGone:
			address := e.Address.Prefix.Addr()
			has := e.Kind == netif.AddressNew
			problem(fmt.Sprintf("its machine had %s itself", address), targets[address] && has)
			problem(fmt.Sprintf("its machine had lost its address %s", address), sources[address] && !has)
			if sources[address] && has {
				links[e.Link.Index] = true
			}
		case netif.LinkUp, netif.LinkDown:
			down := e.Kind == netif.LinkDown
			problem(fmt.Sprintf("its interface %s was down", e.Link.Name), links[e.Link.Index] && down)
		}
	})
	<-ctx.Done()
	for what := range current {
		problem(what, false)
	}
	if err != nil {
		times = append(times, blindPeriod{
			to:  time.Since(begin),
			why: "it is unknown whether its machine had a network: " + err.Error(),
		})
	}
	return times
}
