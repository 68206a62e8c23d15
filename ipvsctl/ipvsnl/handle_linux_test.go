package ipvsnl

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

func openSim(t *testing.T, k *simKernel) *Handle {
	t.Helper()
	h, err := open(k.dial, k.modprobe)
	if err != nil {
		t.Fatalf("opening: %v", err)
	}
	t.Cleanup(func() { _ = h.Close() })
	return h
}

func TestHandleKeepsTheContractOnASimulatedKernel(t *testing.T) {
	ipvstest.Contract(t, func(t *testing.T) ipvsctl.Handle {
		return openSim(t, newSimKernel())
	})
}

// loadOps returns the operations that add n services with one destination each.
func loadOps(n int) []ipvsctl.Op {
	return ipvsctl.Plan(ipvstest.Pools(n, 1), nil, nil)
}

func TestApplySendsManyOperationsAtOnce(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	if errs := h.Apply(t.Context(), loadOps(1250)); errs != nil {
		t.Fatal(errors.Join(errs...))
	}
	if want := []int{100, 1000, 1000, 400}; !slices.Equal(k.sends, want) {
		t.Errorf("requests in each send = %v, want %v", k.sends, want)
	}
}

func TestOpenNamesTheRemedyWithoutIPVS(t *testing.T) {
	k := newSimKernel()
	k.unload()
	_, err := open(k.dial, k.modprobe)
	if !errors.Is(err, ipvsctl.ErrUnavailable) || !strings.Contains(err.Error(), "modprobe ip_vs") {
		t.Errorf("open = %v, want %v and the remedy", err, ipvsctl.ErrUnavailable)
	}
}

func TestModuleIsLoadedOnceIfTheKernelDoesNotLoadIt(t *testing.T) {
	k := newSimKernel()
	k.unload()
	k.module = 32
	h := openSim(t, k)
	k.unload()
	k.module = 0
	for range 3 {
		if _, err := h.Read(t.Context()); !errors.Is(err, ipvsctl.ErrUnavailable) {
			t.Errorf("Read without the module = %v, want %v", err, ipvsctl.ErrUnavailable)
		}
	}
	if k.modprobes != 2 {
		t.Errorf("modprobe ran %d times, want once for each time that the module was missing, 2", k.modprobes)
	}
}

func TestTheHandleOutlivesTheModule(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	k.unload()
	if _, err := h.Read(t.Context()); !errors.Is(err, ipvsctl.ErrUnavailable) {
		t.Errorf("Read without the module = %v, want %v", err, ipvsctl.ErrUnavailable)
	}
	errs := h.Apply(t.Context(), loadOps(1))
	if len(errs) != 2 {
		t.Fatalf("Apply without the module = %v, want two errors", errs)
	}
	if !errors.Is(errs[0], ipvsctl.ErrUnavailable) || !errors.Is(errs[1], ipvsctl.ErrUnavailable) {
		t.Errorf("Apply without the module = %v, want %v for both", errs, ipvsctl.ErrUnavailable)
	}
	k.load(33)
	if errs := h.Apply(t.Context(), loadOps(1)); errs != nil {
		t.Errorf("Apply after the module came back with another number: %v", errs)
	}
	if live, err := h.Read(t.Context()); err != nil || len(live) != 1 {
		t.Errorf("Read = %v, %v, want one service", live, err)
	}
}

func TestMissingFamilyHasItsOwnError(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	// The module is unloaded between resolving the family and sending the batch.
	k.tamper(func(answers [][]byte) ([][]byte, error) {
		k.family = 0
		for _, a := range answers {
			turnIntoVerdict(a, unix.ENOENT)
		}
		return answers, nil
	})
	addService := loadOps(1)[:1]
	errs := h.Apply(t.Context(), addService)
	if len(errs) != 1 {
		t.Fatalf("Apply = %v, want one error", errs)
	}
	if !errors.Is(errs[0], ipvsctl.ErrUnavailable) || errors.Is(errs[0], ipvsctl.ErrNoModule) {
		t.Errorf("Apply = %v, want %v", errs, ipvsctl.ErrUnavailable)
	}
}

func TestLostVerdictsAreUnknownAndTheRestIsNotTried(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	dials := k.dials
	k.tamper(func([][]byte) ([][]byte, error) { return nil, unix.ENOBUFS })
	ops := loadOps(750)
	errs := h.Apply(t.Context(), ops)
	if len(errs) != len(ops) {
		t.Fatalf("Apply returned %d errors, want %d", len(errs), len(ops))
	}
	for i, err := range errs {
		unknown := errors.Is(err, ipvsctl.ErrOutcomeUnknown)
		inFirstBatch := i < firstBatchSize
		if unknown != inFirstBatch || !errors.Is(err, unix.ENOBUFS) {
			t.Fatalf("operation %d = %v, want ENOBUFS, its outcome unknown only in the first batch", i, err)
		}
	}
	k.tamper(nil)
	// The next call opens a new socket, and the reconciler completes the table.
	reconciler := ipvsctl.NewReconciler(h)
	result, err := reconciler.Reconcile(t.Context(), ipvstest.Pools(750, 1), nil)
	if err != nil || result.Err() != nil || len(result.Live) != 750 {
		t.Errorf("Reconcile = %d services, %v, %v", len(result.Live), err, result.Err())
	}
	notDone := len(ops) - firstBatchSize
	if len(result.Ops) != notDone {
		t.Errorf("reconciling took %d operations, want the %d that were not done", len(result.Ops), notDone)
	}
	if opened := k.dials - dials; opened != 1 {
		t.Errorf("%d sockets were opened after the loss, want 1", opened)
	}
}

func TestACancelledWaitEndsAtOnce(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	ctx, cancel := context.WithCancel(t.Context())
	k.tamper(func([][]byte) ([][]byte, error) {
		cancel()
		return nil, nil // no answer, ever
	})
	if _, err := h.Read(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Read = %v, want %v", err, context.Canceled)
	}
}

func TestBatchesKeepToTheBuffers(t *testing.T) {
	ops := loadOps(20)
	tests := map[string]struct {
		link     link
		requests int // at most, in one batch
	}{
		"receive buffer": {link{maxRequests: 3, maxBytes: 1 << 20}, 3},
		"send buffer":    {link{maxRequests: 1000, maxBytes: minBytes}, 9},
	}
	for name, c := range tests {
		errs := make([]error, len(ops))
		total := 0
		for begin := 0; begin < len(ops); {
			var b batch
			end := b.fill(ops, errs, begin, c.link.maxRequests, c.link.maxBytes)
			bytes := len(b.requests.bytes)
			n := len(b.indices)
			if n == 0 || n > c.requests || bytes > c.link.maxBytes {
				t.Fatalf("%s: a batch of %d requests and %d bytes, want 1 to %d requests in %d bytes",
					name, n, bytes, c.requests, c.link.maxBytes)
			}
			begin = end
			total += n
		}
		if total != len(ops) {
			t.Errorf("%s: %d requests for %d operations", name, total, len(ops))
		}
	}
}
