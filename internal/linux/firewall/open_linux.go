package firewall

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// HowToOpen returns a command line that makes the firewall of this host accept the nodes' traffic on these paths:
// adverts, messages, and the connections between nodes that have a pair key. The command line uses the program that
// manages the rules, which HowToOpen recognizes by the chain names. The result is empty if nothing drops packets on the
// paths. HowToOpen does not follow packets through the rules, so the rules might already accept this traffic.
func HowToOpen(ctx context.Context, paths ...Path) (string, error) {
	rules, err := ReadRules(ctx)
	if err != nil {
		return "", err
	}
	found := make(map[Path][]Blocker)
	for _, p := range paths {
		all := rules.blockers(p)
		if len(all) == 0 {
			all = legacyBlockers(p)
		}
		if len(all) > 0 {
			found[p] = all
		}
	}
	return commandLine(found, append([]Match{Adverts}, Messages()...)...).String(), nil
}

// Closing returns the chains that drop everything on a path unless a rule accepts it. It leaves out those that only
// drop certain packets, such as a list of banned hosts. It includes the old iptables, whose rules it can't read.
func Closing(ctx context.Context, p Path) ([]Blocker, error) {
	rules, err := ReadRules(ctx)
	if err != nil {
		return nil, err
	}
	closing := slices.DeleteFunc(rules.blockers(p), func(b Blocker) bool { return b.drops != dropsAll })
	if len(closing) == 0 {
		return legacyBlockers(p), nil
	}
	return closing, nil
}

// ReadRules reads the nftables rules of other programs in the network namespace of this thread.
func ReadRules(ctx context.Context) (Rules, error) {
	return readChains(ctx, func(*nftables.Chain) bool { return true })
}

// readChains is like ReadRules, but only reads the wanted chains.
func readChains(ctx context.Context, wanted func(*nftables.Chain) bool) (Rules, error) {
	if !netif.NftablesLoaded() {
		return Rules{}, nil
	}
	rules, err := nft.Read(ctx, func(conn *nftables.Conn) (Rules, error) { return readRules(conn, wanted) })
	if err != nil {
		return Rules{}, fmt.Errorf("reading nftables: %w", err)
	}
	return rules, nil
}

// Rules holds the nftables rules, which include the rules of iptables-nft.
type Rules struct {
	chains []*nftables.Chain
	rules  map[nft.ChainID][][]expr.Any
	// handles has the handle of each rule, in the same order as rules.
	handles map[nft.ChainID][]uint64
	// portSets has the name of a set in place of that of a chain.
	portSets map[nft.ChainID]portSet
}

func keyOf(table *nftables.Table, chain string) nft.ChainID {
	return nft.ChainID{Family: table.Family, Table: table.Name, Name: chain}
}

var families = map[nftables.TableFamily]string{
	nftables.TableFamilyINet: "inet",
	nftables.TableFamilyIPv4: "ip",
	nftables.TableFamilyIPv6: "ip6",
}

// isOurs reports whether a table belongs to haldir. Such a table is no firewall, and may have thousands of rules.
func isOurs(table *nftables.Table) bool { return strings.HasPrefix(table.Name, "haldir") }

func readRules(conn *nftables.Conn, wanted func(*nftables.Chain) bool) (Rules, error) {
	r := Rules{
		rules:    make(map[nft.ChainID][][]expr.Any),
		handles:  make(map[nft.ChainID][]uint64),
		portSets: make(map[nft.ChainID]portSet),
	}
	all, err := conn.ListChains()
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) {
		return r, nil // this kernel has no nftables
	}
	if err != nil {
		return r, err
	}
	for _, c := range all {
		if families[c.Table.Family] == "" || isOurs(c.Table) || !wanted(c) {
			continue
		}
		rules, handles, err := nft.Rules(keyOf(c.Table, c.Name))
		if err != nil {
			return r, err
		}
		r.chains = append(r.chains, c)
		r.rules[keyOf(c.Table, c.Name)] = rules
		r.handles[keyOf(c.Table, c.Name)] = handles
		r.readPortSets(conn, c.Table, rules)
	}
	return r, nil
}

// identifier is a name that needs no quotes in a command.
var identifier = regexp.MustCompile(`^[A-Za-z_][\w.-]*$`)

// blockers returns the chains that drop packets on a path.
func (r Rules) blockers(p Path) []Blocker {
	hooks := []*nftables.ChainHook{nftables.ChainHookPrerouting, nftables.ChainHookInput}
	switch {
	case p.Out:
		hooks = []*nftables.ChainHook{nftables.ChainHookOutput, nftables.ChainHookPostrouting}
	case p.Forward:
		hooks = []*nftables.ChainHook{nftables.ChainHookForward}
	}
	otherFamily := nftables.TableFamilyIPv6
	if p.IPv6 {
		otherFamily = nftables.TableFamilyIPv4
	}

	var all []Blocker
	for _, c := range r.chains {
		if c.Hooknum == nil { // not a base chain
			continue
		}
		onPath := slices.ContainsFunc(hooks, func(h *nftables.ChainHook) bool { return *h == *c.Hooknum })
		if !onPath || c.Table.Family == otherFamily {
			continue
		}
		if !identifier.MatchString(c.Name) || !identifier.MatchString(c.Table.Name) {
			continue
		}
		b := Blocker{
			Program: r.manager(c),
			Family:  families[c.Table.Family],
			Table:   c.Table.Name,
			Name:    c.Name,
		}
		b.drops = r.drops(keyOf(c.Table, c.Name), nil)
		if c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
			b.drops = dropsAll
		}
		if b.Program == "firewalld" {
			b.Zone = r.zone(c.Table, p.Interface)
		}
		if b.drops != dropsNothing {
			all = append(all, b)
		}
	}
	return all
}

// zoneChains are the chains in which firewalld selects a zone: up to version 1 and from version 2, each with nftables
// and with iptables.
var zoneChains = []string{"filter_INPUT_ZONES", "INPUT_ZONES", "filter_INPUT_POLICIES", "INPUT_POLICIES"}

// manager returns the program that manages a chain.
func (r Rules) manager(c *nftables.Chain) string {
	has := func(name string) bool {
		_, found := r.rules[keyOf(c.Table, name)]
		return found
	}
	namedByIPTables := c.Name == strings.ToUpper(c.Name) // such as INPUT
	switch {
	case c.Table.Name == "firewalld", slices.ContainsFunc(zoneChains, has):
		return "firewalld"
	case has("ufw-user-input"), has("ufw6-user-input"):
		return "ufw"
	case namedByIPTables && c.Table.Family != nftables.TableFamilyINet: // iptables has no family inet
		programs := map[nftables.TableFamily]string{
			nftables.TableFamilyIPv4: "iptables",
			nftables.TableFamilyIPv6: "ip6tables",
		}
		return programs[c.Table.Family]
	}
	return "nft"
}

// drops returns what the rules of a chain drop. The parameter visited lists the chains that led to this one, so that a
// loop of jumps ends the recursion.
func (r Rules) drops(chain nft.ChainID, visited []nft.ChainID) dropLevel {
	if slices.Contains(visited, chain) {
		return dropsNothing
	}
	found := dropsNothing
	for _, rule := range r.rules[chain] {
		dropped := dropsNothing
		unconditional := true
		for _, e := range rule {
			switch e := e.(type) {
			case *expr.Counter, *expr.Log: // neither a condition nor a verdict
			case *expr.Reject:
				dropped = dropsAll
			case *expr.Target: // of iptables
				if e.Name == "REJECT" || e.Name == "DROP" {
					dropped = dropsAll
				}
			case *expr.Verdict:
				switch e.Kind {
				case expr.VerdictDrop:
					dropped = dropsAll
				case expr.VerdictJump, expr.VerdictGoto:
					target := nft.ChainID{Family: chain.Family, Table: chain.Table, Name: e.Chain}
					dropped = r.drops(target, append(visited, chain))
				}
			default: // a condition, so the rule applies to only some packets
				unconditional = false
			}
		}
		if dropped == dropsAll && !unconditional {
			dropped = dropsSome
		}
		found = max(found, dropped)
	}
	return found
}

// zone returns the firewall-cmd option that selects the zone of an interface.
func (r Rules) zone(table *nftables.Table, ifname string) string {
	for _, chain := range zoneChains {
		for _, rule := range r.rules[keyOf(table, chain)] {
			matches := true
			for _, e := range rule {
				switch e := e.(type) {
				case *expr.Counter: // not a condition
				case *expr.Meta:
					matches = matches && e.Key == expr.MetaKeyIIFNAME
				case *expr.Cmp:
					matches = matches && matchesInterface(e.Data, ifname)
				case *expr.Verdict:
					_, zone, found := strings.Cut(e.Chain, "IN_")
					isZone := found && !strings.HasPrefix(zone, "policy_")
					if matches && isZone && identifier.MatchString(zone) {
						return " --zone=" + zone
					}
				default:
					matches = false
				}
			}
		}
	}
	return ""
}

// matchesInterface reports whether the operand of a rule matches the interface name. An operand with a zero octet is a
// complete name, and any other operand is a prefix.
func matchesInterface(operand []byte, ifname string) bool {
	name, _, complete := strings.Cut(string(operand), "\x00")
	if complete {
		return name == ifname
	}
	return strings.HasPrefix(ifname, name)
}

// legacyBlockers returns the chain of the old iptables, whose rules nftables does not show.
func legacyBlockers(p Path) []Blocker {
	list := "/proc/thread-self/net/ip_tables_names"
	b := Blocker{Program: "iptables-legacy", Name: "INPUT", drops: dropsSome}
	if p.IPv6 {
		list = "/proc/thread-self/net/ip6_tables_names"
		b.Program = "ip6tables-legacy"
	}
	switch {
	case p.Out:
		b.Name = "OUTPUT"
	case p.Forward:
		b.Name = "FORWARD"
	}
	text, err := os.ReadFile(list)
	if err != nil {
		return nil
	}
	tables := strings.Fields(string(text))
	if !slices.Contains(tables, "filter") {
		return nil
	}
	return []Blocker{b}
}
