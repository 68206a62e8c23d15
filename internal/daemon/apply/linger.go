package apply

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// resetBatch is how many sockets the Applier resets at a time before it checks for newer work, such as a takeover.
const resetBatch = 500

// lingerState is what the Applier remembers about the linger rules it has set and the connections it has reset.
type lingerState struct {
	relays []relay.Relay  // the relays that were last set in the kernel
	hidden []relay.Hidden // the VIPs that were last hidden from ARP
	// relayChange is the Host.SetRelays call whose result hasn't been recorded yet, or nil. It's still set after
	// Applier.apply returns only if a takeover has stopped waiting for the call.
	relayChange *relayChange
	// clean is true if the kernel is known to have no linger rules. It starts out false, because a previous process may
	// have left some.
	clean bool
	// cleared holds the VIPs whose connections have been dealt with, so that they aren't searched for again. The value
	// is true for those in desired.Lingering.Gone, and false for those in Lost.
	cleared map[netip.Addr]bool
}

// beginLinger adds the linger rules and local routes that must be in place before a VIP is added or removed. It leaves
// removing old ones to endLinger, so that a takeover after a failure doesn't have to wait for that.
func (a *Applier) beginLinger(ctx context.Context, w Work, out *Outcome) {
	relays := w.Lingering.Relays
	if a.linger.lacksAny(relays) && !a.linger.overtakes(relays) {
		_ = a.finishRelays() // a late call may have added them, and if it failed, the next one reports why
		if a.linger.lacksAny(relays) {
			a.beginRelays(ctx, relays)
		}
	}
	notHidden := func(h relay.Hidden) bool { return !a.linger.hides(h) }
	if slices.ContainsFunc(w.Lingering.Hidden, notHidden) {
		out.LingerErr = a.acceptHidden(ctx, w.State.Routing, w.Lingering.Hidden)
	}
}

// relayChange is a call to Host.SetRelays that runs in its own goroutine, so that a takeover can stop waiting for it.
type relayChange struct {
	relays  []relay.Relay
	done    chan struct{} // closed once changed and err hold the result
	changed bool
	err     error
}

// beginRelays calls Host.SetRelays and waits for it, leaving the result for finishRelays. If a relay is urgent, it
// waits no longer than config.RelayTimeout. The call then keeps running, and wakes the Applier when it returns.
func (a *Applier) beginRelays(ctx context.Context, relays []relay.Relay) {
	change := &relayChange{relays: relays, done: make(chan struct{})}
	a.linger.relayChange = change
	var timeout <-chan time.Time
	if anyUrgent(relays) {
		timeout = time.After(config.RelayTimeout)
	}
	go func() {
		defer close(change.done)
		change.changed, change.err = a.host.SetRelays(context.WithoutCancel(ctx), relays)
	}()
	select {
	case <-change.done:
	case <-timeout:
		a.log.Warn("the takeover did not wait for the rules of max_pause, so connections may have been reset",
			"waited", config.RelayTimeout)
		go func() {
			<-change.done
			a.Kick()
		}()
	}
}

func anyUrgent(relays []relay.Relay) bool {
	return slices.ContainsFunc(relays, func(r relay.Relay) bool { return r.Urgent })
}

// overtakes reports whether a takeover should carry on without waiting for an earlier Host.SetRelays call that's still
// running. That's the case if one of the relays is urgent. Waiting would hold up the next virtual router's VIPs, as
// well as the announcements after a stall, which wait for the Applier's outcome.
//
// Once no relay is urgent, the Applier waits for the call as it would for any other, so a permanent hang is still
// noticed.
func (l *lingerState) overtakes(relays []relay.Relay) bool {
	if l.relayChange == nil {
		return false
	}
	select {
	case <-l.relayChange.done:
		return false
	default:
		return anyUrgent(relays)
	}
}

// finishRelays waits for the Host.SetRelays call that beginRelays started, if there is one. It records the result and
// returns the call's error.
func (a *Applier) finishRelays() error {
	change := a.linger.relayChange
	if change == nil {
		return nil
	}
	<-change.done
	a.linger.relayChange = nil
	return a.recordRelays(change.relays, change.changed, change.err)
}

// endLinger resets the connections that can't continue because another node holds their VIP, and removes the linger
// rules that are no longer desired. It does nothing while a takeover is skipping a slow Host.SetRelays call.
func (a *Applier) endLinger(ctx context.Context, w Work, out *Outcome) {
	if a.linger.overtakes(w.Lingering.Relays) {
		return
	}
	relayErr := a.finishRelays()
	out.LingerErr = errors.Join(relayErr, out.LingerErr)
	out.LingerErr = errors.Join(out.LingerErr, a.endLeases(ctx, w.Lingering.Hidden))
	a.resetStranded(ctx, w)
	err := a.setLingerRules(w)
	if out.LingerErr == nil {
		out.LingerErr = err
	}
}

// endLeases ends the leases of the VIPs that no longer linger, but leaves them hidden. Like the removal of a plain
// local route, that has to come before resetStranded, which spares the sockets of a local address.
func (a *Applier) endLeases(ctx context.Context, lingering []relay.Hidden) error {
	hidden := slices.Clone(a.linger.hidden)
	ended := false
	for i, h := range hidden {
		lingers := slices.ContainsFunc(lingering, func(other relay.Hidden) bool { return other.Address == h.Address })
		if h.Lease != 0 && !lingers {
			hidden[i].Lease = 0
			ended = true
		}
	}
	if !ended {
		return nil
	}
	return a.setHidden(ctx, hidden)
}

// setLingerRules makes the nftables rules for relayed and hidden VIPs match w exactly, adding and removing as needed.
func (a *Applier) setLingerRules(w Work) error {
	ctx := context.Background()
	none := !w.Lingering.HasRules()
	if none && a.linger.clean {
		return nil
	}
	relayErr := a.setRelays(ctx, w.Lingering.Relays)
	hiddenErr := a.setHidden(ctx, slices.Concat(w.Lingering.Hidden, w.Lingering.Leaving))
	err := errors.Join(relayErr, hiddenErr)
	a.linger.clean = none && err == nil
	return err
}

func (a *Applier) setRelays(ctx context.Context, relays []relay.Relay) error {
	changed, err := a.host.SetRelays(ctx, relays)
	return a.recordRelays(relays, changed, err)
}

// recordRelays updates the Applier's lingerState with the result of a Host.SetRelays call, logs any change, and returns
// err.
func (a *Applier) recordRelays(relays []relay.Relay, changed bool, err error) error {
	a.linger.clean = false
	if err != nil {
		return err
	}
	switch {
	case changed && len(relays) == 0:
		a.log.Info("stopped relaying to the old master")
	case changed && a.linger.lacksAny(relays):
		a.log.Info("relaying to the old master", "addresses", len(relays))
	}
	a.linger.relays = relays
	return nil
}

func (a *Applier) setHidden(ctx context.Context, hidden []relay.Hidden) error {
	a.linger.clean = false
	if _, err := a.host.SetHidden(ctx, hidden); err != nil {
		return err
	}
	a.linger.hidden = hidden
	return nil
}

// hasRelay reports whether the Applier has already set up a relay for this VIP.
func (l *lingerState) hasRelay(address netip.Addr) bool {
	return slices.ContainsFunc(l.relays, func(r relay.Relay) bool { return r.Address == address })
}

// lacksAny reports whether any of these relays is for a VIP that doesn't have a relay in the kernel yet.
func (l *lingerState) lacksAny(relays []relay.Relay) bool {
	return slices.ContainsFunc(relays, func(r relay.Relay) bool { return !l.hasRelay(r.Address) })
}

// hides reports whether the Applier has already set the rules that hide h's VIP from ARP, and its lease if it
// needs one.
func (l *lingerState) hides(h relay.Hidden) bool {
	return slices.ContainsFunc(l.hidden, func(other relay.Hidden) bool {
		lacksLease := h.Lease != 0 && other.Lease == 0
		return other.Address == h.Address && !other.Leaving && !lacksLease
	})
}

// withLocalRoutes returns routing plus a local route for each of the given VIPs, so that the host keeps accepting their
// packets. It skips VIPs that aren't hidden yet, because the route would make this host answer ARP requests for them.
func (l *lingerState) withLocalRoutes(routing netif.Routing, addresses []relay.Hidden) netif.Routing {
	routing.Routes = slices.Clip(routing.Routes) // append must not write to the caller's array
	for _, h := range slicesx.Filter(addresses, l.hides) {
		if h.Lease == 0 || h.Address.Is6() { // see netif.LeaseLocal
			routing.Routes = append(routing.Routes, netif.LocalRoute(h.Address))
		}
	}
	return routing
}

// acceptHidden makes the host accept packets for VIPs that aren't on any of its interfaces. It first hides them from
// ARP, in addition to those already hidden, and then sets routing plus a local route for each hidden VIP.
func (a *Applier) acceptHidden(ctx context.Context, routing netif.Routing, addresses []relay.Hidden) error {
	further := slicesx.Filter(addresses, func(h relay.Hidden) bool {
		return !a.linger.hides(h)
	})
	stays := func(old relay.Hidden) bool {
		return !slices.ContainsFunc(further, func(h relay.Hidden) bool { return h.Address == old.Address })
	}
	if err := a.setHidden(ctx, slices.Concat(slicesx.Filter(a.linger.hidden, stays), further)); err != nil {
		return err
	}
	a.mayExist.routes = true
	routing = a.linger.withLocalRoutes(routing, a.linger.hidden)
	_, err := a.host.SetRouting(ctx, routing) // setRouting reports the failures of single routes later
	return err
}

// resetStranded resets this host's TCP connections on VIPs that another node has taken. It tries each VIP once, and
// only logs a failure.
func (a *Applier) resetStranded(ctx context.Context, w Work) {
	cleared := make(map[netip.Addr]bool, len(w.Lingering.Gone))
	var taken []netip.Addr
	for i, address := range slices.Concat(w.Lingering.Gone, w.Lingering.Lost) {
		cleared[address] = i < len(w.Lingering.Gone)
		if was, known := a.linger.cleared[address]; !known || was != cleared[address] {
			taken = append(taken, address)
		}
	}
	a.linger.cleared = cleared
	if len(taken) == 0 {
		return
	}
	sockets, err := a.host.StrandedSockets(taken)
	sockets = slicesx.Filter(sockets, func(s tcpconn.Socket) bool { return s.Closed || cleared[s.Local.Addr()] })
	if len(sockets) > 0 {
		err = a.reset(ctx, w, sockets)
	}
	if err != nil {
		a.log.Warn("cannot reset connections to addresses that another node has; they stay until they time out",
			"error", err)
	}
}

// reset closes sockets on VIPs that this host no longer holds. So that the clients get a TCP reset, it briefly gives
// those VIPs local routes while hiding them from ARP. If newer work arrives, it stops early and leaves the remaining
// sockets for the next call to resetStranded.
func (a *Applier) reset(ctx context.Context, w Work, sockets []tcpconn.Socket) error {
	var addresses []netip.Addr
	for _, s := range sockets {
		addresses = slicesx.Include(addresses, s.Local.Addr())
	}
	hidden := slicesx.Map(addresses, func(address netip.Addr) relay.Hidden {
		return relay.Hidden{Address: address}
	})
	kind := journal.KindAddress
	if endsLinger := slices.ContainsFunc(hidden, a.linger.hides); endsLinger {
		kind = journal.KindLinger
	}
	if err := a.acceptHidden(ctx, w.State.Routing, hidden); err != nil {
		a.log.Warn("clients learn of closed connections only when they send next", "error", err)
	}
	// Remove the local routes again at the end. If that fails, the next application tries again.
	defer a.setRouting(ctx, w, new(Outcome))

	closed := 0
	for batch := range slices.Chunk(sockets, resetBatch) {
		if closed > 0 && a.superseded(w) {
			for _, address := range addresses {
				delete(a.linger.cleared, address)
			}
			break
		}
		if err := a.host.ResetSockets(batch); err != nil {
			return err
		}
		closed += len(batch)
	}

	a.log.Info("reset connections to addresses that another node has", "connections", closed, "addresses", addresses)
	a.record(journal.Event{
		Kind:    kind,
		Subject: joinAddresses(addresses),
		To:      phrase.Count(closed, "connection") + " reset",
		Reason:  "another node has the address",
	})
	return nil
}

func joinAddresses(addresses []netip.Addr) string {
	return safetext.List(slicesx.Map(addresses, netip.Addr.String))
}

// superseded reports whether Set has been called with newer work than w.
func (a *Applier) superseded(w Work) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.work.Generation != w.Generation
}
