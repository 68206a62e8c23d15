package netif

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	ownAddress = address("eth0", "192.0.2.2/24")
	firstVIP   = address("eth0", "192.0.2.100/24")
	secondVIP  = address("eth0", "192.0.2.101/24")
)

func reconcileWith(t *testing.T, a *Addresses, desired ...Address) AddressResult {
	t.Helper()
	result, err := a.Reconcile(t.Context(), desired)
	testenv.Must(t, errors.Join(err, result.Err()))
	return result
}

// displaceOwnAddress returns a host whose own address has vanished, and has returned after the desired ones.
func displaceOwnAddress(t *testing.T, desired ...Address) (*Addresses, *fakeKernel) {
	k := newFakeKernel("eth0")
	a := &Addresses{kernel: k}
	testenv.Must(t, k.put(ownAddress, noTag))
	reconcileWith(t, a)
	k.held = nil
	reconcileWith(t, a, desired...)
	testenv.Must(t, k.put(ownAddress, noTag))
	k.ops = nil
	return a, k
}

func TestVirtualAddressThatWasAlwaysFirstStaysFirst(t *testing.T) {
	k := newFakeKernel("eth0")
	a := &Addresses{kernel: k}
	testenv.Must(t, k.put(address("eth0", "198.51.100.2/24"), noTag))
	reconcileWith(t, a, firstVIP)
	testenv.Must(t, k.put(secondVIP, noTag))
	k.ops = nil
	reconcileWith(t, a, firstVIP)
	if len(k.ops) > 0 {
		t.Errorf("changes %q, want none", k.ops)
	}
}

func TestOrderStaysIfTheOwnAddressWouldBeLost(t *testing.T) {
	a, k := displaceOwnAddress(t, firstVIP, secondVIP)
	k.noPromote = true
	result := reconcileWith(t, a, firstVIP, secondVIP)
	if len(k.ops) > 0 || !errors.Is(result.OrderErr, syscall.EROFS) {
		t.Errorf("changes %q and error %v, want only the error", k.ops, result.OrderErr)
	}
}

func TestReorderingKeepsACopyOfAnotherProgram(t *testing.T) {
	a, k := displaceOwnAddress(t, firstVIP)
	single := address("eth0", "192.0.2.100/32")
	testenv.Must(t, k.put(single, noTag))
	result := reconcileWith(t, a, firstVIP)
	if k.find(single) < 0 || !slices.Equal(result.Reordered, []Address{firstVIP}) {
		t.Errorf("changes %q, want a move that keeps %v", k.ops, single)
	}
}
