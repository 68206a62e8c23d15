package load

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"unicode"

	"github.com/haldir-lb/haldir/internal/config"
)

const (
	vipLegal    = `an address with its prefix length, as in "192.0.2.100/24" or "2001:db8::100/64"`
	listenLegal = `an address and a port, as in "192.0.2.100:80" or "[2001:db8::100]:80"`
	realLegal   = `an address, which may have a port for NAT: "192.0.2.11", "192.0.2.11:8080", ` +
		`"[2001:db8::11]:8080"; or "local" for the director itself`
	peerLegal = `a node's own address: "192.0.2.2", "2001:db8::2", "fe80::2"`
)

// maxInterfaceName is the kernel's limit for the length of an interface name or a label: IFNAMSIZ without the NUL.
const maxInterfaceName = 15

// parseVIP reads a VIP. Host bits are kept.
func parseVIP(text string) (netip.Prefix, problem) {
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return netip.Prefix{}, explainVIP(text, err)
	}
	if why := whyNotVIP(prefix); why != "" {
		return netip.Prefix{}, problem{message: why, legal: vipLegal}
	}
	return prefix, problem{}
}

// explainVIP returns the problem of a text for which netip.ParsePrefix returned err.
func explainVIP(text string, err error) problem {
	addr, addrErr := netip.ParseAddr(text)
	_, portErr := netip.ParseAddrPort(text)
	switch {
	case addrErr == nil && addr.Zone() != "":
		return problem{message: zoneMessage, legal: vipLegal}
	case addrErr == nil:
		return problem{
			message:    "the prefix length is missing",
			legal:      vipLegal,
			suggestion: strconv.Quote(config.HostPrefix(addr).String()),
		}
	case portErr == nil:
		return problem{message: "a VIP can't have a port", legal: vipLegal}
	}
	host, afterSlash, _ := strings.Cut(text, "/")
	if strings.Contains(afterSlash, ".") {
		mask := net.ParseIP(afterSlash).To4()
		if bits, _ := net.IPMask(mask).Size(); bits > 0 {
			return problem{
				message:    "expected a prefix length, not a mask",
				legal:      vipLegal,
				suggestion: strconv.Quote(host + "/" + strconv.Itoa(bits)),
			}
		}
	}
	return problem{message: "not an address with prefix length" + reason(err), legal: vipLegal}
}

// whyNotVIP returns why a prefix cannot be a VIP, or an empty string if it can.
func whyNotVIP(prefix netip.Prefix) string {
	addr := prefix.Addr()
	if prob := checkHost(addr, vipLegal); prob.message != "" {
		return prob.message
	}
	hasReserved := prefix.Bits() < addr.BitLen()-1 // in a network of one or two addresses, all are for hosts
	isNetwork := hasReserved && addr == prefix.Masked().Addr()
	switch {
	case prefix.Bits() == 0:
		return "the prefix length must not be 0"
	case isNetwork && addr.Is6():
		return "this is the anycast address of all routers of the network"
	case isNetwork:
		return "this is the network address, not a host address"
	case hasReserved && addr.Is4() && addr == broadcast(prefix):
		return "this is the broadcast address, not a host address"
	}
	return ""
}

const zoneMessage = "an address cannot have a zone here: another setting names the interface"

// checkForm refuses addresses with a zone, and IPv4 addresses written as IPv6.
func checkForm(addr netip.Addr, legal string) problem {
	switch {
	case addr.Zone() != "":
		return problem{message: zoneMessage, legal: legal}
	case addr.Is4In6():
		return problem{
			message:    "this is an IPv4 address in IPv6 form",
			legal:      legal,
			suggestion: strconv.Quote(addr.Unmap().String()),
		}
	}
	return problem{}
}

// checkHost is like checkForm, but also refuses addresses that no host can have.
func checkHost(addr netip.Addr, legal string) problem {
	if prob := checkForm(addr, legal); prob.message != "" {
		return prob
	}
	if !isHost(addr) {
		return problem{message: "no host can have this address", legal: legal}
	}
	return problem{}
}

// parseListen reads the address and port of a listener.
func parseListen(text string) (netip.AddrPort, problem) {
	listen, err := netip.ParseAddrPort(text)
	if err != nil {
		return netip.AddrPort{}, explainListen(text, err)
	}
	prob := checkForm(listen.Addr(), listenLegal)
	switch {
	case prob.message != "":
		return netip.AddrPort{}, problem{message: prob.message, legal: prob.legal}
	case listen.Addr().Is6() && listen.Addr().IsLinkLocalUnicast():
		return netip.AddrPort{}, problem{message: "IPVS does not support link-local addresses", legal: listenLegal}
	case listen.Port() == 0:
		return netip.AddrPort{}, problem{message: "port 0 is not allowed", legal: "1 to 65535"}
	}
	return listen, problem{}
}

// explainListen returns the problem of a text for which netip.ParseAddrPort returned err.
func explainListen(text string, err error) problem {
	if addr, err := netip.ParseAddr(text); err == nil {
		prob := problem{message: "the port is missing", legal: listenLegal}
		if addr.Is6() && addr.Zone() == "" {
			meant := netip.AddrPortFrom(addr, httpPort)
			if host, port, ok := portWithoutBrackets(text); ok {
				prob.message = "an IPv6 address with a port needs brackets"
				meant = netip.AddrPortFrom(host, port)
			}
			prob.suggestion = strconv.Quote(meant.String())
		}
		return prob
	}
	if strings.HasPrefix(text, "*") || strings.HasPrefix(text, ":") {
		return problem{
			message: "a service cannot listen on all addresses: list its VIPs",
			legal:   listenLegal,
		}
	}
	return problem{message: "not an address and port" + reason(err), legal: listenLegal}
}

// portWithoutBrackets reads the last group of an IPv6 address as a port.
func portWithoutBrackets(text string) (host netip.Addr, port uint16, ok bool) {
	hostText, portText, _ := strings.CutLast(text, ":")
	host, hostErr := netip.ParseAddr(hostText)
	n, portErr := strconv.ParseUint(portText, 10, 16)
	ok = hostErr == nil && portErr == nil && n != 0
	return host, uint16(n), ok
}

// checkBrackets returns a problem if text is an address in brackets without a port.
func checkBrackets(text, legal string) problem {
	inner, opened := strings.CutPrefix(text, "[")
	inner, closed := strings.CutSuffix(inner, "]")
	inBrackets := opened && closed
	if _, err := netip.ParseAddr(inner); err != nil || !inBrackets {
		return problem{}
	}
	return problem{
		message:    "only an address with a port needs brackets",
		legal:      legal,
		suggestion: strconv.Quote(inner),
	}
}

// parseReal reads the address of a real server. The port is 0 if the text gives none.
func parseReal(text string) (netip.AddrPort, problem) {
	if text == config.Local {
		return netip.AddrPortFrom(config.Loopback(false), 0), problem{}
	}
	addr, err := netip.ParseAddr(text)
	port := uint16(0)
	if err != nil {
		if prob := checkBrackets(text, realLegal); prob.message != "" {
			return netip.AddrPort{}, prob
		}
		withPort, portErr := netip.ParseAddrPort(text)
		if portErr != nil {
			return netip.AddrPort{}, explainReal(text, err, portErr)
		}
		if withPort.Port() == 0 {
			return netip.AddrPort{}, problem{message: "port 0 is not allowed", legal: "1 to 65535"}
		}
		addr = withPort.Addr()
		port = withPort.Port()
	}

	prob := checkForm(addr, realLegal)
	switch {
	case prob.message != "":
		return netip.AddrPort{}, prob
	case addr.IsLoopback():
		return netip.AddrPort{}, problem{
			message:    "a loopback address is a different host on each node",
			legal:      realLegal,
			suggestion: strconv.Quote(config.Local),
		}
	case !isHost(addr):
		return netip.AddrPort{}, problem{message: "no host can have this address", legal: realLegal}
	case addr.Is6() && addr.IsLinkLocalUnicast():
		return netip.AddrPort{}, problem{message: "IPVS does not forward to link-local addresses", legal: realLegal}
	}
	return netip.AddrPortFrom(addr, port), problem{}
}

// explainReal returns the problem of a text for which netip.ParseAddr returned addrErr, and netip.ParseAddrPort
// returned portErr.
func explainReal(text string, addrErr, portErr error) problem {
	switch {
	case strings.Contains(text, "/"):
		return problem{
			message:    "a real server's address can't have a prefix length",
			legal:      realLegal,
			suggestion: withoutLength(text),
		}
	case strings.Contains(text, ":"):
		return problem{message: "not an address and port" + reason(portErr), legal: realLegal}
	case isName(text) && strings.ContainsFunc(text, unicode.IsLetter):
		return problem{message: "host names are not supported", legal: realLegal}
	}
	return problem{message: "not an address" + reason(addrErr), legal: realLegal}
}

// parsePeer reads the address of a node.
func parsePeer(text string) (netip.Addr, problem) {
	addr, err := netip.ParseAddr(text)
	_, portErr := netip.ParseAddrPort(text)
	switch {
	case err == nil:
		return addr, checkHost(addr, peerLegal)
	case strings.Contains(text, "/"):
		return addr, problem{message: "a peer's address can't have a prefix length",
			legal: peerLegal, suggestion: withoutLength(text)}
	case portErr == nil:
		return addr, problem{message: "a peer's address can't have a port", legal: peerLegal}
	}
	if prob := checkBrackets(text, peerLegal); prob.message != "" {
		return addr, prob
	}
	return addr, problem{message: "not an address" + reason(err), legal: peerLegal}
}

// withoutLength strips the prefix length from text and returns the quoted address. It returns an empty string if the
// rest is not an address.
func withoutLength(text string) string {
	before, _, _ := strings.Cut(text, "/")
	if _, err := netip.ParseAddr(before); err != nil {
		return ""
	}
	return strconv.Quote(before)
}

// reason extracts the cause from a netip parse error, without the text that was parsed. The result is a suffix for a
// message: it begins with ": ", or is empty.
func reason(err error) string {
	text := err.Error()
	if _, detail, found := strings.CutLast(text, "): "); found {
		text = detail
	}
	text, _, _ = strings.Cut(text, " parsing ")
	vague := strings.Contains(text, "unexpected character") || strings.Contains(text, "unable to parse")
	if vague || text == "no IP" {
		return "" // says no more than "not an address"
	}
	return ": " + text
}

// isHost reports whether a host on a network can have addr.
func isHost(addr netip.Addr) bool {
	limitedBroadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	ofManyHosts := addr.IsMulticast() || addr == limitedBroadcast
	return !addr.IsUnspecified() && !addr.IsLoopback() && !ofManyHosts
}

// isUnicast reports whether packets can be sent to addr. Unlike isHost, it accepts loopback addresses.
func isUnicast(addr netip.Addr) bool {
	if !addr.IsValid() || addr.Zone() != "" {
		return false
	}
	return !addr.IsUnspecified() && !addr.IsMulticast()
}

// broadcast is the last address of an IPv4 network.
func broadcast(p netip.Prefix) netip.Addr {
	a := p.Masked().Addr().As4()
	for bit := p.Bits(); bit < 32; bit++ {
		a[bit/8] |= 0x80 >> (bit % 8) // bit 0 is the highest bit of the first byte
	}
	return netip.AddrFrom4(a)
}

const interfaceLegal = "an interface name of 1 to 15 characters without slashes and spaces"

// iface reads the name of an interface.
func (t *table) iface() field[string] {
	parse := func(name string) (string, problem) { return name, checkInterface(name) }
	return t.read[string]("interface", parsed[string]{interfaceLegal, parse})
}

// checkInterface returns what is wrong with an interface name, by the rules of the
// kernel's dev_valid_name.
func checkInterface(name string) problem {
	device, label, hasColon := strings.Cut(name, ":")
	if hasColon && isName(device) && isName(label) {
		return problem{
			message:    "this is a label of an address, not an interface",
			legal:      interfaceLegal + `; a label belongs in addresses: "192.0.2.100/24 label ` + name + `"`,
			suggestion: strconv.Quote(device),
		}
	}
	if device, endsInColon := strings.CutSuffix(name, ":"); endsInColon && isName(device) {
		return problem{
			message:    "the colon does not belong to the name",
			legal:      interfaceLegal,
			suggestion: strconv.Quote(device),
		}
	}
	wrongLength := name == "" || len(name) > maxInterfaceName
	reserved := name == "." || name == ".."
	if wrongLength || reserved || strings.ContainsAny(name, "/: \t\r\n\v\f") {
		return problem{message: "not an interface name", legal: interfaceLegal}
	}
	return problem{}
}
