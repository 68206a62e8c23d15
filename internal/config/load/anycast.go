package load

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// anycastBlock is one [[anycast]]: the result, and the places of its parts.
type anycastBlock struct {
	config.Anycast
	*table
	addresses []listed[netip.Addr]
	track     []trackBlock
}

const anycastLegal = `single addresses, as in "203.0.113.10" or "2001:db8:a::10"`

var defaultAnycast = defaults[config.Anycast](anycastKeys)

func (l *loader) decodeAnycast(t *table) *anycastBlock {
	b := &anycastBlock{Anycast: defaultAnycast(), table: t}
	t.fill(anycastKeys, &b.Anycast)
	anycastAddress := parsed[netip.Addr]{anycastLegal, parseAnycast}
	b.addresses, _ = readList[netip.Addr](t, "addresses", anycastAddress, nil)
	b.Addresses = parsedValues(b.addresses)
	listNode := t.child("addresses") // nil only if b.addresses is empty
	incomplete := len(b.addresses) == 0 || len(b.addresses) < len(listNode.Children)
	if incomplete {
		l.vipsUnknown = true
	}
	for _, a := range b.Addresses {
		l.host.vips[a] = true
	}

	b.track = l.decodeTrack(t)
	for _, tracker := range b.track {
		if tracker.ChangesPriority() || tracker.Leader {
			t.found.add(tracker.head, problem{
				message: "anycast has no election and no priority",
				legal:   "a tracker without weight, number and leader",
			})
		}
	}
	b.Track = trackers(b.track)
	b.Notify = l.decodeNotify(t, anycastNotifyKeys, config.AnycastNotifyStates())
	return b
}

// parseAnycast reads an address, which may have the prefix length of a single host.
func parseAnycast(text string) (netip.Addr, problem) {
	addr, err := netip.ParseAddr(text)
	if prefix, prefixErr := netip.ParsePrefix(text); prefixErr == nil {
		if !prefix.IsSingleIP() {
			return addr, problem{
				message:    "the routers would send the whole network to this node",
				legal:      anycastLegal,
				suggestion: withoutLength(text),
			}
		}
		addr = prefix.Addr()
		err = nil
	}
	switch {
	case err != nil:
		if prob := checkBrackets(text, anycastLegal); prob.message != "" {
			return addr, prob
		}
		return addr, problem{message: "not an address" + reason(err), legal: anycastLegal}
	case addr.IsLinkLocalUnicast():
		return addr, problem{message: "routers do not forward to a link-local address", legal: anycastLegal}
	}
	return addr, checkHost(addr, anycastLegal)
}

func parseAnycastInterface(name string) (string, problem) {
	if name == "lo" || slices.Contains(netif.TunnelDevices(), name) {
		return name, problem{
			message: "haldir realserver manages the addresses on this interface, so a node leaves it alone",
			legal:   "another interface, or none for the dummy " + config.AnycastDummy,
		}
	}
	return name, checkInterface(name)
}

// holderOf returns the kind and the name of the block that has an address. Both are empty if there is none.
func (doc *document) holderOf(a netip.Addr) (kind, name string) {
	if b := doc.holders[a]; b != nil {
		return "vrrp", b.VRRP.Name
	}
	if b := doc.anycastHolders[a]; b != nil {
		return "anycast", b.Name
	}
	return "", ""
}

// checkAnycast checks the [[anycast]] blocks against the other blocks and this host.
func (doc *document) checkAnycast() {
	seen := firstPlaces[netip.Addr]{}
	for _, b := range doc.anycast {
		for _, f := range b.addresses {
			taken := problem{message: f.parsed.String() + " is already a virtual address"}
			if doc.holders[f.parsed] != nil {
				doc.report.add(f.place, taken)
				continue
			}
			unique := seen.claim(f.parsed, f.place, &doc.report, taken)
			if unique {
				doc.checkOutsideNetworks(f)
			}
		}
		for _, tracked := range b.track {
			if slices.Contains(b.Addresses, tracked.Address) {
				doc.report.add(tracked.subject, problem{
					message: "after a withdrawal another node answers at this address, " +
						"so a dead node would offer it again",
					legal: `no address, or "::1", so that each node checks its own server`,
				})
			}
		}
		named := b.Interface != config.AnycastDummy && b.isSet("interface")
		interfacesKnown := doc.opt.Interfaces != nil && doc.listErr == nil
		if named && doc.opt.RequireDirector && interfacesKnown {
			doc.checkPresent(b.at("interface"), b.Interface)
		}
	}
}

// checkOutsideNetworks checks that an anycast address is not in a network of this host.
func (doc *document) checkOutsideNetworks(f listed[netip.Addr]) {
	const legal = "an address outside the networks of the nodes"
	hasNetwork := func(a HostAddress) bool { return !a.Prefix.IsSingleIP() }
	localNetworks := slicesx.Filter(containing(doc.host.addresses, f.parsed), hasNetwork)
	switch {
	case len(localNetworks) == 1 && localNetworks[0].Prefix.Addr() == f.parsed:
		doc.report.add(f.place, problem{
			message: "this is the host's own address on " + localNetworks[0].Interface.Name,
			legal:   legal,
		})
	case len(localNetworks) > 0:
		doc.report.warn(f.place, problem{
			message: fmt.Sprintf("this address is in the network of %s, so the hosts there look for it on the link, "+
				"and do not follow the routes",
				localNetworks[0].Interface.Name),
			legal: legal,
			risk:  config.RiskMismatch,
		})
	}
}

// assignToAnycast assigns the service to an [[anycast]] block, and sets the defaults for that. It is always loaded, so
// that it is ready before the first packet, and connections from [connection_sync] find their real server.
func (b *serviceBlock) assignToAnycast(block string) {
	b.anycast = true
	b.VRRP = block
	b.Single = block
	b.LoadAlways = true
	if b.child("stateless") == nil {
		b.Stateless = true
	}
	if b.NAT() {
		b.found.add(b.at("forward"), problem{
			message: "at an anycast address the answers of the real servers may reach another node, " +
				"which cannot translate them",
			legal: `"dr" or "tun"; or an address of a [[vrrp]] block`,
		})
		b.Stateless = false
	}
	if b.isSet("load") && !strings.EqualFold(b.child("load").Text, "always") {
		b.found.add(b.at("load"), problem{message: "an anycast address has no master", legal: "leave it out"})
	}
}

// withStatelessHint adds a hint to a problem with stateless if the config does not have that key.
func (b *serviceBlock) withStatelessHint(prob problem) problem {
	if b.child("stateless") == nil {
		prob.message += ", and a service at an anycast address is stateless by default"
		prob.legal += "; or stateless = false, with which connections break when the routers choose another node"
	}
	return prob
}
