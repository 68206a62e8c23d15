package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxRedirects caps how many redirected ports are tested for one tracked server.
const maxRedirects = 4

// redirectsTo returns the NAT rules that may send the clients of another port to the tracked server s.
func (e *examination) redirectsTo(s trackedServer) []firewall.Redirect {
	return slicesx.Filter(e.Host.Redirects, func(r firewall.Redirect) bool {
		toPort := r.Port == s.at.Port() || r.Port == 0
		return toPort && r.From != s.at.Port() && (!r.Address.IsValid() || e.isLocal(r.Address))
	})
}

// isLocal reports whether this host has an address, or will as master.
func (e *examination) isLocal(addr netip.Addr) bool {
	_, isVIP := e.blockOf(addr)
	return isVIP || addr.IsLoopback() || e.hasAddress(addr)
}

// redirectCandidates returns the VIPs and ports whose clients a NAT rule may send to s.
func (e *examination) redirectCandidates(v config.VRRP, s trackedServer) (all []request) {
	var ports []uint16
	for _, r := range e.redirectsTo(s) {
		if len(ports) < maxRedirects {
			ports = slicesx.Include(ports, r.From)
		}
	}
	for _, port := range ports {
		for _, vip := range e.clientAddresses(v) {
			all = append(all, request{protocol: s.protocol, to: netip.AddrPortFrom(vip, port)})
		}
	}
	return all[:min(len(all), maxRequests)]
}

// redirectedRequests returns the candidates whose test packet was in fact sent on to a socket of s.
func (e *examination) redirectedRequests(v config.VRRP, s trackedServer) []request {
	return slicesx.Filter(e.redirectCandidates(v, s), func(r request) bool {
		o := e.outcomes().opening[r]
		addr := cmp.Or(o.packetTrace.TranslatedTo, o.packet.Destination.Addr())
		to := netip.AddrPortFrom(addr, o.packetTrace.TranslatedPort)
		return to.Port() == s.at.Port() && e.isLocal(addr) && e.listens(s.protocol, to)
	})
}

// judgeRedirects returns the result for a tracked server that clients can't reach on its own port, if they may get
// there through a redirect. It's never Open for a web port, which clients probably use directly too.
func (e *examination) judgeRedirects(v config.VRRP, s trackedServer) (result ClientPort, found bool) {
	redirected := e.decisive(e.redirectedRequests(v, s))
	open := slicesx.Filter(redirected, e.isAdmitted(Open))
	if len(open) > 0 && len(open) == len(redirected) && !slices.Contains(webPorts, s.at.Port()) {
		what := fmt.Sprintf("a server listened on port %d, to which %s is redirected", s.at.Port(), open[0].to)
		return ClientPort{State: Open, What: what}, true
	}
	forCertainClients := func(r firewall.Redirect) bool { return r.BySource && r.Port != 0 }
	found = slices.ContainsFunc(redirected, e.isAdmitted(Open, Doubtful)) ||
		(len(redirected) == 0 && slices.ContainsFunc(e.redirectsTo(s), forCertainClients))
	return ClientPort{State: Doubtful, What: fmt.Sprintf("they can only reach port %d by a redirect", s.at.Port())}, found
}
