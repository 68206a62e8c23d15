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

// resetBatch is how many sockets are closed before the Applier looks for newer work, such as a takeover.
const resetBatch = 500

// lingerState is what the Applier has done for desired.Lingering.
type lingerState struct {
	relays []relay.Relay  // the relays that were last set in the kernel
	hidden []relay.Hidden // the hidden addresses that were last set in the kernel
	// relayChange is the call whose result hasn't been recorded yet, or nil. It only outlives an application if a
	// takeover has stopped waiting for it.
	relayChange *relayChange
	// clean is true if the kernel is known to have none of these rules. A previous process may have left some.
	clean bool
	// cleared has the addresses of desired.Lingering.Gone at which no socket is left.
	cleared map[netip.Addr]bool
}

// beginLinger sets the rules and routes that have to exist before an address comes or goes. It removes nothing, so that
// a takeover after a failure does not wait for it.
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

// relayChange is a call of Host.SetRelays in a goroutine of its own.
type relayChange struct {
	relays  []relay.Relay
	done    chan struct{} // closed when the next fields have the result
	changed bool
	err     error
}

// beginRelays sets the relays. If they are urgent and take too long, it leaves the call running, and starts another
// application when the call returns.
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

// overtakes reports whether a takeover has to carry on while a late call of Host.SetRelays is still running. Waiting
// would hold up the next virtual router's VIPs, as well as announcements, which wait for the outcome after a stall.
//
// Once no relay is urgent, the Applier waits for the call like for any other, so a lasting hang is still noticed.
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

// finishRelays waits for the change that beginRelays has begun, if there is one.
func (a *Applier) finishRelays() error {
	change := a.linger.relayChange
	if change == nil {
		return nil
	}
	<-change.done
	a.linger.relayChange = nil
	return a.recordRelays(change.relays, change.changed, change.err)
}

// endLinger resets the connections that cannot continue, and removes the rules that are no longer desired.
func (a *Applier) endLinger(ctx context.Context, w Work, out *Outcome) {
	if a.linger.overtakes(w.Lingering.Relays) {
		return
	}
	relayErr := a.finishRelays()
	out.LingerErr = errors.Join(relayErr, out.LingerErr)
	a.resetStranded(ctx, w)
	err := a.setLingerRules(w)
	if out.LingerErr == nil {
		out.LingerErr = err
	}
}

// setLingerRules makes the rules exactly the desired ones.
func (a *Applier) setLingerRules(w Work) error {
	ctx := context.Background()
	none := !w.Lingering.HasRules()
	if none && a.linger.clean {
		return nil
	}
	relayErr := a.setRelays(ctx, w.Lingering.Relays)
	hiddenErr := a.setHidden(ctx, w.Lingering.Hidden)
	err := errors.Join(relayErr, hiddenErr)
	a.linger.clean = none && err == nil
	return err
}

func (a *Applier) setRelays(ctx context.Context, relays []relay.Relay) error {
	changed, err := a.host.SetRelays(ctx, relays)
	return a.recordRelays(relays, changed, err)
}

// recordRelays records the result of Host.SetRelays, and returns its error.
func (a *Applier) recordRelays(relays []relay.Relay, changed bool, err error) error {
	a.linger.clean = false
	if err != nil {
		return err
	}
	switch {
	case changed && len(relays) == 0:
		a.log.Info("stopped relaying to the old master")
	case changed:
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

// hasRelay reports whether the kernel already has a relay for this address.
func (l *lingerState) hasRelay(address netip.Addr) bool {
	return slices.ContainsFunc(l.relays, func(r relay.Relay) bool { return r.Address == address })
}

// lacksAny reports whether the kernel has no relay yet for one of these addresses.
func (l *lingerState) lacksAny(relays []relay.Relay) bool {
	return slices.ContainsFunc(relays, func(r relay.Relay) bool { return !l.hasRelay(r.Address) })
}

// hides reports whether the kernel already has the rules that hide this address.
func (l *lingerState) hides(h relay.Hidden) bool {
	return slices.ContainsFunc(l.hidden, func(other relay.Hidden) bool {
		return other.Address == h.Address
	})
}

// withLocalRoutes extends routing by a local route for each of the addresses that is hidden. Without its rules, the
// route would make this host answer ARP requests.
func (l *lingerState) withLocalRoutes(routing netif.Routing, addresses []relay.Hidden) netif.Routing {
	routing.Routes = slices.Clip(routing.Routes) // append must not write to the caller's array
	for _, h := range slicesx.Filter(addresses, l.hides) {
		routing.Routes = append(routing.Routes, netif.LocalRoute(h.Address))
	}
	return routing
}

// acceptHidden hides further addresses, and then adds local routes, so that the host accepts packets for them although
// no interface has them.
func (a *Applier) acceptHidden(ctx context.Context, routing netif.Routing, addresses []relay.Hidden) error {
	further := slicesx.Filter(addresses, func(h relay.Hidden) bool {
		return !a.linger.hides(h)
	})
	if err := a.setHidden(ctx, slices.Concat(a.linger.hidden, further)); err != nil {
		return err
	}
	a.mayExist.routes = true
	routing = a.linger.withLocalRoutes(routing, a.linger.hidden)
	_, err := a.host.SetRouting(ctx, routing) // setRouting reports the failures of single routes later
	return err
}

// resetStranded resets the connections at addresses that another node has taken. It tries each address once.
func (a *Applier) resetStranded(ctx context.Context, w Work) {
	cleared := make(map[netip.Addr]bool, len(w.Lingering.Gone))
	var taken []netip.Addr
	for _, address := range w.Lingering.Gone {
		cleared[address] = true
		if !a.linger.cleared[address] {
			taken = append(taken, address)
		}
	}
	a.linger.cleared = cleared
	if len(taken) == 0 {
		return
	}
	sockets, err := a.host.StrandedSockets(taken)
	if len(sockets) > 0 {
		err = a.reset(ctx, w, sockets)
	}
	if err != nil {
		a.log.Warn("cannot reset connections to addresses that another node has; they stay until they time out",
			"error", err)
	}
}

// reset closes sockets. For that moment the host uses their addresses again, so that the clients get a reset. If newer
// work arrives, the next application closes the rest.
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

// superseded reports whether newer work waits.
func (a *Applier) superseded(w Work) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.work.Generation != w.Generation
}
