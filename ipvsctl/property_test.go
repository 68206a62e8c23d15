package ipvsctl_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// The generators draw from few keys, so that tables overlap.

// drawOneOf draws one of the values.
func drawOneOf[T any](t *rapid.T, label string, values ...T) T {
	return rapid.SampledFrom(values).Draw(t, label)
}

// drawInt draws a number from low to high, inclusive.
func drawInt(t *rapid.T, label string, low, high int) int {
	return rapid.IntRange(low, high).Draw(t, label)
}

func drawKey(t *rapid.T) ipvsctl.ServiceKey {
	family := drawOneOf(t, "family", ipvsctl.IPv4, ipvsctl.IPv6)
	if rapid.Bool().Draw(t, "by mark") {
		mark := drawInt(t, "mark", 1, 3)
		return ipvsctl.ServiceKey{FWMark: uint32(mark), Family: family}
	}
	return ipvsctl.ServiceKey{
		Protocol: drawOneOf(t, "protocol", ipvsctl.TCP, ipvsctl.UDP, ipvsctl.SCTP),
		Address:  drawAddress(t, family),
		Port:     drawOneOf[uint16](t, "port", 80, 443),
	}
}

func drawAddress(t *rapid.T, family ipvsctl.Family) netip.Addr {
	last := byte(drawInt(t, "address", 1, 3))
	if family == ipvsctl.IPv6 {
		return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: last})
	}
	return netip.AddrFrom4([4]byte{192, 0, 2, last})
}

func drawService(t *rapid.T, key ipvsctl.ServiceKey) ipvsctl.Service {
	schedulers := rapid.SampledFrom([]string{"", "wlc", "rr", "sh", "mh"})
	s := ipvsctl.Service{Key: key, Scheduler: schedulers.Draw(t, "scheduler")}
	if s.Scheduler == "sh" || s.Scheduler == "mh" {
		s.Flags = ipvsctl.SchedFlags(drawInt(t, "flags", 0, 7))
	}
	if rapid.Bool().Draw(t, "persistent") {
		seconds := drawInt(t, "persistence", 1, 300)
		s.Persistence = time.Duration(seconds) * time.Second
		s.PersistencePrefix = drawOneOf[uint8](t, "prefix", 0, 24, 32)
		s.Engine = drawOneOf(t, "engine", "", "sip")
	}
	if key.FWMark != 0 || key.Protocol == ipvsctl.UDP {
		s.OnePacket = rapid.Bool().Draw(t, "one packet")
	}
	for range drawInt(t, "destinations", 0, 4) {
		d := drawDest(t, key)
		if !hasDest(s, d.Key) {
			s.Dests = append(s.Dests, d)
		}
	}
	return s
}

func hasDest(s ipvsctl.Service, key ipvsctl.DestKey) bool {
	for _, d := range s.Dests {
		if d.Key == key {
			return true
		}
	}
	return false
}

func drawDest(t *rapid.T, service ipvsctl.ServiceKey) ipvsctl.Dest {
	d := ipvsctl.Dest{
		Forward: drawOneOf(t, "forward", ipvsctl.DR, ipvsctl.TUN, ipvsctl.NAT, ipvsctl.Local),
		Weight:  uint32(drawInt(t, "weight", 0, ipvsctl.MaxWeight)),
		Upper:   uint32(drawInt(t, "upper", 0, 3)),
	}
	d.Lower = uint32(drawInt(t, "lower", 0, int(d.Upper)))
	family := service.AddressFamily()
	d.Key.Port = service.Port
	switch d.Forward {
	case ipvsctl.NAT:
		d.Key.Port = drawOneOf[uint16](t, "destination port", 80, 8080)
	case ipvsctl.TUN:
		family = drawOneOf(t, "destination family", ipvsctl.IPv4, ipvsctl.IPv6)
		d.Tunnel = drawOneOf(t, "tunnel",
			ipvsctl.Tunnel{},
			ipvsctl.Tunnel{Type: ipvsctl.GUE, Port: 6080},
			ipvsctl.Tunnel{Type: ipvsctl.GUE, Port: 6081, Flags: ipvsctl.TunnelRemoteChecksum},
			ipvsctl.Tunnel{Type: ipvsctl.GRE, Flags: ipvsctl.TunnelChecksum},
		)
	}
	d.Key.Address = drawAddress(t, family)
	return d
}

func drawTable(t *rapid.T, label string) ipvsctl.Table {
	upToSixKeys := rapid.SliceOfNDistinct(rapid.Custom(drawKey), 0, 6, rapid.ID[ipvsctl.ServiceKey])
	keys := upToSixKeys.Draw(t, label)
	table := make(ipvsctl.Table, len(keys))
	for i, key := range keys {
		table[i] = drawService(t, key)
	}
	return table
}

// fakeWith returns a Fake with the table.
func fakeWith(t *rapid.T, table ipvsctl.Table) *ipvstest.Fake {
	fake := ipvstest.NewFake()
	apply(t, fake, ipvsctl.Plan(table, nil, nil))
	return fake
}

func apply(t *rapid.T, fake *ipvstest.Fake, ops []ipvsctl.Op) {
	t.Helper()
	errs := fake.Apply(t.Context(), ops)
	for i, err := range errs {
		if err != nil {
			t.Fatalf("%v: %v", ops[i], err)
		}
	}
}

func read(t *rapid.T, fake *ipvstest.Fake) ipvsctl.LiveTable {
	t.Helper()
	live, err := fake.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return live
}

func wantTable(t *rapid.T, want ipvsctl.Table, live ipvsctl.LiveTable) {
	t.Helper()
	if diff := cmp.Diff(want.Canonical(), live.Table(), comparer); diff != "" {
		t.Fatalf("unexpected table (-want +got):\n%s", diff)
	}
}

func TestPlanTurnsAnyTableIntoAnyOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := drawTable(t, "first")
		fake := fakeWith(t, table)
		for range drawInt(t, "steps", 1, 4) {
			before := read(t, fake)
			table = drawTable(t, "next")
			if err := table.Validate(); err != nil {
				t.Fatalf("the generator drew an invalid table: %v", err)
			}
			ops := ipvsctl.Plan(table, before, ownsAll)
			wantOrder(t, ops)
			wantNoReplacement(t, ops, before, table.Canonical())
			apply(t, fake, ops)
			after := read(t, fake)
			wantTable(t, table, after)
			if again := ipvsctl.Plan(table, after, ownsAll); len(again) != 0 {
				t.Fatalf("a second plan is %v, want nothing", again)
			}
		}
	})
}

// wantOrder checks that a service comes before its destinations, and that no addition or update comes after the first
// deletion.
func wantOrder(t *rapid.T, ops []ipvsctl.Op) {
	t.Helper()
	destsChanged := map[ipvsctl.ServiceKey]bool{}
	// Additions and updates are phase 0.
	phaseOf := map[ipvsctl.OpKind]int{ipvsctl.DeleteDest: 1, ipvsctl.DeleteService: 2}
	phase := 0
	for _, op := range ops {
		now := phaseOf[op.Kind]
		if now < phase {
			t.Fatalf("%v comes after a deletion", op)
		}
		phase = now
		switch {
		case op.Kind.OnDest():
			destsChanged[op.Service.Key] = true
		case destsChanged[op.Service.Key]:
			t.Fatalf("%v comes after an operation on its destinations", op)
		}
	}
}

// wantNoReplacement checks that no entry of both tables is added or deleted.
func wantNoReplacement(t *rapid.T, ops []ipvsctl.Op, before ipvsctl.LiveTable, after ipvsctl.Table) {
	t.Helper()
	for _, op := range ops {
		if op.Kind == ipvsctl.UpdateService || op.Kind == ipvsctl.UpdateDest {
			continue
		}
		s, inBefore := before.Find(op.Service.Key)
		sameKey := func(other ipvsctl.Service) bool { return other.Key == op.Service.Key }
		want, inAfter := slicesx.Find(after, sameKey)
		if op.Kind.OnDest() {
			inBefore = inBefore && hasDest(s.Spec(), op.Dest.Key)
			inAfter = inAfter && hasDest(want, op.Dest.Key)
		}
		if inBefore && inAfter {
			t.Fatalf("%v, which is in both tables", op)
		}
	}
}

func TestPlanNeverTouchesForeignServices(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		before := drawTable(t, "live")
		fake := fakeWith(t, before)
		desired := drawTable(t, "desired")
		upToSixKeys := rapid.SliceOfN(rapid.Custom(drawKey), 0, 6)
		mine := upToSixKeys.Draw(t, "owned")
		ours := make(map[ipvsctl.ServiceKey]bool)
		for _, k := range mine {
			ours[k] = true
		}
		owned := func(k ipvsctl.ServiceKey) bool { return ours[k] }
		live := read(t, fake)
		foreign := ipvsctl.Foreign(desired, live, owned)
		isForeign := make(map[ipvsctl.ServiceKey]bool)
		for _, k := range foreign {
			isForeign[k] = true
		}
		ops := ipvsctl.Plan(desired, live, owned)
		for _, op := range ops {
			if isForeign[op.Service.Key] {
				t.Fatalf("%v, which is foreign", op)
			}
		}
		apply(t, fake, ops)
		want := append(ipvsctl.Table{}, desired...)
		for _, s := range live {
			if isForeign[s.Key] {
				want = append(want, s.Spec())
			}
		}
		wantTable(t, want, read(t, fake))
	})
}

func TestCanonicalIsIdempotent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		once := drawTable(t, "table").Canonical()
		if diff := cmp.Diff(once, once.Canonical(), comparer); diff != "" {
			t.Fatalf("Canonical changed a canonical table (-before +after):\n%s", diff)
		}
	})
}

func TestKeyTextRoundTrips(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		k := drawKey(t)
		if back, err := ipvsctl.ParseServiceKey(k.String()); err != nil || back != k {
			t.Fatalf("ParseServiceKey(%q) = %v, %v", k, back, err)
		}
	})
}

// TestReconcileRecoversFromAnyFailures: while some operations fail, all others are executed. As soon as they no longer
// fail, the table gets its desired state.
func TestReconcileRecoversFromAnyFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fake := fakeWith(t, drawTable(t, "live"))
		r := ipvsctl.NewReconciler(fake)
		for range drawInt(t, "cycles", 1, 3) {
			desired := drawTable(t, "desired")
			fails := rapid.SliceOfN(rapid.Bool(), 16, 16).Draw(t, "fails")
			i := 0
			fake.Refuse(func(ipvsctl.Op) error {
				i++
				if fails[i%len(fails)] {
					return unix.EBUSY
				}
				return nil
			})
			result, err := r.Reconcile(t.Context(), desired, ownsAll)
			if err != nil {
				t.Fatal(err)
			}
			rest := ipvsctl.Plan(desired, read(t, fake), ownsAll)
			if len(result.Failed) != len(rest) {
				t.Fatalf("%d failures are shown, and %d operations are lacking", len(result.Failed), len(rest))
			}
			fake.Refuse(nil)
			result, err = r.Reconcile(t.Context(), desired, ownsAll)
			if err != nil || result.Err() != nil {
				t.Fatalf("without failures: %v, %v", err, result.Err())
			}
			wantTable(t, desired, read(t, fake))
			again, err := r.Reconcile(t.Context(), desired, ownsAll)
			if err != nil || len(again.Ops) != 0 {
				t.Fatalf("once more: %v, %v", again.Ops, err)
			}
		}
	})
}
