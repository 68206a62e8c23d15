package setup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// placed is an address that moves between the nodes, with the network that this host has it in.
type placed struct {
	netip.Prefix
	Network   netip.Prefix
	Interface string
}

const importAdvice = "to take over from keepalived, run haldir import keepalived /etc/keepalived/keepalived.conf " +
	"(see docs/keepalived.md), or stop it on both nodes if clients can do without the VIP for now"

// place finds the network for a free address. The role names the address in errors, and ifname may be empty.
func place(h *facts.Host, role, text, ifname string) (placed, error) {
	addr, bits, err := parseAddress(role, text)
	if err != nil {
		return placed{}, err
	}
	subject := role + " " + addr.String()
	if own := h.Has(addr); len(own) > 0 {
		advice := "choose an address that no host uses"
		if slices.Contains(h.OtherManagers, "keepalived") {
			advice += "; or, " + importAdvice
		}
		return placed{}, fmt.Errorf("%s already belongs to this host, on %s: %s", subject, own[0].Interface, advice)
	}
	own, err := networkOf(h, subject, addr, ifname)
	if err != nil {
		return placed{}, err
	}

	network := own.Prefix.Masked()
	isPointToPoint := network.Bits() == addr.BitLen()-1 // both of its addresses are hosts
	link, _ := h.Link(own.Interface)
	switch {
	case bits < 0:
		bits = network.Bits()
	case bits != network.Bits() && bits != addr.BitLen():
		return placed{}, fmt.Errorf("%s is in %s on %s, not in a /%d: leave out the prefix length",
			subject, network, own.Interface, bits)
	}
	switch {
	case addr == network.Addr() && !isPointToPoint:
		err = fmt.Errorf("%s is the network address of %s: choose a host address", subject, network)
	case addr.Is4() && !network.Contains(addr.Next()) && !isPointToPoint:
		err = fmt.Errorf("%s is the broadcast address of %s: choose a host address", subject, network)
	case !link.Running():
		err = fmt.Errorf("%s is down, so there's no way to tell whether %s is free: bring it up", link.Name, subject)
	}
	return placed{Prefix: netip.PrefixFrom(addr, bits), Network: network, Interface: own.Interface}, err
}

// parseAddress reads an IP address. Its prefix length is -1 if it has none.
func parseAddress(role, text string) (addr netip.Addr, bits int, err error) {
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return prefix.Addr(), prefix.Bits(), nil
	}
	if at, err := netip.ParseAddrPort(text); err == nil {
		return addr, 0, fmt.Errorf("%s can't include a port: write %s, and add --port %d", role, at.Addr(), at.Port())
	}
	addr, err = netip.ParseAddr(text)
	if err != nil || addr.Zone() != "" {
		return addr, 0, fmt.Errorf("%s %q isn't an IP address: write it like 192.0.2.100 or 2001:db8::100", role, text)
	}
	return addr, -1, nil
}

// networkOf returns this host's own address in the smallest network that contains addr.
func networkOf(h *facts.Host, subject string, addr netip.Addr, ifname string) (facts.Address, error) {
	all := networks(h)
	found := slicesx.Filter(containing(all, addr), func(a facts.Address) bool {
		return ifname == "" || a.Interface == ifname
	})
	if len(found) == 0 {
		where := "this host's networks"
		if ifname != "" {
			where = "the networks on " + strconv.Quote(ifname)
		}
		return facts.Address{}, fmt.Errorf("%s is outside %s: this host has %s", subject, where, describeNetworks(all))
	}
	if slices.ContainsFunc(found, func(a facts.Address) bool { return a.Interface != found[0].Interface }) {
		return facts.Address{}, fmt.Errorf("%s fits more than one interface (%s): "+
			"--interface chooses the one for the VIP", subject, describeNetworks(found))
	}
	return slices.MaxFunc(found, func(a, b facts.Address) int { return a.Prefix.Bits() - b.Prefix.Bits() }), nil
}

// networks returns this host's own addresses in networks where other hosts would find a VIP.
func networks(h *facts.Host) []facts.Address {
	return slicesx.Filter(h.Addresses, func(a facts.Address) bool {
		link, _ := h.Link(a.Interface)
		hasNeighbors := !link.Loopback && !link.NoARP && !a.Prefix.IsSingleIP()
		return hasNeighbors && !a.Ours && !a.Prefix.Addr().IsLinkLocalUnicast()
	})
}

func containing(networks []facts.Address, addr netip.Addr) []facts.Address {
	return slicesx.Filter(networks, func(a facts.Address) bool { return a.Prefix.Contains(addr) })
}

func describeNetworks(networks []facts.Address) string {
	if len(networks) == 0 {
		return "no address with neighbors on an Ethernet network"
	}
	var names []string
	for _, a := range networks {
		names = slicesx.Include(names, fmt.Sprintf("%s on %s", a.Prefix.Masked(), a.Interface))
	}
	return phrase.List(names, maxListed)
}

var hostName = lazyregexp.New(`^([A-Za-z0-9][\w-]{0,62})(\.[A-Za-z0-9][\w-]{0,62})*\.?$`)

// otherNode returns the name by which the other node will find itself in the config: its host name without the domain.
func otherNode(own, typed string) (string, error) {
	const advice = "use the name that hostname -s prints there"
	_, notAnAddress := netip.ParseAddr(typed)
	other, _, _ := strings.Cut(typed, ".")
	ownShort, _, _ := strings.Cut(own, ".")
	switch {
	case notAnAddress == nil:
		return "", fmt.Errorf("the other node is identified by its host name, not by the address %s: %s", typed, advice)
	case !hostName().MatchString(typed):
		return "", fmt.Errorf("the other node's name %q isn't a valid host name: %s", typed, advice)
	case ownShort == "localhost" || other == "localhost":
		return "", errors.New("a node can't be called localhost: give it a name with hostnamectl set-hostname")
	case strings.EqualFold(other, ownShort):
		return "", fmt.Errorf("%s is this node's name: give the other node's, "+
			"which has to differ before the first dot", other)
	}
	return other, nil
}

// parsePorts reads the values of --port. A port without a protocol is TCP, except that DNS needs both.
func parsePorts(texts []string) (tcp, udp []uint16, err error) {
	for _, text := range texts {
		number, protocol, hasProtocol := strings.Cut(strings.ToLower(text), "/")
		port, err := strconv.ParseUint(number, 10, 16)
		if err != nil || port == 0 || (hasProtocol && protocol != "tcp" && protocol != "udp") {
			return nil, nil, fmt.Errorf("--port %q isn't a port: use a number from 1 to 65535, "+
				"and add /udp for UDP, as in --port 514/udp", text)
		}
		if protocol != "udp" {
			tcp = slicesx.Include(tcp, uint16(port))
		}
		if protocol == "udp" || (!hasProtocol && port == dnsPort) {
			udp = slicesx.Include(udp, uint16(port))
		}
	}
	return tcp, udp, nil
}
