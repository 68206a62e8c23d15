package netif

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// A predicted takeover starts with an earlier reading. Finish finds changes since then.
func TestChangeReusesRecentReading(t *testing.T) {
	synctest.Test(t, testRecentReading)
}

func testRecentReading(t *testing.T) {
	k := newFakeKernel("eth0")
	k.beforeRead = func(k *fakeKernel) { k.ops = append(k.ops, "read") }
	a := &Addresses{kernel: k}
	vip := address("eth0", "192.0.2.9/24")
	checkReconcile := func(when string, desired []Address, operations ...string) {
		t.Helper()
		k.ops = nil
		result, err := a.Reconcile(t.Context(), desired)
		if err != nil || len(result.Present) != len(desired) {
			t.Errorf("%s: %+v, %v, want %v to be there", when, result, err, desired)
		}
		if diff := cmp.Diff(operations, k.ops); diff != "" {
			t.Errorf("%s: operations (-want +got):\n%s", when, diff)
		}
	}
	add := "add " + vip.String()
	checkReconcile("at first", nil, "read")
	checkReconcile("soon after", []Address{vip}, add, "read")
	k.held = nil
	checkReconcile("after another program took it away", []Address{vip}, "read", add, "read")
	k.held = nil
	time.Sleep(maxReadingAge)
	checkReconcile("long after", []Address{vip}, "read", add, "read")
}
