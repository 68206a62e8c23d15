package apply

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/progress"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// slowTable is a table that takes some time for each service that is read, and reports that as progress.
type slowTable struct {
	*ipvstest.Fake
	each time.Duration
}

func (slowTable) Fingerprint() (uint64, error) { return 1, nil }

func (s slowTable) Read(ctx context.Context) (ipvsctl.LiveTable, error) {
	live, err := s.Fake.Read(ctx)
	return s.delay(ctx, live, err)
}

func (s slowTable) ReadServices(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	live, err := s.Fake.ReadServices(ctx, keys)
	return s.delay(ctx, live, err)
}

func (s slowTable) delay(ctx context.Context, live ipvsctl.LiveTable, err error) (ipvsctl.LiveTable, error) {
	for range live {
		if err := syncx.Sleep(ctx, s.each); err != nil {
			return nil, err
		}
		progress.Made(ctx)
	}
	return live, err
}

// startOnSlowTable starts an Applier, and returns the outcome of its first work.
func startOnSlowTable(t *testing.T, w Work, each time.Duration) (*Applier, *applytest.Host, Outcome) {
	host := applytest.NewHost()
	host.Kernel = slowTable{Fake: host.FakeTable, each: each}
	a := applierOf(t, host)
	t.Cleanup(startApplier(t, a))
	return a, host, applyAndWait(t, a, w)
}

func applyAndWait(tb testing.TB, a *Applier, w Work) Outcome {
	tb.Helper()
	a.Set(w)
	outcome, err := a.Wait(tb.Context(), w.Generation)
	testenv.Must(tb, err)
	return outcome
}

// withNextWeight returns the next work, in which a real server of the first service has a new weight.
func withNextWeight(w Work) Work {
	next := w
	next.Generation++
	next.State.Table = slices.Clone(w.State.Table)
	next.State.Table[0] = serviceWithWeight(w, 0, uint32(next.Generation))
	return next
}

func TestNewWorkAndASweepOfALargeTableDoNotHoldEachOtherUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const services, each = largeTable, 10 * time.Millisecond
		w := workWithServices(services)
		a, host, _ := startOnSlowTable(t, w, each)
		applytest.Meddle(t, host, ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: w.State.Table[services-1]})
		time.Sleep(costShare*services*each - 5*time.Second) // until just before the sweep

		var slow int // how often new work has waited for more than half of the table
		for began := time.Now(); !isComplete(t, host, w); {
			if time.Since(began) > time.Minute {
				t.Fatal("no sweep finds the deleted service")
			}
			for range 10 {
				w = withNextWeight(w)
				set := time.Now()
				applyAndWait(t, a, w)
				if time.Since(set) > services*each/2 {
					slow++
				}
			}
		}
		if slow != 1 {
			t.Errorf("new work has waited for the table %d times, want only for its repair", slow)
		}
	})
}

func isComplete(t *testing.T, host *applytest.Host, w Work) bool {
	last := w.State.Table[len(w.State.Table)-1]
	live, err := host.FakeTable.ReadServices(t.Context(), []ipvsctl.ServiceKey{last.Key})
	testenv.Must(t, err)
	return len(live) == 1
}

func TestTimeoutIsForAKernelWithoutProgress(t *testing.T) {
	for each, wantOK := range map[time.Duration]bool{Timeout / 2: true, 2 * Timeout: false} {
		synctest.Test(t, func(t *testing.T) {
			_, _, outcome := startOnSlowTable(t, workWithServices(10), each)
			if outcome.ok() != wantOK {
				t.Errorf("with %v for each service: %v", each, outcome.Err())
			}
		})
	}
}
