package track

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestJudge(t *testing.T) {
	eligible := func(priority uint8, why string) EffectivePriority {
		return EffectivePriority{Priority: priority, Eligible: true, Why: why}
	}
	required := func(s Status) Factor { return Factor{Name: "interface eth1", Status: s} }
	weighted := func(w int, s Status) Factor { return Factor{Name: "script", Weight: w, Status: s} }
	file := func(n int, s Status) Factor { return Factor{Name: "file", Reads: true, Number: n, Status: s} }
	last := func(s Status) Factor { return Factor{Name: "interface eth1", Status: s, LastResort: true} }
	running := EffectivePriority{Priority: 77, Eligible: true}
	lasting := EffectivePriority{Priority: 1, Eligible: true, LastResort: true, Why: "interface eth1 down"}
	for _, test := range []struct {
		name    string
		base    uint8
		factors []Factor
		before  EffectivePriority
		late    bool
		want    EffectivePriority
	}{
		{"none", 100, nil, EffectivePriority{}, false, eligible(100, "")},
		{"required up", 100, []Factor{required(Up)}, EffectivePriority{}, false, eligible(100, "")},
		{"required down", 100, []Factor{required(Down)}, running, false,
			EffectivePriority{Priority: 100, Why: "interface eth1 down"}},
		{"required down on the owner", 255, []Factor{required(Down)}, running, false,
			EffectivePriority{Priority: 255, Why: "interface eth1 down"}},
		{"last resort", 100, []Factor{last(Down), weighted(60, Up)}, running, false,
			EffectivePriority{Priority: 1, Eligible: true, LastResort: true, Why: "interface eth1 down, script up: +60"}},
		{"last resort up", 100, []Factor{last(Up)}, lasting, false, eligible(100, "")},
		{"last resort on the owner", 255, []Factor{last(Down)}, running, false, lasting},
		{"last resort and required down", 100, []Factor{last(Down), required(Down)}, running, false,
			EffectivePriority{Priority: 100, Why: "interface eth1 down, interface eth1 down"}},
		{"last resort until checked", 100, []Factor{required(Unknown)}, lasting, false,
			EffectivePriority{Priority: 1, Eligible: true, LastResort: true}},
		{"last resort ends, weighted unknown", 100, []Factor{last(Up), weighted(-60, Unknown)}, lasting, false,
			eligible(100, "")},
		{"negative up", 150, []Factor{weighted(-60, Up)}, running, false, eligible(150, "")},
		{"negative down", 150, []Factor{weighted(-60, Down)}, running, false, eligible(90, "script down: -60")},
		{"positive up", 150, []Factor{weighted(60, Up)}, running, false, eligible(210, "script up: +60")},
		{"positive down", 150, []Factor{weighted(60, Down)}, running, false, eligible(150, "")},
		{"number", 150, []Factor{file(-20, Up)}, running, false, eligible(130, "file contains -20")},
		{"number of a fault", 150, []Factor{file(-254, Up)}, running, false,
			EffectivePriority{Priority: 150, Why: "file contains -254"}},
		{"number that cannot be read", 150, []Factor{file(-20, Down)}, running, false, eligible(150, "")},
		{"sum clamped below", 10, []Factor{weighted(-60, Down)}, running, false, eligible(2, "script down: -60")},
		{"sum clamped above", 200, []Factor{weighted(60, Up)}, running, false, eligible(254, "script up: +60")},
		{"owner keeps its priority", 255, []Factor{weighted(-60, Down), file(-9, Up)}, running, false,
			eligible(255, "script down: -60, file contains -9")},

		{"required unknown at the start", 100, []Factor{required(Unknown)}, EffectivePriority{}, false,
			EffectivePriority{Priority: 100, Waiting: true, Why: "interface eth1 not checked yet"}},
		{"required unknown, late", 100, []Factor{required(Unknown)}, EffectivePriority{}, true,
			EffectivePriority{Priority: 100, Waiting: true, Why: "interface eth1 not checked yet"}},
		{"required unknown on one that runs", 100, []Factor{required(Unknown)}, running, true, eligible(100, "")},
		{"weighted unknown at the start", 150, []Factor{weighted(-60, Unknown)}, EffectivePriority{}, false,
			EffectivePriority{Priority: 150, Waiting: true, Why: "script not checked yet"}},
		{"weighted unknown, late", 150, []Factor{weighted(-60, Unknown)}, EffectivePriority{}, true,
			eligible(90, "script not checked in time: -60")},
		{"weighted unknown on one that runs", 150, []Factor{weighted(-60, Unknown)}, running, false, eligible(77, "")},
		{"weighted unknown on one that was an owner", 150, []Factor{weighted(-60, Unknown)},
			EffectivePriority{Priority: 255, Eligible: true}, false, eligible(150, "")},
		{"one fails, one is unknown", 100, []Factor{required(Down), weighted(-1, Unknown)}, EffectivePriority{}, false,
			EffectivePriority{Priority: 100, Why: "interface eth1 down, script not checked yet"}},
	} {
		got := Judge(test.base, test.factors, test.before, test.late)
		got.Bar = hindrance.Hindrance{} // see TestBarNamesKindAndTrackers
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
	}
}

func factors(t *rapid.T) []Factor {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Factor {
		return Factor{
			Name:   fmt.Sprintf("f%d", rapid.IntRange(0, 99).Draw(t, "name")),
			Status: Status(rapid.IntRange(0, 2).Draw(t, "status")),
			Weight: rapid.IntRange(-MaxWeight, MaxWeight).Draw(t, "weight"),
			Reads:  rapid.Bool().Draw(t, "reads"),
			Number: rapid.IntRange(-MaxWeight, MaxWeight).Draw(t, "number"),

			LastResort: rapid.Bool().Draw(t, "last resort"),
		}
	}), 0, 6).Draw(t, "factors")
}

// A tracker with a weight never turns an ordinary priority into that of an owner, or the reverse, and
// never leads to a priority that no router may advertise. An owner loses its priority only as a last
// resort.
func TestPriorityStaysInRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint8Range(1, 255).Draw(t, "base")
		before := EffectivePriority{Priority: rapid.Uint8().Draw(t, "before"), Eligible: rapid.Bool().Draw(t, "eligible")}
		got := Judge(base, factors(t), before, rapid.Bool().Draw(t, "late"))
		if before.Eligible && before.Priority == 0 {
			return // no router has priority 0
		}
		if got.Priority == 0 || (got.Priority == Owner) != (base == Owner && !got.LastResort) {
			t.Fatalf("priority %d of base %d", got.Priority, base)
		}
	})
}

// A failure never raises the priority of a router, and never makes it eligible.
func TestAFailureNeverHelps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint8Range(1, 255).Draw(t, "base")
		all := factors(t)
		for i := range all {
			all[i].Status = Up
			all[i].Reads = false
		}
		better := Judge(base, all, EffectivePriority{}, false)
		if len(all) > 0 {
			all = slices.Clone(all)
			all[rapid.IntRange(0, len(all)-1).Draw(t, "which")].Status = Down
		}
		worse := Judge(base, all, EffectivePriority{}, false)
		if worse.Priority > better.Priority || (worse.Eligible && !better.Eligible) {
			t.Fatalf("%+v became %+v by a failure", better, worse)
		}
	})
}

// The order of the trackers in the file does not matter.
func TestOrderDecidesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint8Range(1, 255).Draw(t, "base")
		all := factors(t)
		a := Judge(base, all, EffectivePriority{}, true)
		slices.Reverse(all)
		b := Judge(base, all, EffectivePriority{}, true)
		if a.Priority != b.Priority || a.Eligible != b.Eligible || a.Waiting != b.Waiting {
			t.Fatalf("%+v in one order, %+v in the other", a, b)
		}
	})
}

// Worst and Best bound every change.
func TestChangesStayWithinTheirBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for _, f := range factors(t) {
			if c := f.Change(); c < f.Worst() || c > f.Best() {
				t.Fatalf("%+v changes the priority by %d, outside of %d..%d", f, c, f.Worst(), f.Best())
			}
			if f.Fails() && !f.Disables() {
				t.Fatalf("%+v fails and cannot disable", f)
			}
		}
	})
}

func TestBarNamesKindAndTrackers(t *testing.T) {
	var (
		failed   = Factor{Name: "uplink", Status: Down}
		awaited  = Factor{Name: "script"}
		weighted = Factor{Name: "bonus", Status: Up, Weight: 10}
		excused  = Factor{Name: "proxy", Status: Down, LastResort: true}
		replica  = Factor{Name: "patroni", Status: Down, Follows: true}
	)
	for _, test := range []struct {
		factors []Factor
		want    hindrance.Hindrance
	}{
		{[]Factor{weighted}, hindrance.Hindrance{}},
		{[]Factor{weighted, awaited}, hindrance.Of(hindrance.Starting, "script")},
		{[]Factor{awaited, failed, replica}, hindrance.Of(hindrance.Tracker, "uplink")},
		{[]Factor{weighted, excused}, hindrance.Of(hindrance.LastResort, "proxy")},
		{[]Factor{excused, replica}, hindrance.Of(hindrance.NotLeader)},
	} {
		if got := Judge(100, test.factors, EffectivePriority{}, false).Bar.Described(""); got != test.want {
			t.Errorf("%+v: %#v, want %#v", test.factors, got, test.want)
		}
	}
}
