package load

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/track"
)

// roleNames lists role names that users mistake for node names.
var roleNames = []string{"master", "backup", "primary", "secondary", "active", "passive", "standby", "main", "slave"}

// warnNodes finds node names in priorities that do not match any host.
func (doc *document) warnNodes() {
	node := doc.node
	findingsBefore := len(doc.report)
	var names []string // in the order of the tables
	for _, b := range doc.vrrp {
		listed := b.Priorities.Nodes()
		for _, name := range listed {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
			_, err := netip.ParseAddr(name)
			isAddress := err == nil
			if isAddress && name != node {
				doc.report.warn(b.byNode[name].as(theKey), problem{
					message: "expected a node name, not an address: this matches a host only if you set it as its " +
						"[node] name",
					legal: "short host names, such as lvs1",
				})
			}
			isRole := slices.Contains(roleNames, strings.ToLower(name))
			if isRole && !slices.Contains(listed, node) {
				doc.report.warn(b.byNode[name].as(theKey), problem{
					message: "expected a node name, not a role: priority is looked up by host name",
					legal:   fmt.Sprintf("short host names; this host is %s", node),
				})
			}
		}
		if len(listed) == 1 {
			doc.report.warn(b.at("priority"), problem{
				message: "this lists only " + listed[0] + ", so no node can take over from it",
				legal:   "a priority for each node: { lvs1 = 150, lvs2 = 100 }",
			})
		}
	}

	if len(doc.report) == findingsBefore {
		doc.warnParticipation(names)
	}
	for i, name := range names {
		if !slices.Contains(names, node) {
			doc.warnName(name, node, fmt.Sprintf("this node is %q, which isn't listed in priority", node))
		}
		for _, other := range names[:i] {
			wrong, right := name, other
			if isShortHostname(name) && !isShortHostname(other) {
				wrong, right = other, name
			}
			message := "another priority has " + right +
				": haldir treats these as two nodes, so neither can back up both virtual routers"
			doc.warnName(wrong, right, message)
		}
	}
}

// hasPriority reports whether this host has a priority in a block.
func (doc *document) hasPriority(b *vrrpBlock) bool { return b.Priorities.For(doc.node) != 0 }

// likelyDirector reports whether this host is on the network of a virtual router, and so probably one of its nodes. If
// the configuration has services, the host might be a real server instead, so the result is false.
func (doc *document) likelyDirector(b *vrrpBlock) bool {
	if len(doc.services) > 0 {
		return false
	}
	for _, a := range doc.host.addresses {
		if a.Interface.Name != b.VRRP.Interface {
			continue
		}
		for _, vip := range b.VRRP.Addresses {
			if a.Prefix.Contains(vip.Addr()) {
				return true
			}
		}
	}
	return false
}

// warnParticipation warns if this host is on the network of the VIPs, but no priority names it. That is not an error,
// because a third host may check the config. It also warns if a priority that applies to all nodes is probably meant
// for only one node.
func (doc *document) warnParticipation(names []string) {
	for _, b := range doc.vrrp {
		shared := b.Priorities.All
		unusual := shared != 0 && shared != defaultPriority && shared != track.Owner
		if b.isSet("priority") && unusual {
			doc.report.warn(b.at("priority"), problem{
				message: "a single number gives every node the same priority",
				legal:   fmt.Sprintf("the same table on all nodes: { %s = 150, … = 100 }", doc.node),
			})
		}

		leftOut := len(names) > 0 && !slices.ContainsFunc(doc.vrrp, doc.hasPriority)
		reportedElsewhere := doc.nodesUnknown || doc.opt.RequireDirector
		if !leftOut || reportedElsewhere || !doc.likelyDirector(b) {
			continue
		}
		misspelt := slices.ContainsFunc(names, func(name string) bool {
			return similarNames(name, doc.node)
		})
		if !misspelt {
			doc.report.warn(b.atKey("priority"), problem{
				message: fmt.Sprintf("this host is %s, which isn't listed in priority, so it can't be a node",
					doc.node),
				legal: "the host names of both nodes; to check the config for another host, " +
					"run haldir check --node NAME",
			})
		}
	}
}

// warnName reports a name that is probably a misspelled form of another one.
func (doc *document) warnName(name, meant, message string) {
	if name == meant || !similarNames(name, meant) {
		return
	}
	for _, b := range doc.vrrp {
		f, hasName := b.byNode[name]
		_, hasMeant := b.byNode[meant]
		switch {
		case !hasName: // nothing to correct in this block
		case hasMeant: // two names in one table are meant to be two nodes
		case sameHost(name, meant):
			doc.report.fault(f.as(theKey), problem{message: message, suggestion: meant})
		default:
			doc.report.warn(f.as(theKey), problem{message: message, suggestion: meant})
		}
	}
}

// similarNames reports whether two names belong to the same host, or either is a mistyped form of the other.
func similarNames(a, b string) bool { return sameHost(a, b) || mistyped(a, b) || mistyped(b, a) }

// isShortHostname reports whether a name looks like a short host name.
func isShortHostname(name string) bool {
	return strings.ToLower(name) == name && !strings.Contains(name, ".")
}

// sameHost reports whether two names belong to the same host: they differ only in case, or one
// has a domain.
func sameHost(a, b string) bool {
	short := func(name string) string {
		name, _, _ = strings.Cut(name, ".")
		return name
	}
	return strings.EqualFold(a, b) || strings.EqualFold(a, short(b)) || strings.EqualFold(short(a), b)
}

// mistyped reports whether the name typed equals the name meant, except for one missing letter or two swapped letters.
// It ignores digits and the first and last letter, which usually tell hosts apart.
func mistyped(typed, meant string) bool {
	innerLetter := func(i int) bool {
		if i == 0 || i >= len(meant)-1 {
			return false
		}
		isDigit := '0' <= meant[i] && meant[i] <= '9'
		return !isDigit
	}
	for i := range meant {
		if !innerLetter(i) {
			continue
		}
		before := meant[:i]
		letter := meant[i : i+1]
		after := meant[i+1:]
		withoutLetter := before + after
		if typed == withoutLetter {
			return true
		}
		nextLetter, rest := after[:1], after[1:]
		swapped := before + nextLetter + letter + rest
		if innerLetter(i+1) && typed == swapped {
			return true
		}
	}
	return false
}

// warnOwnName warns if [node] name overrides a host name that has a priority of its own.
func (doc *document) warnOwnName() {
	named := doc.nodeTable != nil && doc.nodeTable.isSet("name") && doc.opt.Node == ""
	hostUnknown := doc.opt.Hostname == nil && doc.opt.Addresses == nil
	if !named || hostUnknown {
		return
	}
	host, err := doc.opt.shortHostname()
	overridden := err == nil && host != doc.node
	if overridden && slices.Contains(doc.config.Nodes(), host) {
		doc.report.warn(doc.nodeTable.at("name"), problem{
			message: fmt.Sprintf("the host name of this node is %s, which has a priority, but this makes it %s: "+
				"two nodes may have the same priority now",
				host, doc.node),
			legal: "no name in a file that several nodes share",
		})
	}
}
