package load

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

const alsoLegal = `an address in the syntax of the ip command, ` +
	`with dev, label, scope and broadcast: "192.0.2.101/24 dev eth1"`

// parseExtraAddress reads an address with its options.
func parseExtraAddress(text string) (config.ExtraAddress, problem) {
	words := strings.Fields(text)
	switch {
	case len(words) == 0:
		return config.ExtraAddress{}, problem{message: "the address is missing", legal: alsoLegal}
	case len(words) > 1 && strings.HasPrefix(words[1], "/"):
		return config.ExtraAddress{}, problem{
			message:    "there must be no space before the prefix length",
			legal:      vipLegal,
			suggestion: strconv.Quote(words[0] + strings.Join(words[1:], " ")),
		}
	}
	hasPrefixLength := func(word string) bool { return strings.Contains(word, "/") }
	i := slices.IndexFunc(words, hasPrefixLength)
	beginsWithFamily := words[0] == "inet" || words[0] == "inet6"
	if i > 0 && beginsWithFamily {
		return config.ExtraAddress{}, problem{
			message:    `this is a whole line from the output of "ip address"`,
			legal:      vipLegal,
			suggestion: strconv.Quote(words[i]),
		}
	}

	prefix, prob := parseVIP(words[0])
	e := config.ExtraAddress{Prefix: prefix}
	if prob.message == "" {
		prob = readOptions(words[1:], alsoLegal,
			optionInto("dev", &e.Interface, parseInterfaceName),
			optionInto("label", &e.Label, parseLabel),
			optionInto("scope", &e.Scope, parseScope),
			optionInto("broadcast", &e.Broadcast, parseBroadcast),
		)
	}

	hasIPv4Options := e.Label != "" || e.Broadcast.IsValid()
	switch {
	case prob.message != "":
		return e, prob
	case e.Prefix.Addr().Is6() && hasIPv4Options:
		return e, problem{message: "IPv6 addresses have no label and no broadcast address", legal: alsoLegal}
	case e.Label != "" && e.Interface != "" && !labelFits(e.Label, e.Interface):
		return e, problem{
			message:    "label " + e.Label + " does not begin with the name of the interface",
			legal:      alsoLegal,
			suggestion: e.Interface + ":" + e.Label,
		}
	}
	return e, problem{}
}

// labelFits reports whether a label is the name of an interface, or begins with that name and a colon.
func labelFits(label, ifname string) bool {
	return label == ifname || strings.HasPrefix(label, ifname+":")
}

func parseLabel(value string) (string, problem) {
	if len(value) > maxInterfaceName {
		return "", problem{message: "longer than 15 characters"}
	}
	return value, problem{}
}

func parseScope(value string) (string, problem) {
	scopes := []string{"global", "site", "link", "host"}
	if !slices.Contains(scopes, value) {
		return "", problem{
			message:    "unknown scope " + value,
			legal:      commaList(scopes),
			suggestion: spelling.Nearest(value, scopes),
		}
	}
	return value, problem{}
}

func parseBroadcast(value string) (netip.Addr, problem) {
	if addr, _ := netip.ParseAddr(value); addr.Is4() {
		return addr, problem{}
	}
	return netip.Addr{}, problem{message: "not an IPv4 address"}
}

// checkDevices reports VIPs on lo and tunnel devices, where only real servers may have them.
func (doc *document) checkDevices(b *vrrpBlock) {
	check := func(report func(place, problem), at place, ifname string) {
		if ifname == "lo" || slices.Contains(netif.TunnelDevices(), ifname) {
			report(at, problem{
				message: "directors cannot have a virtual address on " + ifname + ", which is for real servers",
				legal:   "an interface of a network, or a dummy interface (ip link add vip0 type dummy)",
			})
		}
	}
	if len(b.addresses) > 0 {
		check(doc.report.warn, b.iface.place, b.VRRP.Interface)
	}
	for _, f := range b.allVIPs {
		check(doc.report.fault, f.place, f.parsed.Interface)
	}
}
