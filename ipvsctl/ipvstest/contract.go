package ipvstest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Contract tests an implementation of ipvsctl.Handle. Each call of open must return a handle on a separate,
// empty table.
func Contract(t *testing.T, open func(t *testing.T) ipvsctl.Handle) {
	tests := map[string]func(*testing.T, ipvsctl.Handle){
		"an empty table reads as empty":                       emptyTable,
		"every attribute reads back as written":               everyAttribute,
		"an update replaces every attribute in place":         updates,
		"deletions leave the rest":                            deletions,
		"each refusal has its reason":                         refusals,
		"a failure does not stop the other operations":        failuresApart,
		"thousands of operations keep their errors apart":     manyOperations,
		"only the requested services are read":                readServices,
		"a cancelled context changes nothing":                 cancelled,
		"a closed handle returns os.ErrClosed":                closed,
		"goroutines may share a handle":                       shared,
		"the reconciler converges and then has nothing to do": reconciles,
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h := open(t)
			t.Cleanup(func() { _ = h.Close() })
			test(t, h)
		})
	}
}

// timeout is the time limit of each call in the suite.
const timeout = time.Minute

// callContext returns a context that ends after timeout, or with the test.
func callContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// comparer compares addresses by ==, and treats nil and empty slices as equal.
var comparer = cmp.Options{
	cmp.Comparer(func(a, b netip.Addr) bool { return a == b }),
	cmpopts.EquateEmpty(),
}

// opsToAdd returns the operations that add a service with its destinations.
func opsToAdd(s ipvsctl.Service) []ipvsctl.Op {
	dests := s.Dests
	s.Dests = nil
	ops := []ipvsctl.Op{{Kind: ipvsctl.AddService, Service: s}}
	for _, d := range dests {
		ops = append(ops, ipvsctl.Op{Kind: ipvsctl.AddDest, Service: ipvsctl.Service{Key: s.Key}, Dest: d})
	}
	return ops
}

func mustApply(t *testing.T, h ipvsctl.Handle, ops ...ipvsctl.Op) {
	t.Helper()
	errs := h.Apply(callContext(t), ops)
	for i, err := range errs {
		if err != nil {
			t.Errorf("%v: %v", ops[i], err)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

func mustRead(t *testing.T, h ipvsctl.Handle) ipvsctl.LiveTable {
	t.Helper()
	live, err := h.Read(callContext(t))
	if err != nil {
		t.Fatalf("reading the table: %v", err)
	}
	return live
}

func wantTable(t *testing.T, h ipvsctl.Handle, want ipvsctl.Table) {
	t.Helper()
	live := mustRead(t, h)
	want, got := want.Canonical(), live.Table()
	if !reflect.DeepEqual(want, got) { // stricter than cmp, which takes long for thousands of destinations
		if diff := cmp.Diff(want, got, comparer); diff != "" {
			t.Errorf("unexpected table (-want +got):\n%s", diff)
		}
	}
	for _, s := range live {
		if s.Irregular != "" {
			t.Errorf("service %v is irregular: %s", s.Key, s.Irregular)
		}
	}
}

func emptyTable(t *testing.T, h ipvsctl.Handle) {
	wantTable(t, h, ipvsctl.Table{})
	got, err := h.ReadServices(callContext(t), []ipvsctl.ServiceKey{tcp("192.0.2.1:80")})
	if err != nil || len(got) != 0 {
		t.Errorf("ReadServices of a service that is not there = %v, %v, want nothing", got, err)
	}
}

func everyAttribute(t *testing.T, h ipvsctl.Handle) {
	for _, s := range Everything() {
		mustApply(t, h, opsToAdd(s)...)
	}
	wantTable(t, h, Everything())
}

func updates(t *testing.T, h ipvsctl.Handle) {
	plain := ipvsctl.Service{
		Key:       tcp("192.0.2.1:80"),
		Scheduler: "rr",
		Dests: []ipvsctl.Dest{
			{Key: dest("198.51.100.1:80"), Forward: ipvsctl.TUN, Weight: 1},
		},
	}
	rich := ipvsctl.Service{
		Key:               plain.Key,
		Scheduler:         "mh",
		Flags:             ipvsctl.SchedPort,
		Persistence:       time.Minute,
		PersistencePrefix: 20,
		Dests: []ipvsctl.Dest{{
			Key:     dest("198.51.100.1:80"),
			Forward: ipvsctl.TUN,
			Weight:  65535,
			Upper:   9,
			Lower:   3,
			Tunnel:  ipvsctl.Tunnel{Type: ipvsctl.GUE, Port: 6080, Flags: ipvsctl.TunnelChecksum},
		}},
	}
	mustApply(t, h, opsToAdd(plain)...)
	for _, s := range []ipvsctl.Service{rich, plain} {
		mustApply(t, h,
			ipvsctl.Op{Kind: ipvsctl.UpdateService, Service: s},
			ipvsctl.Op{Kind: ipvsctl.UpdateDest, Service: s, Dest: s.Dests[0]})
		wantTable(t, h, ipvsctl.Table{s})
	}
}

func deletions(t *testing.T, h ipvsctl.Handle) {
	table := Pools(3, 2)
	for _, s := range table {
		mustApply(t, h, opsToAdd(s)...)
	}
	mustApply(t, h,
		ipvsctl.Op{Kind: ipvsctl.DeleteDest, Service: table[0], Dest: table[0].Dests[1]},
		ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: table[1]})
	table[0].Dests = table[0].Dests[:1]
	wantTable(t, h, ipvsctl.Table{table[0], table[2]})
	// A service that is added again does not get its previous destinations back.
	bare := ipvsctl.Service{Key: table[1].Key, Scheduler: "rr"}
	mustApply(t, h, opsToAdd(bare)...)
	wantTable(t, h, ipvsctl.Table{table[0], bare, table[2]})
}

func refusals(t *testing.T, h ipvsctl.Handle) {
	existing := ipvsctl.Service{Key: tcp("192.0.2.1:80"), Scheduler: "rr"}
	existing6 := ipvsctl.Service{Key: tcp("[2001:db8::1]:80"), Scheduler: "rr"}
	missing := ipvsctl.Service{Key: tcp("192.0.2.9:80"), Scheduler: "rr"}
	existingDest := ipvsctl.Dest{Key: dest("198.51.100.1:80"), Weight: 1}
	newDest := ipvsctl.Dest{Key: dest("198.51.100.2:80"), Weight: 1}
	with := func(d ipvsctl.Dest, change func(*ipvsctl.Dest)) ipvsctl.Dest {
		change(&d)
		return d
	}
	unknownScheduler := existing
	unknownScheduler.Scheduler = "nosuch"
	newUnknown := unknownScheduler
	newUnknown.Key = missing.Key
	unknownEngine := existing
	unknownEngine.Persistence = time.Minute
	unknownEngine.Engine = "nosuch"
	mustApply(t, h, opsToAdd(existing)...)
	mustApply(t, h, opsToAdd(existing6)...)
	mustApply(t, h, ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing, Dest: existingDest})
	before := mustRead(t, h)

	lowerAboveUpper := with(newDest, func(d *ipvsctl.Dest) {
		d.Upper = 5
		d.Lower = 6
	})
	overweight := with(existingDest, func(d *ipvsctl.Dest) { d.Weight = 1 << 31 })
	portless := with(newDest, func(d *ipvsctl.Dest) {
		d.Forward = ipvsctl.TUN
		d.Tunnel.Type = ipvsctl.GUE
	})
	multicast := with(newDest, func(d *ipvsctl.Dest) { d.Key = dest("224.0.0.1:80") })
	linkLocal := with(newDest, func(d *ipvsctl.Dest) { d.Key = dest("[fe80::1]:80") })
	cases := []struct {
		op   ipvsctl.Op
		want error
	}{
		{ipvsctl.Op{Kind: ipvsctl.AddService, Service: existing}, ipvsctl.ErrExist},
		{ipvsctl.Op{Kind: ipvsctl.AddService, Service: newUnknown}, ipvsctl.ErrNoModule},
		{ipvsctl.Op{Kind: ipvsctl.UpdateService, Service: unknownScheduler}, ipvsctl.ErrNoModule},
		{ipvsctl.Op{Kind: ipvsctl.UpdateService, Service: unknownEngine}, ipvsctl.ErrNoModule},
		{ipvsctl.Op{Kind: ipvsctl.UpdateService, Service: missing}, ipvsctl.ErrNoService},
		{ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: missing}, ipvsctl.ErrNoService},
		{ipvsctl.Op{Kind: ipvsctl.AddService, Service: ipvsctl.Service{Scheduler: "rr"}}, ipvsctl.ErrInvalid},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: missing, Dest: existingDest}, ipvsctl.ErrNoService},
		{ipvsctl.Op{Kind: ipvsctl.UpdateDest, Service: missing, Dest: existingDest}, ipvsctl.ErrNoService},
		{ipvsctl.Op{Kind: ipvsctl.DeleteDest, Service: missing, Dest: existingDest}, ipvsctl.ErrNoService},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing, Dest: existingDest}, ipvsctl.ErrExist},
		{ipvsctl.Op{Kind: ipvsctl.UpdateDest, Service: existing, Dest: newDest}, ipvsctl.ErrNoDest},
		{ipvsctl.Op{Kind: ipvsctl.DeleteDest, Service: existing, Dest: newDest}, ipvsctl.ErrNoDest},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing, Dest: lowerAboveUpper}, ipvsctl.ErrRange},
		{ipvsctl.Op{Kind: ipvsctl.UpdateDest, Service: existing, Dest: overweight}, ipvsctl.ErrRange},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing, Dest: portless}, ipvsctl.ErrInvalid},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing, Dest: multicast}, ipvsctl.ErrInvalid},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing6, Dest: linkLocal}, ipvsctl.ErrInvalid},
		{ipvsctl.Op{Kind: ipvsctl.AddDest, Service: existing6, Dest: newDest}, ipvsctl.ErrInvalid},
		{ipvsctl.Op{Kind: 99, Service: existing}, ipvsctl.ErrInvalid},
	}
	for _, c := range cases {
		errs := h.Apply(callContext(t), []ipvsctl.Op{c.op})
		if len(errs) != 1 || !errors.Is(errs[0], c.want) {
			t.Errorf("%v = %v, want %v", c.op, errs, c.want)
		}
	}
	after := mustRead(t, h)
	if diff := cmp.Diff(before.Table(), after.Table(), comparer); diff != "" {
		t.Errorf("refused operations changed the table (-before +after):\n%s", diff)
	}
}

func failuresApart(t *testing.T, h ipvsctl.Handle) {
	table := Pools(2, 1)
	addFirst := opsToAdd(table[0])
	addSecond := opsToAdd(table[1])
	ops := slices.Concat(addFirst, addFirst, addSecond)
	errs := h.Apply(callContext(t), ops)
	want := []error{nil, nil, ipvsctl.ErrExist, ipvsctl.ErrExist, nil, nil}
	wantErrors(t, ops, errs, want)
	wantTable(t, h, table)
}

func manyOperations(t *testing.T, h ipvsctl.Handle) {
	// With wrr, the kernel would compute the greatest common divisor of all weights after each operation.
	s := ipvsctl.Service{Key: tcp("192.0.2.1:80"), Scheduler: "rr"}
	var ops []ipvsctl.Op
	var want []error
	ops = append(ops, opsToAdd(s)...)
	want = append(want, nil)
	for i := range 2500 {
		address := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		d := ipvsctl.Dest{Key: ipvsctl.DestKey{Address: address, Port: 80}, Weight: uint32(i)}
		s.Dests = append(s.Dests, d)
		ops = append(ops, ipvsctl.Op{Kind: ipvsctl.AddDest, Service: s, Dest: d})
		want = append(want, nil)
		if i%3 == 0 {
			ops = append(ops, ipvsctl.Op{Kind: ipvsctl.AddDest, Service: s, Dest: d})
			want = append(want, ipvsctl.ErrExist)
		}
		if i%500 == 0 {
			d.Key.Port = 81
			ops = append(ops, ipvsctl.Op{Kind: ipvsctl.DeleteDest, Service: s, Dest: d})
			want = append(want, ipvsctl.ErrNoDest)
		}
	}
	errs := h.Apply(callContext(t), ops)
	wantErrors(t, ops, errs, want)
	wantTable(t, h, ipvsctl.Table{s})
}

func wantErrors(t *testing.T, ops []ipvsctl.Op, got, want []error) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("Apply returned %d errors, want %d", len(got), len(want))
	}
	for i := range want {
		if !errors.Is(got[i], want[i]) {
			t.Errorf("operation %d, %v = %v, want %v", i, ops[i], got[i], want[i])
		}
	}
}

func readServices(t *testing.T, h ipvsctl.Handle) {
	table := Pools(3, 2)
	var keys []ipvsctl.ServiceKey
	for _, s := range table {
		mustApply(t, h, opsToAdd(s)...)
		keys = append(keys, s.Key)
	}
	missing := tcp("203.0.113.9:9")
	unsorted := []ipvsctl.ServiceKey{keys[2], missing, keys[0]}
	got, err := h.ReadServices(callContext(t), unsorted)
	if err != nil {
		t.Fatal(err)
	}
	want := ipvsctl.Table{table[0], table[2]}
	if diff := cmp.Diff(want.Canonical(), got.Table(), comparer); diff != "" {
		t.Errorf("unexpected services (-want +got):\n%s", diff)
	}
}

func cancelled(t *testing.T, h ipvsctl.Handle) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	service := Pools(1, 1)[0]
	ops := opsToAdd(service)
	errs := h.Apply(ctx, ops)
	if len(errs) != len(ops) {
		t.Fatalf("Apply = %v, want an error for each of %d operations", errs, len(ops))
	}
	for _, err := range errs {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("Apply = %v, want %v", err, context.Canceled)
		}
	}
	if _, err := h.Read(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Read = %v, want %v", err, context.Canceled)
	}
	wantTable(t, h, ipvsctl.Table{})
}

func closed(t *testing.T, h ipvsctl.Handle) {
	if err := h.Close(); err != nil {
		t.Errorf("Close = %v", err)
	}
	if _, err := h.Read(callContext(t)); !errors.Is(err, os.ErrClosed) {
		t.Errorf("Read = %v, want %v", err, os.ErrClosed)
	}
	service := Pools(1, 0)[0]
	errs := h.Apply(callContext(t), opsToAdd(service))
	if len(errs) != 1 || !errors.Is(errs[0], os.ErrClosed) {
		t.Errorf("Apply = %v, want %v", errs, os.ErrClosed)
	}
}

func shared(t *testing.T, h ipvsctl.Handle) {
	table := Pools(8, 4)
	var wg sync.WaitGroup
	errs := make([]error, len(table))
	for i, s := range table {
		wg.Go(func() {
			failures := h.Apply(callContext(t), opsToAdd(s))
			errs[i] = errors.Join(failures...)
			if _, err := h.Read(callContext(t)); err != nil {
				errs[i] = fmt.Errorf("reading: %w", err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	wantTable(t, h, table)
}

func reconciles(t *testing.T, h ipvsctl.Handle) {
	foreign := Pools(1, 1)[0]
	foreign.Key = tcp("203.0.113.1:80")
	mustApply(t, h, opsToAdd(foreign)...)
	r := ipvsctl.NewReconciler(h)
	owned := func(k ipvsctl.ServiceKey) bool { return k != foreign.Key }
	steps := []ipvsctl.Table{Everything(), Pools(5, 3), Pools(4, 4), Everything(), {}}
	for _, desired := range steps {
		for _, second := range []bool{false, true} {
			result, err := r.Reconcile(callContext(t), desired, owned)
			if err != nil || result.Err() != nil {
				t.Fatalf("Reconcile: %v, failures: %v", err, result.Err())
			}
			if second && len(result.Ops) != 0 {
				t.Errorf("reconciling again did %v, want nothing", result.Ops)
			}
			withForeign := append(slices.Clone(desired), foreign)
			wantTable(t, h, withForeign)
			got := ipvsctl.Foreign(desired, result.Live, owned)
			if diff := cmp.Diff([]ipvsctl.ServiceKey{foreign.Key}, got, comparer); diff != "" {
				t.Errorf("unexpected foreign services (-want +got):\n%s", diff)
			}
			live := mustRead(t, h)
			if diff := cmp.Diff(live.Table(), result.Live.Table(), comparer); diff != "" {
				t.Errorf("the result's table is not the live one (-live +result):\n%s", diff)
			}
		}
	}
}
