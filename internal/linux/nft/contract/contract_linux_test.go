package contract

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

var addresses = []netip.Addr{netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("2001:db8::100")}

// owner sets the tables of one package for some addresses. Without addresses it removes them.
type owner func(context.Context, []netip.Addr) error

// ownerOf returns the owner that sets one rule for each address.
func ownerOf[R any](set func(context.Context, []R) error, rule func(netip.Addr) R) owner {
	return func(ctx context.Context, addresses []netip.Addr) error {
		var rules []R
		for _, a := range addresses {
			rules = append(rules, rule(a))
		}
		return set(ctx, rules)
	}
}

func onlyError[R any](set func(context.Context, []R) (bool, error)) func(context.Context, []R) error {
	return func(ctx context.Context, rules []R) error {
		_, err := set(ctx, rules)
		return err
	}
}

var web = relay.Ports{{Protocol: unix.IPPROTO_TCP, From: 80, To: 80}}

var owners = map[string]owner{
	"marks": ownerOf(onlyError(fwmark.Set), func(a netip.Addr) fwmark.Rule {
		spans := []fwmark.Span{{From: a, To: a}}
		return fwmark.Rule{Mark: 1, Protocol: unix.IPPROTO_TCP, FromPort: 80, ToPort: 80, Addresses: spans}
	}),
	"snat": ownerOf(onlyError(snat.Set), func(a netip.Addr) snat.Rule {
		ports := snat.Ports{From: 80, To: 80}
		return snat.Rule{Protocol: unix.IPPROTO_TCP, From: a, To: a, Ports: ports, Source: a, ServerPorts: []snat.Ports{ports}}
	}),
	"notrack": ownerOf(onlyError(notrack.Set), func(a netip.Addr) notrack.Rule {
		return notrack.Rule{From: a, To: a, FromPort: 80, ToPort: 80}
	}),
	"forwarding": func(ctx context.Context, addresses []netip.Addr) error {
		var interfaces []forwardguard.Interface
		for _, a := range addresses {
			networks := []netip.Prefix{netip.PrefixFrom(a, 20)}
			interfaces = append(interfaces, forwardguard.Interface{Name: "lo", IPv6: a.Is6(), ServerNetworks: networks})
		}
		_, err := forwardguard.Set(ctx, interfaces, "/nonexistent/sysctls.json")
		return err
	},
	"units": func(_ context.Context, addresses []netip.Addr) error { return nft.DropRefusals(addresses) },
	"relays": ownerOf(onlyError(relay.Set), func(a netip.Addr) relay.Relay {
		unknown := relay.Unknown{Via: a.Next(), Ports: web, Servers: []relay.Server{{Address: a.Prev(), Ports: web[0]}}}
		return relay.Relay{Address: a, In: "lo", Out: "lo", Services: web, IPVS: unknown, Watch: true}
	}),
	"hidden": ownerOf(onlyError(relay.Hide), func(a netip.Addr) relay.Hidden {
		return relay.Hidden{Address: a, In: "lo", Services: web}
	}),
	"redirects": ownerOf(netif.RealServer{}.SetRedirects, func(a netip.Addr) netif.Redirect {
		return netif.Redirect{Protocol: "tcp", Address: a, Port: 80, To: 8080}
	}),
	"clamps": ownerOf(netif.RealServer{}.SetClamps, func(a netip.Addr) netif.Clamp {
		return netif.Clamp{Address: a, Port: 80, MSS: 1400}
	}),
	"silences": ownerOf(netif.RealServer{}.SetSilences, func(netip.Addr) netif.Silence {
		return netif.Silence{Address: addresses[0]}
	}),
}

// damages are scripts for the program nft. TABLE stands for each table, and CHAIN for its first chain.
var damages = map[string]string{
	"deleted table":  "delete table TABLE",
	"flushed table":  "flush table TABLE",
	"dormant table":  "add table TABLE { flags dormant; }",
	"deleted chain":  "flush chain TABLE CHAIN\ndelete chain TABLE CHAIN",
	"other policy":   "add chain TABLE CHAIN { policy drop; }",
	"other hook":     "flush chain TABLE CHAIN\ndelete chain TABLE CHAIN\nadd chain TABLE CHAIN",
	"first rule":     "insert rule TABLE CHAIN accept",
	"last rule":      "add rule TABLE CHAIN meta mark { 1, 2 } drop",
	"foreign chain":  "add chain TABLE foreign\ninsert rule TABLE CHAIN jump foreign",
	"foreign set":    "add set TABLE foreign { type mark; }\nadd rule TABLE CHAIN meta mark @foreign drop",
	"lost addresses": "flush set TABLE SET",
}

func TestEachOwnerRepairsItsTables(t *testing.T) {
	testenv.Root(t)
	for name, set := range owners {
		t.Run(name, func(t *testing.T) {
			k := kernel{T: t, ns: testenv.NewNetns(t), program: testenv.Tool(t, "nft")}
			k.set(set, addresses)
			intact := k.nft("list ruleset")
			if changed := k.set(set, addresses); changed {
				t.Errorf("the second call changes the tables:\n%s", intact)
			}
			for damage, script := range damages {
				if strings.Contains(script, "SET") && name != "marks" {
					continue // only the marks have a constant set
				}
				k.nft(forEachTable(intact, script))
				k.set(set, addresses)
				if diff := cmp.Diff(objectsOf(intact), objectsOf(k.nft("list ruleset"))); diff != "" {
					t.Errorf("%s is not repaired (-want +got):\n%s", damage, diff)
				}
			}
			k.set(set, nil)
			if left := k.nft("list ruleset"); left != "" {
				t.Errorf("rules are left:\n%s", left)
			}
		})
	}
}

// People save their firewall with "nft list ruleset". If one of our lines didn't load, neither would the firewall.
func TestASavedRulesetLoads(t *testing.T) {
	testenv.Root(t)
	for name, set := range owners {
		t.Run(name, func(t *testing.T) {
			k := kernel{T: t, ns: testenv.NewNetns(t), program: testenv.Tool(t, "nft")}
			k.set(set, addresses)
			k.nft("flush ruleset\n" + k.nft("list ruleset"))
		})
	}
}

// kernel is the nftables of a namespace.
type kernel struct {
	*testing.T
	ns      *testenv.Netns
	program string
}

// set calls an owner, and reports whether the kernel has committed a change.
func (k kernel) set(set owner, addresses []netip.Addr) (changed bool) {
	k.Helper()
	var before, after uint32
	var errs [3]error
	k.ns.Do(k.T, func() {
		before, errs[0] = nft.Generation()
		errs[1] = set(k.Context(), addresses)
		after, errs[2] = nft.Generation()
	})
	if nft.LacksFeature(errs[1]) {
		testenv.Needs(k.T, "relay", errs[1]) // its rules need the most features
	}
	for _, err := range errs {
		testenv.Must(k.T, err)
	}
	return after != before
}

// nft runs a script, and returns its output.
func (k kernel) nft(script string) string {
	k.Helper()
	cmd := exec.Command(k.program, "--stateless", "--file", "/dev/stdin")
	cmd.Stdin = strings.NewReader(script + "\n")
	var out []byte
	var err error
	k.ns.Do(k.T, func() { out, err = cmd.CombinedOutput() })
	if err != nil {
		k.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

var (
	tableBlock  = regexp.MustCompile(`(?ms)^table (\S+ \S+) \{$(.*?)^\}`)
	objectBlock = regexp.MustCompile(`(?ms)^\t\w+ \S+ \{$.*?^\t\}|^\tflags .*?$`)
	chainName   = regexp.MustCompile(`chain (\S+)`)
	constantSet = regexp.MustCompile(`set (mark-\S+)`)
)

// forEachTable repeats a script for each table of a listing.
func forEachTable(listing, script string) string {
	var all []string
	for _, table := range tableBlock.FindAllStringSubmatch(listing, -1) {
		name, content := table[1], table[2]
		chain := chainName.FindStringSubmatch(content)[1]
		filled := strings.NewReplacer("TABLE", name, "CHAIN", chain).Replace(script)
		if set := constantSet.FindStringSubmatch(content); set != nil {
			filled = strings.ReplaceAll(filled, "SET", set[1])
		}
		all = append(all, filled)
	}
	return strings.Join(all, "\n")
}

// objectsOf returns the flags, sets and chains of a listing, in an order that does not depend on their age.
func objectsOf(listing string) (objects []string) {
	for _, table := range tableBlock.FindAllStringSubmatch(listing, -1) {
		name, content := table[1], table[2]
		for _, object := range objectBlock.FindAllString(content, -1) {
			objects = append(objects, name+object)
		}
	}
	slices.Sort(objects)
	return objects
}
