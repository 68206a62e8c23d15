package ipvsnl_test

import (
	"context"
	"errors"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// TestFingerprintOfTheKernelsTable runs in the namespace of the process, because the kernel's text depends on the
// calling thread.
func TestFingerprintOfTheKernelsTable(t *testing.T) {
	testenv.IPVS(t)
	h, err := ipvsnl.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, err := ipvsctl.NewReconciler(h).Reconcile(context.Background(), nil, ownsAll)
		if err := errors.Join(err, h.Close()); err != nil {
			t.Errorf("clearing the table: %v", err)
		}
	})
	sum := func() uint64 {
		n, err := ipvsnl.Fingerprint()
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	empty := sum()
	table := ipvstest.Pools(3, 2)
	reconcile(t, h, table, nil)
	loaded := sum()
	again := sum()
	if loaded == empty || again != loaded {
		t.Errorf("fingerprints: empty %x, loaded %x, again %x", empty, loaded, again)
	}
	op := ipvsctl.Op{Kind: ipvsctl.UpdateDest, Service: table[1], Dest: table[1].Dests[1]}
	op.Dest.Weight++
	errs := h.Apply(t.Context(), []ipvsctl.Op{op})
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	if sum() == loaded {
		t.Error("another weight has the same fingerprint")
	}
}
