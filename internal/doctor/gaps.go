package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Gap is a tracked port that clients can reach on some of a block's VIPs, but not on all. It's a warning rather than an
// outage, because haldir can't tell which VIPs the clients use.
type Gap struct {
	id                     string // the kind of finding
	What, Evidence, Remedy string
}

// gaps returns the tracked ports that clients can only reach on some VIPs or in one IP family. There's at most one Gap
// for each tracked server, and none for a server whose port counts as Closed anyway.
func (e *examination) gaps() (all []Gap) {
	for _, v := range e.blocks() {
		for _, s := range trackedServers(e.Config, v) {
			gap, found := e.familyGap(v, s)
			if !found {
				gap, found = e.vipGap(v, s)
			}
			if found && e.clientPort(v, s).State != Closed {
				all = slicesx.Include(all, gap)
			}
		}
	}
	return all
}

// onPurpose is the start of the remedy for a port that's closed on one VIP. The command that opens the port follows it.
const onPurpose = `if that's on purpose, see "Closed ports on the master" in docs/reference/status.md; otherwise: `

// vipGap returns a Gap if the firewall closes the tracked port of s on one VIP but not on another, unless the port may
// be meant for monitoring only.
func (e *examination) vipGap(v config.VRRP, s trackedServer) (gap Gap, found bool) {
	tracked, others := e.listenedRequests(v, s)
	r, found := e.closedAtOneVIP(tracked)
	onSameVIP := slicesx.Filter(others, func(other request) bool { return other.to.Addr() == r.to.Addr() })
	if !found || len(e.clientsElsewhere(r, tracked)) > 0 || e.mayBeForMonitoring(v, s, onSameVIP) {
		return Gap{}, false
	}
	closed := e.admissionOf(r)
	port := PortName(r.to.Port(), r.protocol)
	return Gap{
		id:       "vip-port-closed",
		What:     fmt.Sprintf("port %s is closed on one VIP: the firewall drops %s", port, closed.what),
		Evidence: closed.evidence,
		Remedy:   onPurpose + closed.remedy,
	}, true
}

// closedAtOneVIP takes the requests for one port on several VIPs, and returns one that the firewall drops although
// another may pass. It prefers one that doesn't seem to be closed on purpose. It ignores a closed gateway address in
// "also" (see decisive), and leaves it to familyGap to compare IPv4 with IPv6.
func (e *examination) closedAtOneVIP(requests []request) (closed request, found bool) {
	passing := slicesx.Filter(requests, e.isAdmitted(Open, Doubtful))
	all := slicesx.Filter(e.decisive(requests), func(r request) bool {
		competes := func(other request) bool {
			return other.to.Addr().Is4() == r.to.Addr().Is4() || e.isSideAddress(other.to.Addr())
		}
		return e.admissionOf(r).state == Closed && slices.ContainsFunc(passing, competes)
	})
	if len(all) == 0 {
		return request{}, false
	}
	excuses := func(r request) int {
		if e.isClosedInside(r, requests) {
			return 2
		}
		return min(1, len(e.clientsElsewhere(r, requests)))
	}
	return slices.MinFunc(all, func(a, b request) int { return excuses(a) - excuses(b) }), true
}

// clientsElsewhere returns the evidence that a port is closed on purpose on one VIP: those of the port's requests that
// have had clients and may still get through, except at an "also" address. There's none if the closed VIP has had
// clients itself, or if the port is open on another VIP of its interface.
func (e *examination) clientsElsewhere(closed request, requests []request) []request {
	passing := slicesx.Filter(requests, e.isAdmitted(Open, Doubtful))
	sameFront := func(r request) bool { return e.frontOfRequest(r) == e.frontOfRequest(closed) }
	if closed.protocol != "tcp" || e.Reached[closed.to] || slices.ContainsFunc(passing, sameFront) {
		return nil
	}
	return slicesx.Filter(passing, func(r request) bool { return e.Reached[r.to] && !e.isSideAddress(r.to.Addr()) })
}

// isClosedInside reports whether a port is closed on purpose on a private address, and its clients use a public one.
// Anywhere else, the clients that we see could be a few inner hosts, while the ones that matter are turned away.
func (e *examination) isClosedInside(closed request, requests []request) bool {
	return !closed.isPublic() && slices.ContainsFunc(e.clientsElsewhere(closed, requests), request.isPublic)
}

func (r request) isPublic() bool { return !r.to.Addr().IsPrivate() }

// frontOfRequest returns the interface on which r arrives.
func (e *examination) frontOfRequest(r request) string {
	block, _ := e.blockOf(r.to.Addr())
	return e.frontOf(block, r.to.Addr())
}

// mayDifferByInterface reports whether this host has a firewall, and the requests arrive on several interfaces.
func (e *examination) mayDifferByInterface(requests []request) bool {
	return e.hasFirewall() && slices.ContainsFunc(requests, func(r request) bool {
		return e.frontOfRequest(r) != e.frontOfRequest(requests[0])
	})
}

// reportGaps adds a finding for each tracked port that clients can only reach on some of its block's VIPs.
func (e *examination) reportGaps() {
	for _, gap := range e.gaps() {
		e.found(gap.id, gap.What, gap.Evidence, gap.Remedy)
	}
}
