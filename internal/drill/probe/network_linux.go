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
	// setProblem records whether a problem exists now. When it ends, its period is added to the result.
	setProblem := func(what string, exists bool) {
		since, existed := current[what]
		switch {
		case exists && !existed:
			current[what] = time.Since(begin)
		case !exists && existed:
			delete(current, what)
			times = append(times, blindPeriod{from: since, to: time.Since(begin), why: what, network: true})
		}
	}
	onEvent := func(e netif.Event) {
		switch e.Kind {
		case netif.AddressNew, netif.AddressGone:
			address := e.Address.Prefix.Addr()
			has := e.Kind == netif.AddressNew
			holdsTarget := targets[address] && has
			lostSource := sources[address] && !has
			setProblem(fmt.Sprintf("its machine had %s itself", address), holdsTarget)
			setProblem(fmt.Sprintf("its machine had lost its address %s", address), lostSource)
			if sources[address] && has {
				links[e.Link.Index] = true
			}
		case netif.LinkUp, netif.LinkDown:
			sourceLinkDown := links[e.Link.Index] && e.Kind == netif.LinkDown
			setProblem(fmt.Sprintf("its interface %s was down", e.Link.Name), sourceLinkDown)
		}
	}
	watchErr := netif.Watch(ctx, onEvent)
	<-ctx.Done()
	for what := range current {
		setProblem(what, false)
	}
	if watchErr != nil {
		times = append(times, blindPeriod{
			to:  time.Since(begin),
			why: "it is unknown whether its machine had a network: " + watchErr.Error(),
		})
	}
	return times
}
