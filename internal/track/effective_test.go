package track

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/hindrance"
)

// The values of the argument late of Effective.
const (
	stillWaiting = false
	waitIsOver   = true
)

func TestJudge(t *testing.T) {
	eligible := func(priority uint8, why string) EffectivePriority {
		return EffectivePriority{Priority: priority, Eligible: true, Why: why}
	}
	required := func(s Status) Factor { return Factor{Name: "interface eth1", Status: s} }
	weighted := func(w int, s Status) Factor { return Factor{Name: "script", Weight: w, Status: s} }
	file := func(n int, s Status) Factor {
		return Factor{Name: "file", NumberFromFile: true, Number: n, Status: s}
	}
	lastResort := func(s Status) Factor {
		return Factor{Name: "interface eth1", Status: s, LastResort: true}
	}
	running := EffectivePriority{Priority: 77, Eligible: true}
	asLastResort := EffectivePriority{
		Priority:   1,
		Eligible:   true,
		LastResort: true,
		Why:        "interface eth1 is down",
	}
	tests := []struct {
		name    string
		base    uint8
		factors []Factor
		before  EffectivePriority
		late    bool
		want    EffectivePriority
	}{
		{
			name:   "none",
			base:   100,
			before: EffectivePriority{},
			late:   false,
			want:   eligible(100, ""),
		},
		{
			name:    "required up",
			base:    100,
			factors: []Factor{required(Up)},
			before:  EffectivePriority{},
			late:    false,
			want:    eligible(100, ""),
		},
		{
			name:    "required down",
			base:    100,
			factors: []Factor{required(Down)},
			before:  running,
			late:    false,
			want:    EffectivePriority{Priority: 100, Why: "interface eth1 is down"},
		},
		{
			name:    "required down on the owner",
			base:    255,
			factors: []Factor{required(Down)},
			before:  running,
			late:    false,
			want:    EffectivePriority{Priority: 255, Why: "interface eth1 is down"},
		},
		{
			name:    "last resort",
			base:    100,
			factors: []Factor{lastResort(Down), weighted(60, Up)},
			before:  running,
			late:    false,
			want: EffectivePriority{
				Priority:   1,
				Eligible:   true,
				LastResort: true,
				Why:        "interface eth1 is down, script up: +60",
			},
		},
		{
			name:    "last resort up",
			base:    100,
			factors: []Factor{lastResort(Up)},
			before:  asLastResort,
			late:    false,
			want:    eligible(100, ""),
		},
		{
			name:    "last resort on the owner",
			base:    255,
			factors: []Factor{lastResort(Down)},
			before:  running,
			late:    false,
			want:    asLastResort,
		},
		{
			name:    "last resort and required down",
			base:    100,
			factors: []Factor{lastResort(Down), required(Down)},
			before:  running,
			late:    false,
			want:    EffectivePriority{Priority: 100, Why: "interface eth1 is down, interface eth1 is down"},
		},
		{
			name:    "last resort until checked",
			base:    100,
			factors: []Factor{required(Unknown)},
			before:  asLastResort,
			late:    false,
			want:    EffectivePriority{Priority: 1, Eligible: true, LastResort: true},
		},
		{
			name:    "last resort ends, weighted unknown",
			base:    100,
			factors: []Factor{lastResort(Up), weighted(-60, Unknown)},
			before:  asLastResort,
			late:    false,
			want:    eligible(100, ""),
		},
		{
			name:    "negative up",
			base:    150,
			factors: []Factor{weighted(-60, Up)},
			before:  running,
			late:    false,
			want:    eligible(150, ""),
		},
		{
			name:    "negative down",
			base:    150,
			factors: []Factor{weighted(-60, Down)},
			before:  running,
			late:    false,
			want:    eligible(90, "script down: -60"),
		},
		{
			name:    "positive up",
			base:    150,
			factors: []Factor{weighted(60, Up)},
			before:  running,
			late:    false,
			want:    eligible(210, "script up: +60"),
		},
		{
			name:    "positive down",
			base:    150,
			factors: []Factor{weighted(60, Down)},
			before:  running,
			late:    false,
			want:    eligible(150, ""),
		},
		{
			name:    "number",
			base:    150,
			factors: []Factor{file(-20, Up)},
			before:  running,
			late:    false,
			want:    eligible(130, "file contains -20"),
		},
		{
			name:    "number of a fault",
			base:    150,
			factors: []Factor{file(-254, Up)},
			before:  running,
			late:    false,
			want:    EffectivePriority{Priority: 150, Why: "file contains -254"},
		},
		{
			name:    "number that cannot be read",
			base:    150,
			factors: []Factor{file(-20, Down)},
			before:  running,
			late:    false,
			want:    eligible(150, ""),
		},
		{
			name:    "sum clamped below",
			base:    10,
			factors: []Factor{weighted(-60, Down)},
			before:  running,
			late:    false,
			want:    eligible(2, "script down: -60"),
		},
		{
			name:    "sum clamped above",
			base:    200,
			factors: []Factor{weighted(60, Up)},
			before:  running,
			late:    false,
			want:    eligible(254, "script up: +60"),
		},
		{
			name:    "owner keeps its priority",
			base:    255,
			factors: []Factor{weighted(-60, Down), file(-9, Up)},
			before:  running,
			late:    false,
			want:    eligible(255, "script down: -60, file contains -9"),
		},

		{
			name:    "required unknown at the start",
			base:    100,
			factors: []Factor{required(Unknown)},
			before:  EffectivePriority{},
			late:    false,
			want:    EffectivePriority{Priority: 100, Waiting: true, Why: "interface eth1 not checked yet"},
		},
		{
			name:    "required unknown, late",
			base:    100,
			factors: []Factor{required(Unknown)},
			before:  EffectivePriority{},
			late:    true,
			want:    EffectivePriority{Priority: 100, Waiting: true, Why: "interface eth1 not checked yet"},
		},
		{
			name:    "required unknown on one that runs",
			base:    100,
			factors: []Factor{required(Unknown)},
			before:  running,
			late:    true,
			want:    eligible(100, ""),
		},
		{
			name:    "weighted unknown at the start",
			base:    150,
			factors: []Factor{weighted(-60, Unknown)},
			before:  EffectivePriority{},
			late:    false,
			want:    EffectivePriority{Priority: 150, Waiting: true, Why: "script not checked yet"},
		},
		{
			name:    "weighted unknown, late",
			base:    150,
			factors: []Factor{weighted(-60, Unknown)},
			before:  EffectivePriority{},
			late:    true,
			want:    eligible(90, "script not checked in time: -60"),
		},
		{
			name:    "weighted unknown on one that runs",
			base:    150,
			factors: []Factor{weighted(-60, Unknown)},
			before:  running,
			late:    false,
			want:    eligible(77, ""),
		},
		{
			name:    "weighted unknown on one that was an owner",
			base:    150,
			factors: []Factor{weighted(-60, Unknown)},
			before:  EffectivePriority{Priority: 255, Eligible: true},
			late:    false,
			want:    eligible(150, ""),
		},
		{
			name:    "one fails, one is unknown",
			base:    100,
			factors: []Factor{required(Down), weighted(-1, Unknown)},
			before:  EffectivePriority{},
			late:    false,
			want:    EffectivePriority{Priority: 100, Why: "interface eth1 is down, script not checked yet"},
		},
	}
	for _, test := range tests {
		got := Effective(test.base, test.factors, test.before, test.late)
		got.Ineligible = hindrance.Hindrance{} // see TestWhyIneligibleNamesKindAndTrackers
		got.Faulty = false                     // see TestOnlyABrokenPartIsAFault
		got.DownTrackers = hindrance.Names{}   // the same
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestOnlyABrokenPartIsAFault(t *testing.T) {
	tests := map[Factor]bool{
		{Status: Up}:                        false,
		{Status: Unknown}:                   false,
		{Status: Down}:                      true,
		{Status: Down, Weight: -1}:          true,
		{Status: Down, Weight: 1}:           true,
		{Status: Down, LastResort: true}:    true,
		{Status: Down, SetByOperator: true}: false,
		{Status: Down, NotLeader: true}:     false,
	}
	for f, want := range tests {
		f.Name = "script"
		p := Effective(100, []Factor{f}, EffectivePriority{}, stillWaiting)
		if p.Faulty != want || p.DownTrackers.Has("script") != want {
			t.Errorf("%+v: faulty is %t by %q, want %t", f, p.Faulty, p.DownTrackers.All(), want)
		}
	}
}

func drawFactors(t *rapid.T) []Factor {
	factor := rapid.Custom(func(t *rapid.T) Factor {
		return Factor{
			Name:           fmt.Sprintf("f%d", rapid.IntRange(0, 99).Draw(t, "name")),
			Status:         Status(rapid.IntRange(0, 2).Draw(t, "status")),
			Weight:         rapid.IntRange(-MaxWeight, MaxWeight).Draw(t, "weight"),
			NumberFromFile: rapid.Bool().Draw(t, "reads"),
			Number:         rapid.IntRange(-MaxWeight, MaxWeight).Draw(t, "number"),

			LastResort: rapid.Bool().Draw(t, "last resort"),
		}
	})
	return rapid.SliceOfN(factor, 0, 6).Draw(t, "factors")
}

// A tracker with a weight never turns an ordinary priority into that of an owner, or the reverse, and
// never leads to a priority that no router may advertise. An owner loses its priority only as a last
// resort.
func TestPriorityStaysInRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint8Range(1, 255).Draw(t, "base")
		before := EffectivePriority{
			Priority: rapid.Uint8().Draw(t, "before"),
			Eligible: rapid.Bool().Draw(t, "eligible"),
		}
		all := drawFactors(t)
		late := rapid.Bool().Draw(t, "late")
		got := Effective(base, all, before, late)
		if before.Eligible && before.Priority == 0 {
			return // no router has priority 0
		}
		isOwner := got.Priority == Owner
		wantOwner := base == Owner && !got.LastResort
		if got.Priority == 0 || isOwner != wantOwner {
			t.Fatalf("priority %d of base %d", got.Priority, base)
		}
	})
}

// A failure never raises the priority of a router, and never makes it eligible.
func TestAFailureNeverHelps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint8Range(1, 255).Draw(t, "base")
		all := drawFactors(t)
		for i := range all {
			all[i].Status = Up
			all[i].NumberFromFile = false
		}
		better := Effective(base, all, EffectivePriority{}, stillWaiting)
		if len(all) > 0 {
			all = slices.Clone(all)
			failing := rapid.IntRange(0, len(all)-1).Draw(t, "which")
			all[failing].Status = Down
		}
		worse := Effective(base, all, EffectivePriority{}, stillWaiting)
		becameEligible := worse.Eligible && !better.Eligible
		if worse.Priority > better.Priority || becameEligible {
			t.Fatalf("%+v became %+v by a failure", better, worse)
		}
	})
}

// The order of the trackers in the file does not matter.
func TestOrderDecidesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint8Range(1, 255).Draw(t, "base")
		all := drawFactors(t)
		a := Effective(base, all, EffectivePriority{}, waitIsOver)
		slices.Reverse(all)
		b := Effective(base, all, EffectivePriority{}, waitIsOver)
		if a.Priority != b.Priority || a.Eligible != b.Eligible || a.Waiting != b.Waiting {
			t.Fatalf("%+v in one order, %+v in the other", a, b)
		}
	})
}

// Worst and Best bound every change.
func TestChangesStayWithinTheirBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for _, f := range drawFactors(t) {
			if c := f.Change(); c < f.Worst() || c > f.Best() {
				t.Fatalf("%+v changes the priority by %d, outside of %d..%d", f, c, f.Worst(), f.Best())
			}
			if f.Fails() && !f.Disables() {
				t.Fatalf("%+v fails and cannot disable", f)
			}
		}
	})
}

func TestWhyIneligibleNamesKindAndTrackers(t *testing.T) {
	var (
		failed   = Factor{Name: "uplink", Status: Down}
		awaited  = Factor{Name: "script"}
		weighted = Factor{Name: "bonus", Status: Up, Weight: 10}
		excused  = Factor{Name: "proxy", Status: Down, LastResort: true}
		replica  = Factor{Name: "patroni", Status: Down, NotLeader: true}
	)
	tests := []struct {
		factors []Factor
		want    hindrance.Hindrance
	}{
		{[]Factor{weighted}, hindrance.Hindrance{}},
		{[]Factor{weighted, awaited}, hindrance.Of(hindrance.Starting, "script")},
		{[]Factor{awaited, failed, replica}, hindrance.Of(hindrance.Tracker, "uplink")},
		{[]Factor{weighted, excused}, hindrance.Of(hindrance.LastResort, "proxy")},
		{[]Factor{excused, replica}, hindrance.Of(hindrance.NotLeader)},
	}
	for _, test := range tests {
		got := Effective(100, test.factors, EffectivePriority{}, stillWaiting).Ineligible
		got.Detail = ""
		if got != test.want {
			t.Errorf("%+v: %#v, want %#v", test.factors, got, test.want)
		}
	}
}

func TestDeadServerIsNamedOnce(t *testing.T) {
	for _, lastResort := range []bool{false, true} {
		for _, c := range []struct {
			process, port Status
			want          []string
		}{
			{Down, Up, []string{"process haproxy"}},
			{Down, Down, []string{"process haproxy"}},
			{Up, Down, []string{"haproxy"}},
		} {
			p := Effective(150, []Factor{
				{Name: "haproxy", Status: c.port, Server: true, LastResort: lastResort},
				{Name: "process haproxy", Status: c.process, Server: true, Process: true, LastResort: lastResort},
			}, EffectivePriority{}, waitIsOver)
			if !slices.Equal(p.Ineligible.Subjects.All(), c.want) || !slices.Equal(p.DownServers.Subjects.All(), c.want) {
				t.Errorf("with %+v, got %+v and %+v", c, p.Ineligible, p.DownServers)
			}
		}
	}
}

func TestClosedPortIsNamedOnce(t *testing.T) {
	for port, want := range map[uint16][]string{80: {"port"}, 8008: {"port", "request"}} {
		p := Effective(150, []Factor{
			{Name: "port", Status: Down, Server: true, Port: 80, OnlyConnects: true},
			{Name: "request", Status: Down, Server: true, Port: port},
		}, EffectivePriority{}, waitIsOver)
		if got := p.DownServers.Subjects.All(); !slices.Equal(got, want) {
			t.Errorf("with a request to port %d, got %q, want %q", port, got, want)
		}
	}
}

func TestDeadProxyIsNamedOnce(t *testing.T) {
	process := Factor{Name: "process nginx", OfProxy: true, Process: true, Server: true, LastResort: true}
	port := Factor{Name: "port 80", OfProxy: true, Port: 80, Server: true, LastResort: true, Status: Down}
	for status, want := range map[Status]string{Down: "process nginx is down", Up: "port 80 is down"} {
		process.Status = status
		if got := Effective(100, []Factor{process, port}, EffectivePriority{}, false).Why; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
