package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// webPorts are the ports of HTTP and HTTPS.
var webPorts = []uint16{80, 443}

// familyGap returns a Gap if block v has both IPv4 and IPv6 VIPs, but clients can only reach the tracked port of s in
// one family. It ignores a port that seems to be meant for monitoring.
func (e *examination) familyGap(v config.VRRP, s trackedServer) (gap Gap, found bool) {
	vips := e.clientAddresses(v)
	served := slicesx.Filter(vips, netip.Addr.Is4)
	unserved := slicesx.Filter(vips, netip.Addr.Is6)
	if len(served) == 0 || len(unserved) == 0 {
		return Gap{}, false
	}
	port := s.at.Port()
	if !e.mayServe(s.protocol, served, port) {
		served, unserved = unserved, served
	}
	onlyOne := e.mayServe(s.protocol, served, port) && !e.mayServe(s.protocol, unserved, port)
	servesFamily := func(other uint16) bool { return e.mayServe("tcp", unserved, other) }
	otherTCPPort := s.protocol == "tcp" && !slices.Contains(webPorts, port)
	forMonitoring := otherTCPPort && (s.asksHTTP || slices.ContainsFunc(e.testedPorts(v, s), servesFamily))
	if !onlyOne || forMonitoring {
		return Gap{}, false
	}
	return e.describeGap(s.protocol, unserved, port), true
}

// mayServe reports whether clients may get through to port on at least one of vips, now or after a takeover.
func (e *examination) mayServe(protocol string, vips []netip.Addr, port uint16) bool {
	return slices.ContainsFunc(vips, func(vip netip.Addr) bool {
		r := request{protocol: protocol, to: netip.AddrPortFrom(vip, port)}
		return e.mayFindSocket(r) && e.admissionOf(r).state != Closed
	})
}

// mayFindSocket reports whether a socket accepts r now, or may do so once this host holds the VIP. A server that binds
// specific addresses in the VIP's family may also bind the VIP when it appears.
func (e *examination) mayFindSocket(r request) bool {
	vip := r.to.Addr()
	return slices.ContainsFunc(e.Host.Listeners, func(l facts.Listener) bool {
		bound := l.At.Addr()
		switch {
		case l.Protocol != r.protocol || l.At.Port() != r.to.Port():
			return false
		case bound.Is4() != vip.Is4():
			return bound == netip.IPv6Unspecified() && !l.OnlyIPv6
		}
		mayBindLater := !bound.IsLoopback() && !e.hasAddress(vip)
		return bound.IsUnspecified() || bound == vip || mayBindLater
	})
}

// describeGap returns the Gap for a port that isn't served on the VIPs in unserved, which are all in one IP family. It
// blames the firewall if there may be a socket, and the server otherwise.
func (e *examination) describeGap(protocol string, unserved []netip.Addr, port uint16) Gap {
	family := "IPv6"
	nginx := fmt.Sprintf("listen [::]:%d", port)
	if unserved[0].Is4() {
		family = "IPv4"
		nginx = fmt.Sprintf("listen %d", port)
	}
	what := fmt.Sprintf("port %s is not served over %s: ", PortName(port, protocol), family)
	for _, vip := range unserved {
		r := request{protocol: protocol, to: netip.AddrPortFrom(vip, port)}
		if e.mayFindSocket(r) {
			closed := e.admissionOf(r)
			what += "the firewall drops " + closed.what
			return Gap{id: "one-family", What: what, Evidence: closed.evidence, Remedy: closed.remedy}
		}
	}
	gap := Gap{
		id:       "one-family",
		What:     what + "nothing listens on " + netip.AddrPortFrom(unserved[0], port).String(),
		Evidence: e.listenersAt(protocol, port),
		Remedy:   "let the server listen on " + family + " too",
	}
	// A socket on a specific address may belong to another server, and a wildcard bind would collide with it.
	mayCollide := slices.ContainsFunc(e.socketsOn(protocol, port), func(l facts.Listener) bool {
		return !l.At.Addr().IsUnspecified()
	})
	if protocol == "tcp" && !mayCollide {
		gap.Remedy += fmt.Sprintf(": use bind :::%d v4v6 in HAProxy, or add %s in nginx", port, nginx)
	}
	return gap
}
