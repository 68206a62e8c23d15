package netif

import (
	"context"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// fakeRouting has routes and rules in memory.
type fakeRouting struct {
	routes []heldRoute
	rules  []heldRule
	refuse map[string]error
	lose   bool // additions succeed, but have no effect
}

func (k *fakeRouting) readRoutes(_ context.Context, contested map[routeKey]bool) ([]heldRoute, error) {
	hidden := func(h heldRoute) bool { return !h.ours && !contested[h.key()] }
	return slices.DeleteFunc(slices.Clone(k.routes), hidden), nil
}

func (k *fakeRouting) readRules(context.Context) ([]heldRule, error) {
	return slices.Clone(k.rules), nil
}

func (k *fakeRouting) setRoute(r VirtualRoute, where placement) error {
	if err := k.refuse[r.String()]; err != nil {
		return err
	}
	if k.lose {
		return nil
	}
	i := slices.IndexFunc(k.routes, func(h heldRoute) bool { return h.key() == r.key() })
	exists := i >= 0
	switch {
	case exists && where.replace:
		k.routes[i] = heldRoute{VirtualRoute: r, ours: true}
	case exists:
		return fs.ErrExist
	default:
		k.routes = append(k.routes, heldRoute{VirtualRoute: r, ours: true})
	}
	return nil
}

func (k *fakeRouting) removeRoute(r VirtualRoute) error {
	k.routes = slices.DeleteFunc(k.routes, func(h heldRoute) bool {
		return h.VirtualRoute == r
	})
	return nil
}

func (k *fakeRouting) addRule(r VirtualRule) error {
	k.rules = append(k.rules, heldRule{VirtualRule: r, ours: true})
	return nil
}

func (k *fakeRouting) removeRule(r VirtualRule) error {
	k.rules = slices.DeleteFunc(k.rules, func(h heldRule) bool { return h.VirtualRule == r })
	return nil
}

var drawRoute = rapid.Custom(func(t *rapid.T) VirtualRoute {
	destinations := []string{"0.0.0.0/0", "203.0.113.0/24", "198.51.100.0/24"}
	destination := rapid.SampledFrom(destinations).Draw(t, "to")
	gateway := rapid.SampledFrom([]string{"192.0.2.1", "192.0.2.2"}).Draw(t, "via")
	return VirtualRoute{
		Kind:        Unicast,
		Destination: netip.MustParsePrefix(destination),
		Gateway:     netip.MustParseAddr(gateway),
		Interface:   rapid.SampledFrom([]string{"", "eth0"}).Draw(t, "dev"),
		Table:       rapid.SampledFrom([]int{MainTable, 100}).Draw(t, "table"),
		Metric:      rapid.IntRange(0, 1).Draw(t, "metric"),
	}
})

var drawRule = rapid.Custom(func(t *rapid.T) VirtualRule {
	return VirtualRule{
		Table:    rapid.IntRange(100, 101).Draw(t, "table"),
		Priority: rapid.IntRange(1, 3).Draw(t, "priority"),
	}
})

// drawKernel returns a kernel with random routes and rules, some of which are ours.
func drawKernel(t *rapid.T) *fakeRouting {
	kernel := &fakeRouting{}
	taken := map[routeKey]bool{}
	routes := rapid.SliceOfN(drawRoute, 0, 5).Draw(t, "present")
	for _, r := range routes {
		r.Interface = "eth0"
		if !taken[r.key()] {
			taken[r.key()] = true
			ours := rapid.Bool().Draw(t, "ours")
			kernel.routes = append(kernel.routes, heldRoute{VirtualRoute: r, ours: ours})
		}
	}
	rules := rapid.SliceOfN(drawRule, 0, 3).Draw(t, "rules present")
	for i, r := range rules {
		r.Priority += 10 * i // so that no two rules are the same
		ours := rapid.Bool().Draw(t, "our rule")
		kernel.rules = append(kernel.rules, heldRule{VirtualRule: r, ours: ours})
	}
	return kernel
}

// foreign lists the routes and rules of other programs.
func (k *fakeRouting) foreign() string {
	text := ""
	for _, h := range k.routes {
		if !h.ours {
			text += h.String() + "\n"
		}
	}
	for _, h := range k.rules {
		if !h.ours {
			text += h.String() + "\n"
		}
	}
	return text
}

// TestRoutingMatchesDesired verifies for random routes and rules: all desired ones
// exist or have failed, those of other programs are unchanged, our other ones are removed, and a second
// call changes nothing.
func TestRoutingMatchesDesired(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		kernel := drawKernel(t)
		director := Director{routingKernel: kernel}
		before := kernel.foreign()
		desired := Routing{
			Routes: rapid.SliceOfN(drawRoute, 0, 5).Draw(t, "wanted"),
			Rules:  rapid.SliceOfN(drawRule, 0, 3).Draw(t, "rules"),
		}
		result, err := director.SetRouting(t.Context(), desired)
		if err != nil {
			t.Fatal(err)
		}
		if after := kernel.foreign(); after != before {
			t.Errorf("of other programs:\n%swant\n%s", after, before)
		}
		wanted := map[routeKey]VirtualRoute{}
		for _, d := range slices.Backward(desired.Routes) { // so that the first route with a key wins
			wanted[d.key()] = d
		}
		for _, d := range wanted {
			there := slices.ContainsFunc(kernel.routes, func(h heldRoute) bool { return h.satisfies(d) })
			named := slices.ContainsFunc(result.Failed, func(e *ChangeError) bool {
				return e.What == "route "+d.String()
			})
			if there == named { // exactly one must be true
				t.Errorf("%s: there %v, named as failed %v", d, there, named)
			}
		}
		for _, h := range kernel.routes {
			_, isWanted := wanted[h.key()]
			if h.ours && !isWanted {
				t.Errorf("left over: %s", h)
			}
		}
		again, err := director.SetRouting(t.Context(), desired)
		if err != nil || len(again.Added) > 0 || len(again.Removed) > 0 {
			t.Errorf("the second time: %+v, %v", again, err)
		}
	})
}

func TestLostRoutingChangeIsReported(t *testing.T) {
	kernel := &fakeRouting{lose: true}
	d := VirtualRoute{Destination: netip.MustParsePrefix("203.0.113.0/24"), Interface: "eth0"}
	director := Director{routingKernel: kernel}
	result, err := director.SetRouting(t.Context(), Routing{Routes: []VirtualRoute{d}})
	if err != nil {
		t.Fatal(err)
	}
	if len(result.Failed) != 1 || !strings.Contains(result.Failed[0].Error(), "did not keep") {
		t.Errorf("result %+v, want the error that the route did not stay", result)
	}
}

func TestAddRoutingOnlyAdds(t *testing.T) {
	to := func(prefix string) VirtualRoute {
		return VirtualRoute{Destination: netip.MustParsePrefix(prefix), Interface: "eth0"}.withDefaults()
	}
	old := heldRule{Table: 1, Priority: 1, ours: true}
	foreign := heldRule{Table: 2, Priority: 2, ours: false}
	kernel := &fakeRouting{rules: []heldRule{old, foreign}}
	director := Director{routingKernel: kernel}
	fresh := Routing{
		Routes: []VirtualRoute{to("203.0.113.0/24")},
		Rules:  []VirtualRule{foreign.VirtualRule, {Table: 3, Priority: 3}},
	}
	added, all := director.AddRouting(t.Context(), fresh)
	want := []string{"route 203.0.113.0/24 dev eth0", "rule lookup 3 priority 3"}
	if !all || !slices.Equal(added, want) || len(kernel.rules) != 3 {
		t.Errorf("added %q, all %v, rules %v; want %q besides the old rules", added, all, kernel.rules, want)
	}
	added, all = director.AddRouting(t.Context(), fresh)
	if all || len(added) > 0 {
		t.Errorf("added %q, all %v, although the route exists", added, all)
	}
}
