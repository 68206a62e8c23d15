package ipvsctl_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// TestReconcilingChangedServicesIsEnough turns one table into another by reconciling only the
// services that Changed returns. No other services may be read.
func TestReconcilingChangedServicesIsEnough(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := drawTable(t, "a").Canonical()
		b := drawTable(t, "b").Canonical()
		fake := fakeWith(t, a)
		fake.Reads() // resets the count
		keys := ipvsctl.Changed(a, b)
		if !slices.IsSortedFunc(keys, ipvsctl.ServiceKey.Compare) {
			t.Fatalf("keys %v are not sorted", keys)
		}
		reconciler := ipvsctl.NewReconciler(fake)
		result, err := reconciler.ReconcileServices(t.Context(), b, keys, ownsAll)
		if err != nil || result.Err() != nil {
			t.Fatalf("ReconcileServices: %v, failures: %v", err, result.Err())
		}
		for _, op := range result.Ops {
			if !slices.Contains(keys, op.Service.Key) {
				t.Errorf("%v is of a service that does not differ", op)
			}
		}
		most := 2 * len(keys) // each changed service is read, and then read back
		if fake.Reads() > most {
			t.Errorf("more than %d services were read", most)
		}
		wantTable(t, b, read(t, fake))
		if again := ipvsctl.Changed(b, b); len(again) != 0 {
			t.Errorf("a table differs from itself in %v", again)
		}
	})
}

func TestServiceThatLosesADestHasChanged(t *testing.T) {
	before := ipvstest.Pools(1, 2)
	after := slices.Clone(before)
	after[0].Dests = after[0].Dests[:1] // the tables share the array
	if got := ipvsctl.Changed(before, after); len(got) != 1 {
		t.Errorf("Changed = %v, want the service", got)
	}
}

func TestReconcileServicesLeavesTheOthersAlone(t *testing.T) {
	table := ipvstest.Pools(3, 0)
	r := ipvsctl.NewReconciler(ipvstest.NewFake())
	result, err := r.ReconcileServices(t.Context(), table, []ipvsctl.ServiceKey{table[1].Key}, ownsAll)
	if want := []string{"adding service tcp 10.0.0.2:80"}; err != nil || !slices.Equal(texts(result.Ops), want) {
		t.Errorf("ReconcileServices = %v, %v, want %q", result.Ops, err, want)
	}
}

func TestReplaceOverwritesServicesWithTheSameKey(t *testing.T) {
	all := ipvstest.Pools(5, 1).Canonical()
	table := slices.Clone(all[1:4])
	missingFirst, missingLast := all[0], all[4]
	heavy := all[2]
	heavy.Dests = []ipvsctl.Dest{{Key: heavy.Dests[0].Key, Weight: 9}}
	changed := table.Replace(ipvsctl.Table{missingFirst, all[1], heavy, missingLast})
	if len(changed) != 1 || changed[0].Key != heavy.Key {
		t.Errorf("changed services %v, want only %v", changed, heavy.Key)
	}
	if len(table) != 3 || table[1].Dests[0].Weight != 9 {
		t.Errorf("table %+v, want three services, the second one with weight 9", table)
	}
}
