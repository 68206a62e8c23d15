package simulate

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

// host is a machine that uses the file.
type host struct {
	name string
	own  map[string]netip.Addr // by interface
}

var hosts = []host{newHost("lvs1", 1), newHost("lvs2", 2)}

func newHost(name string, last byte) host {
	return host{name, map[string]netip.Addr{
		"eth0": netip.AddrFrom4([4]byte{192, 0, 2, last}),
		"eth1": netip.AddrFrom4([4]byte{198, 51, 100, last}),
	}}
}

// interfaces are the interfaces that each host has.
var interfaces = []string{"lo", "eth0", "eth1", "eth2"}

// Values of the argument runs of host.load.
const (
	toCheck = false
	toRun   = true
)

func (h host) load(text string, runs bool) (*config.Config, error) {
	return load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{
		Hostname: func() (string, error) { return h.name, nil },
		Addresses: func() ([]load.HostAddress, error) {
			var all []load.HostAddress
			for name, addr := range h.own {
				all = append(all, load.HostAddress{
					Interface: net.Interface{Name: name},
					Prefix:    netip.PrefixFrom(addr, 24),
				})
			}
			return all, nil
		},
		Interfaces:      func() ([]string, error) { return interfaces, nil },
		Awaited:         func(string) bool { return true },
		RequireDirector: runs,
	})
}

// node returns the host as it runs with the file. It has no routers if the host refuses the
// file.
func (h host) node(text string) *node {
	n := &node{name: h.name}
	cfg, err := h.load(text, toRun)
	if err != nil {
		return n
	}
	for _, r := range desired.Routers(cfg) {
		i := slices.IndexFunc(cfg.VRRP, func(v config.VRRP) bool { return v.Name == r.Name })
		block := cfg.VRRP[i]
		source := h.own[r.Interface]
		// Only the owner of a virtual address may send from it.
		forbidden := r.Priority != vrrp.OwnerPriority && slices.Contains(r.Addresses, source)
		if !source.IsValid() || forbidden {
			continue
		}
		var factors []track.Factor
		for _, t := range cfg.Trackers(block) {
			f := t.Factor()
			f.Status = track.Up
			if !slices.Contains(interfaces, t.Subject) {
				f.Status = track.Down
			}
			factors = append(factors, f)
		}
		const late = true
		effective := track.Effective(r.Priority, factors, track.EffectivePriority{}, late)
		r.Priority = effective.Priority
		if !effective.Eligible {
			r.Ineligible = vrrp.ReasonTracker
		}
		n.routers = append(n.routers, &router{cfg: r, source: source})
	}
	return n
}

// firstFailure runs all hosts with the file, and lets each fail and return. It returns the first
// election without exactly one master; empty if there is none.
func firstFailure(text string) string {
	var nodes []*node
	for _, h := range hosts {
		nodes = append(nodes, h.node(text))
	}
	s := newSegment(nodes...)
	settleAndCheck := func(when string) string {
		s.run(20 * time.Second)
		for _, name := range routerNames(text) {
			if masters := s.masters(name); len(masters) != 1 {
				return fmt.Sprintf("%s: %d masters of %s", when, len(masters), name)
			}
		}
		return ""
	}
	for _, n := range nodes {
		s.start(n)
	}
	if wrong := settleAndCheck("all alive"); wrong != "" {
		return wrong
	}
	for _, n := range nodes {
		s.kill(n)
		if wrong := settleAndCheck("without " + n.name); wrong != "" {
			return wrong
		}
		s.start(n)
		if wrong := settleAndCheck("again with " + n.name); wrong != "" {
			return wrong
		}
	}
	return ""
}

var named = regexp.MustCompile(`(?m)^name = "(r\d)"`)

func routerNames(text string) (all []string) {
	for _, m := range named.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

// check returns the result of haldir check on a host.
func (h host) check(text string) (refused bool, said []string) {
	cfg, err := h.load(text, toCheck)
	if err != nil {
		return true, []string{err.Error()}
	}
	refused = len(cfg.Faults) > 0
	for _, w := range slices.Concat(cfg.Faults, cfg.Warnings) {
		said = append(said, w.Message)
	}
	var own []netip.Addr
	if cfg.Directs() {
		own = slices.Collect(maps.Values(h.own))
	}
	_, problems := Elections(cfg, own, desired.Routers)
	for _, p := range problems {
		if !p.Unsure {
			refused = true
		}
		said = append(said, p.Message)
	}
	return refused, said
}

// correctFile generates a correct configuration.
func correctFile(t *rapid.T) string {
	const block = `[[vrrp]]
name = "r%d"
interface = "eth0"
router_id = %d
addresses = ["192.0.2.10%d/24"]
`
	pick := func(label string, choices ...string) string {
		return rapid.SampledFrom(choices).Draw(t, label)
	}
	maybe := func(label, line string) string { return pick(label, "", line) }

	var text strings.Builder
	routers := rapid.IntRange(1, 2).Draw(t, "routers")
	for i := range routers {
		fmt.Fprintf(&text, block, i, i+1, i)
		priorities := []string{"{ lvs1 = 150, lvs2 = 100 }", "{ lvs1 = 100, lvs2 = 150 }", "{ lvs1 = 255, lvs2 = 100 }"}
		fmt.Fprintf(&text, "priority = %s\n", pick("priority", priorities...))
		text.WriteString(maybe("peers", "peers = [\"192.0.2.1\", \"192.0.2.2\"]\n"))
		text.WriteString(maybe("interval", "interval = \"100ms\"\n"))
		text.WriteString(maybe("preempt", "preempt = false\n"))
		trackers := []string{
			"",
			"track = [{ interface = \"eth1\" }]\n",
			"track = [{ interface = \"eth1\", weight = -60 }]\n",
			"track = [{ interface = \"eth1\", weight = 60 }]\n",
		}
		text.WriteString(pick("track", trackers...))
	}
	grouped := routers == 2 && rapid.Bool().Draw(t, "group")
	if grouped {
		text.WriteString("[[sync_group]]\nname = \"all\"\nmembers = [\"r0\", \"r1\"]\n")
	}
	return text.String()
}

// mistakes are small changes of a correct file.
var mistakes = map[string]struct{ right, wrong string }{
	"the other node as the only peer":   {`"192.0.2.1", "192.0.2.2"`, `"192.0.2.2"`},
	"the first node as the only peer":   {`"192.0.2.1", "192.0.2.2"`, `"192.0.2.1"`},
	"a peer misspelt":                   {`"192.0.2.1", "192.0.2.2"`, `"192.0.2.1", "192.0.2.22"`},
	"both peers misspelt":               {`"192.0.2.1", "192.0.2.2"`, `"192.0.2.11", "192.0.2.12"`},
	"a virtual address as a peer":       {`"192.0.2.1", "192.0.2.2"`, `"192.0.2.1", "192.0.2.100"`},
	"a node in another case":            {`lvs2 =`, `LVS2 =`},
	"a node misspelt":                   {`lvs2 =`, `lsv2 =`},
	"a node by its long name":           {`lvs2 =`, `"lvs2.example.org" =`},
	"a node by its address":             {`lvs2 =`, `"192.0.2.2" =`},
	"a node left out":                   {`, lvs2 = 100`, ``},
	"the name of one node for both":     {`[[vrrp]]`, "[node]\nname = \"lvs1\"\n[[vrrp]]"},
	"the name of none":                  {`[[vrrp]]`, "[node]\nname = \"lvs\"\n[[vrrp]]"},
	"equal priorities":                  {`150`, `100`},
	"two owners":                        {`100 }`, `255 }`},
	"one number":                        {`{ lvs1 = 150, lvs2 = 100 }`, `100`},
	"another interface":                 {`interface = "eth0"`, `interface = "eth1"`},
	"an interface without an address":   {`interface = "eth0"`, `interface = "eth2"`},
	"an interface misspelt":             {`interface = "eth0"`, `interface = "eht0"`},
	"a tracked interface misspelt":      {`interface = "eth1"`, `interface = "eht1"`},
	"a weight too small":                {`60`, `6`},
	"a node's address as a virtual one": {`192.0.2.100/24`, `192.0.2.1/24`},
	"one address twice":                 {`192.0.2.101/24`, `192.0.2.100/24`},
	"one router_id twice":               {`router_id = 2`, `router_id = 1`},
}

// TestNearMissesAreNotAccepted puts mistakes into correct files, and runs all hosts with
// the result. If that ends with two masters, at least one host must refuse the file; if it
// ends with none, at least one must report a problem. No host may refuse a file that works.
func TestNearMissesAreNotAccepted(t *testing.T) {
	names := slices.Sorted(maps.Keys(mistakes))
	rapid.Check(t, func(t *rapid.T) {
		text := correctFile(t)
		known := map[string][]string{}
		for _, h := range hosts {
			refused, said := h.check(text)
			wrong := firstFailure(text)
			if wrong != "" || refused {
				t.Fatalf("a right file: %s; refused on %s: %v %q\n%s", wrong, h.name, refused, said, text)
			}
			known[h.name] = said
		}
		count := rapid.IntRange(1, 2).Draw(t, "mistakes")
		for range count {
			const once, everywhere = 1, -1
			name := rapid.SampledFrom(names).Draw(t, "mistake")
			times := rapid.SampledFrom([]int{once, everywhere}).Draw(t, "times")
			text = strings.Replace(text, mistakes[name].right, mistakes[name].wrong, times)
		}
		if count > 1 && strings.Contains(text, "priority = 100") {
			t.Skip("no host is named, so none knows that this is about itself")
		}
		wrong := firstFailure(text)
		refusals, newMessages := 0, 0
		for _, h := range hosts {
			refused, said := h.check(text)
			if refused {
				refusals++
			}
			for _, message := range said {
				if !slices.Contains(known[h.name], message) {
					newMessages++
				}
			}
		}
		works := wrong == ""
		splitBrainAccepted := strings.Contains(wrong, "2 masters") && refusals == 0
		failsSilently := !works && newMessages == 0
		mayBeHidden := count > 1 || strings.Contains(text, "sync_group") // by another mistake, or by the group
		switch {
		case splitBrainAccepted, failsSilently:
			t.Fatalf("%s; %d hosts refuse it, %d new messages\n%s", wrong, refusals, newMessages, text)
		case works && refusals > 0 && !mayBeHidden:
			t.Fatalf("it works, but %d hosts refuse it\n%s", refusals, text)
		}
	})
}
