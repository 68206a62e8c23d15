package acceptance

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// trait is one way in which hosts and their config can differ from those in the manual.
type trait string

const (
	jobProxy trait = "proxy"
	jobDR    trait = "dr"
	jobNAT   trait = "nat"
	jobTUN   trait = "tun"
	jobSNAT  trait = "snat"
	jobNodes trait = "nodes" // DR, with the nodes as the real servers

	vipOnVRRP    trait = "same"    // the VIP is on the VRRP interface
	vipOnOther   trait = "dev"     // it's on another interface, which has an address in its network
	vipOnBare    trait = "bare"    // that interface has no address
	vipOnSlash32 trait = "slash32" // or only a /32 and a /128

	noFirewall trait = "open"
	stateful   trait = "stateful"

	noAlso   trait = "no-also"
	withAlso trait = "also"

	twoNodes   trait = "two"
	threeNodes trait = "three"
	threeEqual trait = "equal" // three nodes with the same priority and preempt = false

	viaMulticast trait = "multicast"
	viaPeers     trait = "peers"
	viaVMAC      trait = "vmac"

	onlyIPv4     trait = "ipv4"
	onlyIPv6     trait = "ipv6" // for the VIPs and the clients; the hosts still have IPv4
	bothFamilies trait = "both"

	plainLink trait = "plain"
	bridged   trait = "bridge"
	bonded    trait = "bond"

	clientsOnLAN  trait = "lan"
	clientsRouted trait = "routed"

	oneService    trait = "single"
	mixedServices trait = "mixed" // a second service forwards in another mode, except beside a proxy

	noGateway trait = "host"
	asGateway trait = "gateway" // the firewall forwards and masquerades only what goes from eth1 to eth0
)

// choices lists the traits that exclude each other. The trait vipOnSlash32 counts as a kind of vipOnBare.
var choices = [...][]trait{
	{jobProxy, jobDR, jobNAT, jobTUN, jobSNAT, jobNodes},
	{vipOnVRRP, vipOnOther, vipOnBare},
	{noFirewall, stateful},
	{noAlso, withAlso},
	{twoNodes, threeNodes, threeEqual},
	{viaMulticast, viaPeers, viaVMAC},
	{onlyIPv4, onlyIPv6, bothFamilies},
	{plainLink, bridged, bonded},
	{clientsOnLAN, clientsRouted},
	{oneService, mixedServices},
	{noGateway, asGateway},
}

const (
	// combined is the number of choices, at the top of the list, whose traits run in every combination.
	combined = 3
	// vipChoice is the index of the choice that says where the VIP is.
	vipChoice = 1
)

// layout has one trait for each choice. The zero value, which a row from the manual has, has no traits at all.
type layout [len(choices)]trait

func (l layout) has(traits ...trait) bool {
	return slices.ContainsFunc(traits, func(t trait) bool { return slices.Contains(l[:], t) })
}

func (l layout) generated() bool { return l != layout{} }

func (l layout) String() string {
	var names []string
	for _, t := range l {
		names = append(names, string(t))
	}
	return strings.Join(names, ",")
}

// parseLayout reads a list of traits in any order. A choice that isn't mentioned gets its first trait.
func parseLayout(text string) (l layout, err error) {
	for name := range strings.SplitSeq(text, ",") {
		t := trait(name)
		i := slices.IndexFunc(choices[:], func(c []trait) bool { return slices.Contains(c, t.kind()) })
		switch {
		case i < 0:
			return l, fmt.Errorf("%q is neither %s nor one of %v", name, vipOnSlash32, choices)
		case l[i] != "":
			return l, fmt.Errorf("a layout can't have both %s and %s", l[i], t)
		}
		l[i] = t
	}
	for i, c := range choices {
		if l[i] == "" {
			l[i] = c[0]
		}
	}
	return l, nil
}

// kind returns the trait that stands for t in choices.
func (t trait) kind() trait {
	if t == vipOnSlash32 {
		return vipOnBare
	}
	return t
}

// spread returns a layout for each combination of the first choices. It varies the other choices at random until every
// two traits that can meet do so in some layout.
func spread(seed uint64) []layout {
	random := rand.New(rand.NewPCG(seed, 0))
	layouts := []layout{{}}
	for i, c := range choices[:combined] {
		var longer []layout
		for _, l := range layouts {
			for _, l[i] = range c {
				longer = append(longer, l)
			}
		}
		layouts = longer
	}
	redraw := func(l *layout, i int) { l[i] = choices[i][random.IntN(len(choices[i]))] }
	for n := range layouts {
		for i := combined; i < len(choices); i++ {
			redraw(&layouts[n], i)
		}
	}

	for met := len(meetings(layouts)); met < possibleMeetings(); {
		l := &layouts[random.IntN(len(layouts))]
		before := *l
		redraw(l, combined+random.IntN(len(choices)-combined))
		if now := len(meetings(layouts)); now >= met {
			met = now
		} else {
			*l = before
		}
	}

	for n, l := range layouts {
		if l.has(vipOnBare) && random.IntN(2) == 0 {
			layouts[n][vipChoice] = vipOnSlash32
		}
	}
	return layouts
}

// meetings returns the pairs of traits that occur together.
func meetings(layouts []layout) map[[2]trait]bool {
	met := make(map[[2]trait]bool)
	for _, l := range layouts {
		for i, a := range l {
			for _, b := range l[i+1:] {
				met[[2]trait{a.kind(), b.kind()}] = true
			}
		}
	}
	return met
}

func possibleMeetings() (count int) {
	for i, a := range choices {
		for _, b := range choices[i+1:] {
			count += len(a) * len(b)
		}
	}
	return count
}

func TestSpreadCoversTheChoices(t *testing.T) {
	for seed := range uint64(5) {
		layouts := spread(seed)
		combinations := make(map[string]bool)
		for _, l := range layouts {
			combinations[fmt.Sprint(l[0], " ", l[1].kind(), " ", l[2])] = true
			if replayed, err := parseLayout(l.String()); replayed != l {
				t.Errorf("%v is read as %v: %v", l, replayed, err)
			}
		}
		if len(layouts) != 36 || len(combinations) != 36 {
			t.Errorf("seed %d: %d layouts with the combinations %v", seed, len(layouts), slices.Sorted(maps.Keys(combinations)))
		}
		for i, a := range choices {
			for _, first := range a {
				for _, second := range slices.Concat(choices[i+1:]...) {
					hasBoth := func(l layout) bool { return l[i].kind() == first && l.hasKind(second) }
					if !slices.ContainsFunc(layouts, hasBoth) {
						t.Errorf("seed %d: %s never meets %s", seed, first, second)
					}
				}
			}
		}
		if !slices.Equal(layouts, spread(seed)) || slices.Equal(layouts, spread(seed+1)) {
			t.Errorf("seed %d doesn't determine the layouts", seed)
		}
	}
}

func (l layout) hasKind(kind trait) bool {
	return slices.ContainsFunc(l[:], func(t trait) bool { return t.kind() == kind })
}
