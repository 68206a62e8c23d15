package netif

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestReconcileAddsAndRemovesOnlyOurs(t *testing.T) {
	k := newFakeKernel("eth0")
	base := address("eth0", "192.0.2.1/24")
	stale := address("eth0", "192.0.2.8/24")
	vip := address("eth0", "192.0.2.9/24")
	_ = k.put(base, noTag)
	_ = k.put(stale, Protocol)
	got := reconcile(t, k, vip)
	want := AddressResult{
		Added:   []Address{vip},
		Removed: []Address{stale},
		Present: []PresentAddress{{Address: base}, {Address: vip, Ours: true, Proto: Protocol}},
	}
	if diff := cmp.Diff(want, got, cmpAddresses); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"add 192.0.2.9/24 on eth0", "remove 192.0.2.8/24 on eth0"}, k.ops); diff != "" {
		t.Errorf("operations (-want +got):\n%s", diff)
	}
}

var cmpAddresses = cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })

// reconcileInSteps removes before it adds, and reports each step.
func reconcileInSteps(ctx context.Context, a *Addresses, desired []Address, note func(string)) (AddressResult, error) {
	c, err := a.Begin(ctx, desired)
	if err != nil {
		return AddressResult{}, err
	}
	if err := c.Remove(ctx); err != nil {
		return AddressResult{}, err
	}
	note("adding")
	added, err := c.Add(ctx)
	if err != nil {
		return AddressResult{}, err
	}
	note(fmt.Sprintf("added %d", len(added)))
	return c.Finish(ctx)
}

func TestRemoveFirst(t *testing.T) {
	k := newFakeKernel("eth0")
	_ = k.put(address("eth0", "192.0.2.8/24"), Protocol)
	a := &Addresses{kernel: k}
	desired := []Address{address("eth0", "198.51.100.9/24"), address("eth0", "2001:db8::9/64")}
	noteStep := func(step string) { k.ops = append(k.ops, step) }
	if _, err := reconcileInSteps(t.Context(), a, desired, noteStep); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"remove 192.0.2.8/24 on eth0",
		"adding",
		"add 198.51.100.9/24 on eth0",
		"add 2001:db8::9/64 on eth0",
		"await 2001:db8::9 on eth0",
		"added 2",
	}
	if diff := cmp.Diff(want, k.ops); diff != "" {
		t.Errorf("operations (-want +got):\n%s", diff)
	}
}

// The caller can announce the first addresses before the last one is added.
func TestAddWorksInBatches(t *testing.T) {
	a := &Addresses{kernel: newFakeKernel("eth0")}
	desired := make([]Address, 2*addBatch+1)
	for i := range desired {
		subnet := 2 + i/200
		host := 1 + i%200
		desired[i] = address("eth0", fmt.Sprintf("192.0.%d.%d/16", subnet, host))
	}
	c, err := a.Begin(t.Context(), desired)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{addBatch, addBatch, 1, 0} {
		if added, err := c.Add(t.Context()); err != nil || len(added) != want {
			t.Errorf("added %d, %v, want %d", len(added), err, want)
		}
	}
	if result, err := c.Finish(t.Context()); err != nil || len(result.Added) != len(desired) {
		t.Errorf("added %d in all, %v, want %d", len(result.Added), err, len(desired))
	}
}

// Only the race detector can fail this test.
func TestReadDuringReconcile(t *testing.T) {
	a := &Addresses{kernel: newFakeKernel("eth0")}
	read := make(chan error, 1)
	go func() {
		_, err := a.Read(t.Context())
		read <- err
	}()
	a.Attributes = map[Address]Attributes{}
	_, err := a.Reconcile(t.Context(), nil)
	readErr := <-read
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
}

func TestAddressWithDifferentAttributesIsReplaced(t *testing.T) {
	k := newFakeKernel("eth0")
	vip := address("eth0", "192.0.2.9/24")
	reconcile(t, k, vip)
	a := &Addresses{kernel: k, Attributes: map[Address]Attributes{vip: {Label: "eth0:vip"}}}
	result, err := a.Reconcile(t.Context(), []Address{vip})
	if err = errors.Join(err, result.Err()); err != nil {
		t.Fatal(err)
	}
	if len(k.held) != 1 || k.held[0].attributes.Label != "eth0:vip" {
		t.Errorf("held %+v, want the address with its label", k.held)
	}
}

func TestForeignAddressIsUsedAndKept(t *testing.T) {
	k := newFakeKernel("eth0")
	vip := address("eth0", "192.0.2.9/24")
	_ = k.put(vip, noTag)
	got := reconcile(t, k, vip)
	isForeignVIP := func(p PresentAddress) bool { return p.Address == vip && !p.Ours }
	if len(k.ops) > 0 || len(got.Added) > 0 {
		t.Errorf("operations %v, added %v, want none", k.ops, got.Added)
	}
	if !slices.ContainsFunc(got.Present, isForeignVIP) {
		t.Errorf("present %v, want the foreign address", got.Present)
	}
	got = reconcile(t, k)
	if len(k.ops) > 0 || len(got.Present) != 1 {
		t.Errorf("operations %v, present %v after it is no longer desired; want none, the address", k.ops, got.Present)
	}
}

func TestOtherInterfacesAreNotOurs(t *testing.T) {
	k := newFakeKernel("eth0", "lo")
	_ = k.put(address("eth0", "192.0.2.8/24"), Protocol)
	_ = k.put(address("lo", "192.0.2.8/32"), Protocol)
	onlyLoopback := func(name string) bool { return name == "lo" }
	a := &Addresses{kernel: k, Interfaces: onlyLoopback}
	desired := []Address{address("lo", "192.0.2.9/32"), address("eth0", "192.0.2.9/24")}
	result, err := a.Reconcile(t.Context(), desired)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"add 192.0.2.9/32 on lo", "remove 192.0.2.8/32 on lo"}
	if diff := cmp.Diff(want, k.ops); diff != "" {
		t.Errorf("operations (-want +got):\n%s", diff)
	}
	oneExcluded := len(result.Failed) == 1 && errors.Is(result.Failed[0], errExcluded)
	if !oneExcluded || result.Failed[0].Address.Interface != "eth0" {
		t.Errorf("failures %v, want that of eth0", result.Failed)
	}
}

func TestFailureAffectsOnlyItsAddress(t *testing.T) {
	k := newFakeKernel("eth0")
	bad := address("eth0", "192.0.2.8/32")
	good := address("eth0", "192.0.2.9/32")
	nowhere := address("eth7", "192.0.2.7/32")
	multicast := address("eth0", "224.0.0.18/32")
	k.refuse = map[Address]error{bad: syscall.EPERM}
	got := reconcile(t, k, bad, good, nowhere, multicast)
	if !slices.Equal(got.Added, []Address{good}) {
		t.Errorf("added %v, want %v", got.Added, good)
	}
	var text []string
	for _, e := range got.Failed {
		text = append(text, e.Error())
	}
	want := []string{
		"adding address 192.0.2.8/32 on eth0: operation not permitted (needs root or the capability CAP_NET_ADMIN)",
		"adding address 224.0.0.18/32 on eth0: not a unicast address with a prefix length",
		"adding address 192.0.2.7/32 on eth7: no such interface",
	}
	if diff := cmp.Diff(want, text); diff != "" {
		t.Errorf("failures (-want +got):\n%s", diff)
	}
	err := got.Err()
	denied := errors.Is(err, errPrivilege) && errors.Is(err, fs.ErrPermission)
	if !denied || !errors.Is(err, ErrNoInterface) {
		t.Errorf("Err() = %v, want it to match errPrivilege and ErrNoInterface", err)
	}
	operations := strings.Join(k.ops, "\n")
	tries := strings.Count(operations, "192.0.2.8/32")
	if tries != 1 {
		t.Errorf("%d attempts at the refused change, want 1", tries)
	}
}

func TestKernelWithoutTagsIsUnsupported(t *testing.T) {
	k := newFakeKernel("eth0")
	k.ignores = []addressTag{tagByProtocol, tagByMetric}
	got := reconcile(t, k, address("eth0", "192.0.2.9/24"))
	var unsupported *UnsupportedError
	err := got.Err()
	if !errors.As(err, &unsupported) || !errors.Is(err, errors.ErrUnsupported) {
		t.Fatalf("Err() = %v, want an UnsupportedError", err)
	}
	if !strings.Contains(unsupported.Feature, "IFA_PROTO") || !strings.Contains(unsupported.Remedy, "4.18") {
		t.Errorf("feature %q, remedy %q, want them to name IFA_PROTO and 4.18", unsupported.Feature, unsupported.Remedy)
	}
	if len(k.held) > 0 || len(got.Added) > 0 {
		t.Errorf("held %v, added %v, want none", k.held, got.Added)
	}
}

func TestOlderKernelStoresTheOwnerAsMetric(t *testing.T) {
	k := newFakeKernel("eth0")
	k.ignores = []addressTag{tagByProtocol}
	first := address("eth0", "192.0.2.9/24")
	second := address("eth0", "192.0.2.10/24")
	for _, desired := range [][]Address{{first}, {first, second}, {second}, {}} {
		result := reconcile(t, k, desired...)
		if err := result.Err(); err != nil {
			t.Fatal(err)
		}
		if len(k.held) != len(desired) {
			t.Errorf("held %v, want %v", k.held, desired)
		}
	}
}

func TestRemovingAPrimaryKeepsItsSecondaries(t *testing.T) {
	primary := address("eth0", "192.0.2.8/24")
	foreign := address("eth0", "192.0.2.1/24")
	ours := address("eth0", "192.0.2.9/24")
	tests := []struct {
		name      string
		noPromote bool
		foreign   bool
		want      []Address
		failure   string
	}{
		{
			name:      "promoted",
			noPromote: false,
			foreign:   true,
			want:      []Address{foreign, ours},
		},
		{
			name:      "ours are put back where nothing can be promoted",
			noPromote: true,
			foreign:   false,
			want:      []Address{ours},
		},
		{
			name:      "a foreign one is not sacrificed",
			noPromote: true,
			foreign:   true,
			want:      []Address{foreign, primary, ours},
			failure:   "removing address 192.0.2.8/24 on eth0: the kernel would remove 192.0.2.1/24 with it",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			k := newFakeKernel("eth0")
			k.noPromote = test.noPromote
			_ = k.put(primary, Protocol)
			if test.foreign {
				_ = k.put(foreign, noTag)
			}
			_ = k.put(ours, Protocol)
			result := reconcile(t, k, ours)
			var got []Address
			for _, p := range result.Present {
				got = append(got, p.Address)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("present %v, want %v", got, test.want)
			}
			err := result.Err()
			if test.failure == "" && err != nil {
				t.Errorf("failure %q, want none", err)
			}
			if failure := fmt.Sprint(err); !strings.HasPrefix(failure, test.failure) {
				t.Errorf("failure %q, want %q", failure, test.failure)
			}
			if k.promoted {
				t.Error("promote_secondaries stays switched on")
			}
		})
	}
}

func TestAddressRemovedByAnotherProgramIsReported(t *testing.T) {
	k := newFakeKernel("eth0")
	k.beforeRead = func(k *fakeKernel) { k.held = nil }
	got := reconcile(t, k, address("eth0", "192.0.2.9/24"))
	want := "adding address 192.0.2.9/24 on eth0: " +
		"added 3 times, but another program removes it (remedy: stop that program)"
	err := got.Err()
	if err == nil || err.Error() != want || len(got.Added) > 0 {
		t.Errorf("Err() = %v, added %v, want %q, none", err, got.Added, want)
	}
}

func TestReconcileEndsAtTheDesiredState(t *testing.T) {
	names := []string{"eth0", "eth1"}
	drawAddress := rapid.Custom(func(t *rapid.T) Address {
		subnet := byte(rapid.IntRange(0, 1).Draw(t, "net"))
		host := byte(rapid.IntRange(1, 6).Draw(t, "host"))
		addr := netip.AddrFrom4([4]byte{10, 0, subnet, host})
		ifname := rapid.SampledFrom(names).Draw(t, "interface")
		bits := rapid.SampledFrom([]int{24, 32}).Draw(t, "bits")
		return Address{Interface: ifname, Prefix: netip.PrefixFrom(addr, bits)}
	})
	rapid.Check(t, func(t *rapid.T) {
		k := newFakeKernel(names...)
		foreign := map[Address]bool{}
		actual := rapid.SliceOfN(drawAddress, 0, 10).Draw(t, "actual")
		for _, addr := range actual {
			tag := rapid.SampledFrom([]uint8{0, 2, Protocol}).Draw(t, "tag")
			err := k.put(addr, tag)
			if err == nil && tag != Protocol {
				foreign[addr] = true
			}
		}
		desired := rapid.SliceOfN(drawAddress, 0, 8).Draw(t, "desired")
		a := &Addresses{kernel: k}
		reconcile := a.Reconcile
		if rapid.Bool().Draw(t, "remove first") {
			reconcile = func(ctx context.Context, desired []Address) (AddressResult, error) {
				return reconcileInSteps(ctx, a, desired, func(string) {})
			}
		}
		result, err := reconcile(t.Context(), desired)
		if err != nil || result.Err() != nil {
			t.Fatalf("Reconcile: %v, %v", err, result.Err())
		}
		want := map[Address]bool{} // true: ours
		for addr := range foreign {
			want[addr] = false
		}
		for _, addr := range desired {
			want[addr] = !foreign[addr]
		}
		got := map[Address]bool{}
		for _, p := range result.Present {
			got[p.Address] = p.Ours
		}
		if diff := cmp.Diff(want, got, cmpAddresses); diff != "" {
			t.Fatalf("addresses and whether they are ours (-want +got):\n%s", diff)
		}
		k.ops = nil
		if _, err := a.Reconcile(t.Context(), desired); err != nil || len(k.ops) > 0 {
			t.Fatalf("second Reconcile: error %v, operations %v, want none", err, k.ops)
		}
	})
}
