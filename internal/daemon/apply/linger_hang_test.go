package apply

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

var movingToo = netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("2001:db8::100/64")}

// hungRelays is a host on which SetRelays blocks until resume is closed. Like the kernel, it can't be interrupted.
type hungRelays struct {
	*applytest.Host
	resume chan struct{}
	calls  atomic.Int32
}

func (h *hungRelays) SetRelays(ctx context.Context, relays []relay.Relay) (bool, error) {
	h.calls.Add(1)
	<-h.resume
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return h.Host.SetRelays(ctx, relays)
}

// takeoverOf returns the work of a node that has taken these VIPs from a silent master.
func takeoverOf(generation uint64, vips ...netif.Address) Work {
	w := Work{Generation: generation}
	w.State.Addresses = vips
	w.State.Announce = make(map[arp.Target]arp.Schedule)
	w.State.Epochs = make(map[arp.Target]time.Time)
	for _, vip := range vips {
		target := arp.Target{Interface: vip.Interface, Address: vip.Prefix.Addr()}
		w.State.Announce[target] = arp.Schedule{}
		w.State.Epochs[target] = noon
		w.Lingering.Relays = append(w.Lingering.Relays, relay.Relay{Address: target.Address, Urgent: true})
	}
	return w
}

// afterHungTakeover runs a test at the moment when a takeover has stopped waiting for its rules. The test can call
// resume to end the hang.
func afterHungTakeover(t *testing.T, test func(t *testing.T, a *Applier, host *hungRelays, resume func())) {
	synctest.Test(t, func(t *testing.T) {
		host := &hungRelays{Host: applytest.NewHost(), resume: make(chan struct{})}
		resume := sync.OnceFunc(func() {
			close(host.resume)
			synctest.Wait()
		})
		a := applierOf(t, host)
		stop := startApplier(t, a)
		defer stop()
		defer resume()
		a.Set(takeoverOf(1, moving))
		<-time.After(config.RelayTimeout)
		synctest.Wait()
		test(t, a, host, resume)
	})
}

func TestTakeoverContinuesWhileNftablesHangs(t *testing.T) {
	afterHungTakeover(t, func(t *testing.T, a *Applier, host *hungRelays, resume func()) {
		wantServed := func(vip netif.Address, generation uint64) {
			t.Helper()
			did := host.Did()
			added := slices.ContainsFunc(did, func(change string) bool { return strings.HasPrefix(change, "add") })
			if !added || !slices.Contains(did, "announce "+vip.Prefix.Addr().String()) {
				t.Errorf("changes %q, want %v added and announced", did, vip)
			}
			// After a stall, the director holds back announcements until it has this outcome.
			if out := a.Outcome(); out.Generation != generation || out.Err() != nil {
				t.Errorf("outcome of generation %d with error %v, want generation %d", out.Generation, out.Err(), generation)
			}
		}
		wantServed(moving, 1)

		syncx.Wake(a.rulesChanged)
		synctest.Wait()
		a.Set(takeoverOf(2, moving, movingToo))
		synctest.Wait()
		wantServed(movingToo, 2)
		if calls := host.calls.Load(); calls != 1 {
			t.Errorf("%d concurrent calls of SetRelays, want 1", calls)
		}

		resume()
		if did := host.Did(); !slices.Contains(did, "2 relays") || a.Outcome().LingerErr != nil {
			t.Errorf("after the hang: changes %q and error %v, want both relays", did, a.Outcome().LingerErr)
		}
	})
}

func TestFailureOfLateRulesIsReported(t *testing.T) {
	afterHungTakeover(t, func(t *testing.T, a *Applier, host *hungRelays, resume func()) {
		host.NoLinger = errors.New("refused")
		resume()
		if err := a.Outcome().LingerErr; !errors.Is(err, host.NoLinger) {
			t.Errorf("the outcome has the error %v, want %v", err, host.NoLinger)
		}
	})
}

func TestHangIsNoticedOnceTheRelayHasEnded(t *testing.T) {
	afterHungTakeover(t, func(t *testing.T, a *Applier, host *hungRelays, resume func()) {
		w := takeoverOf(2, moving)
		w.Lingering.Relays = nil
		a.Set(w)
		<-time.After(Timeout)
		if _, still := a.BusyFor(time.Now()); still < Timeout {
			t.Errorf("the applier reports no progress for %v, want %v", still, Timeout)
		}

		resume()
		if did := host.Did(); !slices.Contains(did, "0 relays") {
			t.Errorf("after the hang: changes %q, want the late relay removed", did)
		}
	})
}
