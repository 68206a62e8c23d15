package apply

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// applierOf returns an Applier that is not running.
func applierOf(t *testing.T, host Host) *Applier {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	ignoreEvent := func(journal.Event) {}
	return New(host, t.TempDir(), log, ignoreEvent, nil /* damaged */)
}

// startApplier runs an Applier. The function stop ends it, and checks its error.
func startApplier(t *testing.T, a *Applier) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- a.Run(ctx) }()
	return func() {
		t.Helper()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// TestDriftIsReportedUntilItIsUndone: a repair may have to wait.
func TestDriftIsReportedUntilItIsUndone(t *testing.T) {
	host := applytest.NewHost()
	a := applierOf(t, host)
	service := ipvsctl.Service{Key: configtest.WebKey, Scheduler: "rr"}
	w := Work{
		State:      desired.State{Table: ipvsctl.Table{service}},
		Configured: map[ipvsctl.ServiceKey]bool{configtest.WebKey: true},
		Generation: 1,
	}
	if _, err := a.setTable(t.Context(), w, false /* sweep */); err != nil {
		t.Fatal(err)
	}
	seesDrift := func() bool {
		f := a.readFingerprint(t.Context(), a.table.changes)
		return a.table.suspicious(f)
	}
	if seesDrift() {
		t.Error("an unchanged table is reported as changed")
	}
	applytest.Meddle(t, host, ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: service})
	for range 2 {
		if !seesDrift() {
			t.Error("the deletion of a service is not noticed")
		}
	}
}

// workWithServices returns work with this many services, each with one real server.
func workWithServices(services uint16) Work {
	w := Work{Configured: make(map[ipvsctl.ServiceKey]bool), Generation: 1}
	for port := range services {
		key := configtest.WebKey
		key.Port = 1000 + port
		w.Configured[key] = true
		server := ipvsctl.DestKey{Address: key.Address.Next(), Port: key.Port}
		w.State.Table = append(w.State.Table, ipvsctl.Service{
			Key:       key,
			Scheduler: "rr",
			Dests:     []ipvsctl.Dest{{Key: server, Weight: 1}},
		})
	}
	w.State.Table = w.State.Table.Canonical()
	return w
}

// serviceWithWeight returns a service of the table with a different weight.
func serviceWithWeight(w Work, at int, weight uint32) ipvsctl.Service {
	s := w.State.Table[at]
	s.Dests = slices.Clone(s.Dests)
	s.Dests[0].Weight = weight
	return s
}

// TestChangeReadsOnlyChangedServices: the cost of a change does not grow with the table.
func TestChangeReadsOnlyChangedServices(t *testing.T) {
	host := applytest.NewHost()
	a := applierOf(t, host)
	w := workWithServices(100)
	apply := func(w Work) {
		out := a.apply(t.Context(), w, false /* sweep */)
		a.last = w
		if !out.ok() || out.Generation != w.Generation {
			t.Errorf("generation %d, %v", out.Generation, out.Err())
		}
		a.publish(out)
	}
	apply(w)
	// Forget the changes and the reads so far.
	host.Did()
	host.FakeTable.Reads()
	next := w
	next.Generation = 2
	next.State.Table = slices.Clone(w.State.Table)
	next.State.Table[3] = serviceWithWeight(w, 3, 5)
	next.State.Table[7] = serviceWithWeight(w, 7, 9)
	apply(next)
	update := func(port int) string {
		return fmt.Sprintf("ipvs updating destination 192.0.2.101:%[1]d of service tcp 192.0.2.100:%[1]d", port)
	}
	want := []string{update(1003), update(1007)}
	if got := host.Did(); !slices.Equal(got, want) {
		t.Errorf("operations %q, want %q", got, want)
	}
	if reads := host.FakeTable.Reads(); reads != 4 {
		t.Errorf("%d services read, want each of the two before and after its operation", reads)
	}
}

// TestSweepFindsDriftOutsideTheFingerprint: the fingerprint does not cover thresholds.
func TestSweepFindsDriftOutsideTheFingerprint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workWithServices(100)
		host := applytest.NewHost()
		a := applierOf(t, host)
		stop := startApplier(t, a)
		a.Set(w)
		synctest.Sleep(2 * SweepEvery)
		for _, s := range w.State.Table {
			op := ipvsctl.Op{
				Kind:    ipvsctl.UpdateDest,
				Service: ipvsctl.Service{Key: s.Key},
				Dest:    s.Dests[0],
			}
			op.Dest.Upper = 5
			applytest.Meddle(t, host, op)
		}
		synctest.Sleep(2 * SweepEvery)
		stop()
		live, _ := host.FakeTable.Read(t.Context())
		hasThreshold := func(s ipvsctl.LiveService) bool { return s.Dests[0].Upper != 0 }
		if slices.ContainsFunc(live, hasThreshold) {
			t.Error("a threshold that another program set stays")
		}
		if d := a.Outcome().Drift; d.Times != 1 || d.Operations != 100 {
			t.Errorf("drift %d times, %d operations, want one with 100", d.Times, d.Operations)
		}
	})
}

// TestChangesAreLoggedOnce: repairRules publishes the previous outcome again, but must not log its
// changes again.
func TestChangesAreLoggedOnce(t *testing.T) {
	var text strings.Builder
	a := applierOf(t, applytest.NewHost())
	a.log = slog.New(slog.NewTextHandler(&text, nil))
	a.publish(Outcome{
		Links:   netif.VirtualLinkResult{Changed: []string{"the link"}},
		Routing: netif.RoutingResult{Added: []string{"a route"}, Removed: []string{"a rule"}},
	})
	a.publish(a.Outcome())
	for _, what := range []string{"the link", "a route", "a rule"} {
		if n := strings.Count(text.String(), what); n != 1 {
			t.Errorf("%s is logged %d times, want once:\n%s", what, n, text.String())
		}
	}
}

// forgetful acknowledges thresholds, but does not store them.
type forgetful struct{ *ipvstest.Fake }

func (f forgetful) Apply(ctx context.Context, ops []ipvsctl.Op) []error {
	ops = slices.Clone(ops)
	for i := range ops {
		ops[i].Dest.Upper = 0
	}
	return f.Fake.Apply(ctx, ops)
}

func (f forgetful) Fingerprint() (uint64, error) { return 1, nil }

// TestIgnoredOperationsAreFailures: if the kernel ignores an operation, that is a failure, not a change
// by another program. The operation is retried at intervals.
func TestIgnoredOperationsAreFailures(t *testing.T) {
	for _, lacking := range []int{1, 1000} {
		synctest.Test(t, func(t *testing.T) {
			w := workWithServices(1000)
			host := applytest.NewHost()
			host.Kernel = forgetful{host.FakeTable}
			for i := range lacking {
				at := (500 + i) % 1000 // begins in the middle of the table
				w.State.Table[at].Dests[0].Upper = 5
			}
			a := applierOf(t, host)
			stop := startApplier(t, a)
			a.Set(w)
			synctest.Sleep(time.Millisecond)
			out := a.Outcome()
			if err := out.Err(); !errors.Is(err, ipvsctl.ErrNotTaken) {
				t.Errorf("%d lacking: error %v, want %v", lacking, err, ipvsctl.ErrNotTaken)
			}
			if failures := len(out.Table.Failed); failures != lacking {
				t.Errorf("%d lacking: %d failures, want as many", lacking, failures)
			}
			if out.Drift.Times != 0 {
				t.Errorf("%d lacking: drift %+v, want none", lacking, out.Drift)
			}
			tried := len(host.FakeTable.Log()) // reading the log empties it
			const timeForThreeRetries = 3*retryAfter + retryAfter/2
			time.Sleep(timeForThreeRetries)
			if again := len(host.FakeTable.Log()); again != 3*lacking {
				t.Errorf("%d lacking: %d operations in 3 s after the first %d, want 3 for each", lacking, again, tried)
			}
			stop()
		})
	}
}

// TestUnsupportedServiceIsRetriedOnlyBySweeps: only its first failure is logged.
func TestUnsupportedServiceIsRetriedOnlyBySweeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workWithServices(3)
		host := applytest.NewHost()
		w.State.Table[1].Scheduler = "twos"
		host.FakeTable.Refuse(func(op ipvsctl.Op) error {
			if op.Service.Scheduler == "twos" {
				return ipvsctl.ErrNoModule
			}
			return nil
		})
		var text strings.Builder
		a := applierOf(t, host)
		a.log = slog.New(slog.NewTextHandler(&text, nil))
		stop := startApplier(t, a)
		a.Set(w)
		synctest.Sleep(SweepEvery / 2)
		logged := text.Len()
		reads := host.FakeTable.Reads() // reading the count resets it
		synctest.Sleep(SweepEvery / 4)
		if again := host.FakeTable.Reads(); again != 0 || reads == 0 {
			t.Errorf("the table was read %d times, and %d times before the next sweep, want none then", reads, again)
		}
		synctest.Sleep(2 * SweepEvery)
		if host.FakeTable.Reads() == 0 {
			t.Error("the next sweep did not try again")
		}
		if more := text.String()[logged:]; more != "" {
			t.Errorf("logged again:\n%s", more)
		}
		stop()
	})
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestRouterOnlyCountsAsUnloadedOnceTheKernelHasRemovedItsServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := applytest.NewHost()
		a := applierOf(t, host)
		defer startApplier(t, a)()
		w := workWithServices(1)
		a.Set(w)
		synctest.Sleep(time.Second)

		host.FakeTable.Refuse(func(ipvsctl.Op) error { return ipvsctl.ErrNoModule })
		w.Generation++
		w.State.Table, w.State.Unloaded = nil, map[string]bool{"edge": true}
		a.Set(w)
		synctest.Sleep(time.Second)
		if a.Outcome().Unloaded["edge"] {
			t.Error("it counts as unloaded while the service is still there")
		}
		host.FakeTable.Refuse(func(ipvsctl.Op) error { return nil })
		synctest.Sleep(2 * SweepEvery)
		if !a.Outcome().Unloaded["edge"] {
			t.Error("it doesn't count as unloaded")
		}
	})
}
