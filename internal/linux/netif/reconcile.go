package netif

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// reconcileRounds limits the attempts while other programs change addresses too.
	reconcileRounds = 3
	// maxReadingAge is the maximum age of an earlier reading of the addresses that a Change can reuse. A new reading
	// would take a third of the takeover time, while clients wait.
	maxReadingAge = 20 * time.Millisecond
	// addBatch is how many addresses one call of Add adds.
	addBatch = 100
)

// Reconcile adds the desired addresses and removes those of our addresses that are not desired. It uses but does not
// change addresses of other programs. It adds before it removes. It can be repeated at any time.
//
// A failure of one address does not affect the others and is listed in Failed. An error means that the addresses could
// not be changed or read at all. The result is then incomplete.
func (a *Addresses) Reconcile(ctx context.Context, desired []Address) (AddressResult, error) {
	c, err := a.Begin(ctx, desired)
	if err != nil {
		return c.result(), err
	}
	c.addFirst = true
	if err := c.repair(ctx); err != nil {
		return c.result(), err
	}
	return c.Finish(ctx)
}

// Change is a Reconcile in steps, so that the caller can do other work between them. Call Remove, then Add until it
// returns no addresses, then Finish.
type Change struct {
	addresses *Addresses
	desired   []Address
	addFirst  bool // add addresses before removing others

	table   addressTable // the latest reading
	readAt  time.Time    // when table was read
	reused  bool         // table is from an earlier Change
	plan    addressPlan
	missing []Address // the part of plan.add that Add has not tried yet

	added, removed []Address // by this Change so far; result verifies them
	failed         map[Address]*ChangeError
	reordered      []Address
	orderErr       error
	// routed has an entry for each network from which this Change has removed an IPv6 address with our metric.
	routed map[linkNetwork]heldAddress
}

// Begin plans the change.
func (a *Addresses) Begin(ctx context.Context, desired []Address) (*Change, error) {
	c := &Change{
		addresses: a,
		desired:   desired,
		failed:    map[Address]*ChangeError{},
		routed:    map[linkNetwork]heldAddress{},
		table:     a.last,
		readAt:    a.lastAt,
		reused:    time.Since(a.lastAt) < maxReadingAge,
	}
	if !c.reused {
		if err := c.read(ctx); err != nil {
			return c, err
		}
	}
	c.table.attributes = a.Attributes
	c.plan = planAddresses(desired, c.table)
	c.missing = c.plan.add
	return c, nil
}

func (c *Change) read(ctx context.Context) (err error) {
	c.table, err = c.addresses.read(ctx)
	c.table.attributes = c.addresses.Attributes
	c.readAt = time.Now()
	c.addresses.own.learn(c.table.held)
	return err
}

// Add adds some missing addresses and returns them. It returns none when it is done. It does
// not verify them, because that would double the time that clients wait for a takeover.
func (c *Change) Add(ctx context.Context) ([]Address, error) {
	before := len(c.added)
	for {
		size := min(addBatch, len(c.missing))
		batch := c.missing[:size]
		c.missing = c.missing[size:]
		err := c.add(ctx, batch)
		added := c.added[before:]
		if err != nil {
			return added, err
		}
		tryNextBatch := len(added) == 0 && len(c.missing) > 0
		if !tryNextBatch {
			return added, nil
		}
	}
}

// Finish verifies the addresses and repairs them. It returns the same result as Reconcile.
func (c *Change) Finish(ctx context.Context) (AddressResult, error) {
	round := 1
	if c.reused {
		round = 0       // an attempt that relied on an old reading does not count
		clear(c.failed) // the old reading might have caused the failures
	}
	done := !c.reused && c.plan.empty() // a fresh reading showed nothing to change
	for !done {
		if err := c.read(ctx); err != nil {
			return c.result(), err
		}
		c.checkTags()
		c.plan = planAddresses(c.desired, c.table)
		c.plan.dropFailed(c.failed)
		switch {
		case c.plan.empty():
			done = true
		case round == reconcileRounds:
			c.giveUp()
			done = true
		default:
			if err := c.repair(ctx); err != nil {
				return c.result(), err
			}
		}
		round++
	}
	c.removeNetworkRoutes()
	if err := c.restoreOrder(ctx); err != nil {
		return c.result(), err
	}
	c.addresses.last = c.table
	c.addresses.lastAt = c.readAt
	return c.result(), nil
}

func (c *Change) fail(op Op, addr Address, err error) {
	c.failed[addr] = NewAddressError(addr, op, err)
}

// repair carries out the whole plan. It fails only if ctx ends.
func (c *Change) repair(ctx context.Context) error {
	if c.addFirst {
		addErr := c.add(ctx, c.plan.add)
		removeErr := c.Remove(ctx)
		return cmp.Or(addErr, removeErr)
	}
	removeErr := c.Remove(ctx)
	addErr := c.add(ctx, c.plan.add)
	return cmp.Or(removeErr, addErr)
}

// add adds some addresses of the plan. It fails only if ctx ends.
func (c *Change) add(ctx context.Context, addrs []Address) error {
	for _, e := range c.plan.failed {
		c.failed[e.Address] = e
	}
	before := len(c.added)
	defer func() { c.awaitIPv6(ctx, c.added[before:]) }()

	tag := c.table.tag()
	for _, addr := range addrs {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("adding address %s: %w", addr, err)
		}
		link := c.table.links[addr.Interface]
		err := c.addresses.kernel.add(link, addr.Prefix, c.table.attributes[addr], tag)
		switch {
		case err == nil:
			c.added = append(c.added, addr)
		case errors.Is(err, fs.ErrExist) && addr.Prefix.Addr().Is4():
			// Another program was faster. The next reading shows it.
		default:
			c.fail(Adding, addr, err)
		}
	}
	return nil
}

// awaitIPv6 waits until the kernel accepts packets for those of the added addresses that are IPv6.
func (c *Change) awaitIPv6(ctx context.Context, added []Address) {
	for _, addr := range added {
		if addr.Prefix.Addr().Is6() {
			c.addresses.kernel.await(ctx, c.table.links[addr.Interface], addr.Prefix.Addr())
		}
	}
}

// Remove removes our addresses that are not desired.
func (c *Change) Remove(ctx context.Context) error {
	for _, held := range c.plan.remove {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("removing address %s: %w", held.Address, err)
		}
		kept := c.plan.secondariesToKeep(held, c.table)
		if err := c.removeOne(held, kept); err != nil {
			c.fail(Removing, held.Address, err)
			continue
		}
		c.removed = append(c.removed, held.Address)
		if held.byMetric && held.Prefix.Addr().Is6() {
			c.routed[networkOf(held)] = held
		}
	}
	return nil
}

// linkNetwork is a network on the interface with this index.
type linkNetwork struct {
	index  int
	prefix netip.Prefix
}

func networkOf(held heldAddress) linkNetwork { return linkNetwork{held.index, held.Prefix.Masked()} }

// removeNetworkRoutes removes the IPv6 routes with our metric that no address needs any more. The kernel keeps such a
// route as long as the interface has any address in that network, although the host's own has a separate route.
func (c *Change) removeNetworkRoutes() {
	for _, held := range c.table.held {
		if held.byMetric {
			delete(c.routed, networkOf(held))
		}
	}
	for _, held := range c.routed {
		if err := c.addresses.kernel.removeNetworkRoute(held); err != nil {
			c.fail(Removing, held.Address, fmt.Errorf("the route to its network: %w", err))
		}
	}
}

// removeOne removes an address. The kernel would remove its secondary addresses too, so removeOne preserves the ones
// that the argument kept lists.
func (c *Change) removeOne(held heldAddress, kept []heldAddress) (err error) {
	if len(kept) > 0 {
		undo, promoteErr := c.addresses.kernel.promote(held.Interface)
		firstForeign := slices.IndexFunc(kept, func(k heldAddress) bool { return !k.Ours })
		switch {
		case promoteErr == nil:
			defer func() { err = errors.Join(err, undo()) }()
		case firstForeign >= 0:
			return fmt.Errorf("the kernel would remove %s with it: %w", kept[firstForeign].Prefix, promoteErr)
		default:
			// All these secondary addresses are ours, so the next round adds them again.
		}
	}
	return ignoreGone(c.addresses.kernel.remove(held), syscall.EADDRNOTAVAIL)
}

// checkTags removes new addresses whose tag the kernel did not store, because haldir could not
// recognize them later.
func (c *Change) checkTags() {
	added := make(map[Address]bool, len(c.added))
	for _, addr := range c.added {
		if c.failed[addr] == nil {
			added[addr] = true
		}
	}
	for _, held := range c.table.held {
		isNew := added[held.Address] && !held.peer.IsValid() // haldir adds no address with a peer
		tagged := held.Proto != 0
		if !isNew || tagged {
			continue
		}
		var err error = &UnsupportedError{
			Feature: "owners of addresses (IFA_PROTO or IFA_RT_PRIORITY)",
			Remedy:  "run Linux 4.18 or newer",
		}
		if removeErr := c.addresses.kernel.remove(held); removeErr != nil {
			err = fmt.Errorf("%w; removing it again failed too: %w", err, removeErr)
		}
		c.fail(Adding, held.Address, err)
	}
}

// giveUp records all changes that are still planned as failures.
func (c *Change) giveUp() {
	for _, addr := range c.plan.add {
		err := fmt.Errorf("added %d times, but another program removes it%s",
			reconcileRounds, phrase.Remedy("stop that program"))
		c.fail(Adding, addr, err)
	}
	for _, held := range c.plan.remove {
		err := fmt.Errorf("removed %d times, but another program adds it%s",
			reconcileRounds, phrase.Remedy("stop that program"))
		c.fail(Removing, held.Address, err)
	}
}

// result lists the failures, and those changes that the latest reading confirms.
func (c *Change) result() AddressResult {
	result := AddressResult{Present: c.table.present(), Reordered: c.reordered, OrderErr: c.orderErr}
	exists := make(map[Address]bool)
	changed := len(c.added) > 0 || len(c.removed) > 0
	if changed {
		for _, p := range result.Present {
			exists[p.Address] = true
		}
	}
	verified := func(a Address) bool { return exists[a] && c.failed[a] == nil }
	gone := func(a Address) bool { return !exists[a] }
	byAddress := func(a, b *ChangeError) int { return a.Address.Compare(b.Address) }
	result.Added = slicesx.Filter(sortedSet(c.added), verified)
	result.Removed = slicesx.Filter(sortedSet(c.removed), gone)
	result.Failed = slices.SortedFunc(maps.Values(c.failed), byAddress)
	return result
}
