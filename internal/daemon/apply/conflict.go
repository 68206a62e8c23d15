package apply

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

const (
	// conflictMemory is how long the Applier remembers that another program removed a VIP, route or routing rule.
	conflictMemory = time.Minute
	// maxQuickRepairs is how many times within conflictMemory a removed VIP, route or rule is put back immediately.
	// After that, it's put back only once every conflictPause.
	maxQuickRepairs = 10
	conflictPause   = time.Second
)

// conflicts counts how often another program has removed each of haldir's objects, where T identifies a VIP, a route or
// a routing rule. It has no side effects and isn't safe for concurrent use.
type conflicts[T comparable] struct {
	held    func(T) bool      // reports whether an object was in place at the last call to applied; nil before that
	removed map[T][]time.Time // when each object was recently found missing, oldest first
}

// applied records that the Applier has just added some objects to the host. It returns those that were already in place
// at the previous call, since another program must have removed them in between. The function held reports whether an
// object is in place now, and is kept for the next call.
func (c *conflicts[T]) applied(now time.Time, added []T, held func(T) bool) []T {
	var restored []T
	for _, object := range added {
		if c.held != nil && c.held(object) {
			restored = append(restored, object)
			if c.removed == nil {
				c.removed = make(map[T][]time.Time)
			}
			c.removed[object] = append(c.recent(now, object), now)
		}
	}
	c.held = held
	maps.DeleteFunc(c.removed, func(object T, _ []time.Time) bool {
		return len(c.recent(now, object)) == 0
	})
	return restored
}

// heldAddress returns a function that reports whether an address is one of the desired VIPs and, according to result,
// is on the host.
func heldAddress(desired []netif.Address, result netif.AddressResult) func(netif.Address) bool {
	return func(a netif.Address) bool {
		compare := func(p netif.PresentAddress, a netif.Address) int { return p.Compare(a) }
		_, present := slices.BinarySearchFunc(result.Present, a, compare)
		return present && slices.Contains(desired, a)
	}
}

// heldRouting returns a function that reports whether a route or rule, given as text, is desired and was set
// successfully. The result and err come from Host.SetRouting.
func heldRouting(desired netif.Routing, result netif.RoutingResult, err error) func(string) bool {
	return func(what string) bool {
		if err != nil || !desired.Has(what) {
			return false
		}
		failed := slices.ContainsFunc(result.Failed, func(f *netif.ChangeError) bool { return f.What == what })
		return !failed
	}
}

// recent returns the times within conflictMemory at which an object was found missing, but no more than the last
// maxQuickRepairs+1.
func (c *conflicts[T]) recent(now time.Time, object T) []time.Time {
	const maxKept = maxQuickRepairs + 1
	times := c.removed[object]
	if excess := len(times) - maxKept; excess > 0 {
		times = times[excess:]
	}
	for len(times) > 0 && now.Sub(times[0]) > conflictMemory {
		times = times[1:]
	}
	return times
}

// pause returns how long to wait before putting removed objects back. It's zero unless an object has been removed
// maxQuickRepairs times within conflictMemory.
func (c *conflicts[T]) pause(now time.Time) time.Duration {
	for object := range c.removed {
		times := c.recent(now, object)
		if len(times) < maxQuickRepairs {
			continue
		}
		last := times[len(times)-1]
		if wait := conflictPause - now.Sub(last); wait > 0 {
			return wait
		}
	}
	return 0
}

// counts returns how often each object was restored within conflictMemory.
func (c *conflicts[T]) counts(now time.Time) map[T]int {
	counts := make(map[T]int)
	for object := range c.removed {
		if n := len(c.recent(now, object)); n > 0 {
			counts[object] = n
		}
	}
	return counts
}

// noteConflicts works out which of the VIPs, routes and rules that were just added had been removed by another program.
// It logs them, counts them in out, and adds them to the journal, up to maxQuickRepairs events per object within a
// minute.
func (a *Applier) noteConflicts(w Work, out *Outcome) {
	now := time.Now()
	record := func(kind journal.Kind, subject, detailPrefix string, times int) {
		if times <= maxQuickRepairs {
			a.record(journal.Event{
				Kind:    kind,
				Subject: subject,
				To:      "put back",
				Reason:  "another program had removed it",
				Detail:  fmt.Sprintf("%s%d within a minute", detailPrefix, times),
			})
		}
	}

	hasAddress := heldAddress(w.State.Addresses, out.Addresses)
	restoredAddresses := a.conflicts.applied(now, out.Addresses.Added, hasAddress)
	out.PutBack = a.conflicts.counts(now)
	for _, address := range restoredAddresses {
		a.log.Warn("restored an address that another program had removed", "address", address.String())
		detailPrefix := "from " + address.Interface + ", "
		record(journal.KindAddress, address.Prefix.String(), detailPrefix, out.PutBack[address])
	}

	hasRouting := heldRouting(w.State.Routing, out.Routing, out.RoutingErr)
	restoredRouting := a.routeConflicts.applied(now, out.Routing.Added, hasRouting)
	out.RoutingPutBack = a.routeConflicts.counts(now)
	for _, what := range restoredRouting {
		a.log.Warn("restored a route or rule that another program had removed", "removed", what)
		record(journal.KindRouting, what, "" /* detailPrefix */, out.RoutingPutBack[what])
	}
}
