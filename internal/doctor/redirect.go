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

// neededRedirects returns the web ports that a rule on this host redirects from a VIP to the tracked server s, so that
// every node has to serve them. Only a master can test that, and it remembers the result for as long as it has the rule.
// It returns none if a hook or a unit may have added the rule for the master only.
func (e *examination) neededRedirects(v config.VRRP, s trackedServer) (all []string) {
	group := e.Config.GroupOf(v.Name)
	hasHooks := v.Notify != nil || (group != nil && group.Notify != nil)
	if hasHooks || len(v.Units) > 0 || !s.mayHideWebPort() {
		return nil
	}
	redirected := e.decisive(e.redirectedRequests(v, s))
	for _, port := range webPorts {
		name := PortName(port, s.protocol)
		shown := slices.ContainsFunc(redirected, func(r request) bool {
			return r.to.Port() == port && e.hasAddress(r.to.Addr()) && e.admissionOf(r).state == Open
		})
		if shown || (slices.Contains(e.Before[v.Name].Needed, name) && e.redirects(name)) {
			all = append(all, name)
		}
	}
	return all
}

// mayHideWebPort reports whether the web ports may be redirected to s.
func (s trackedServer) mayHideWebPort() bool {
	return s.protocol == "tcp" && !slices.Contains(webPorts, s.at.Port())
}

// redirects reports whether a rule is known that may send a port such as "80/tcp" elsewhere.
func (e *examination) redirects(port string) bool {
	return len(e.Host.Firewall.NFT) > 0 && slices.ContainsFunc(e.Host.Redirects, func(r firewall.Redirect) bool {
		return PortName(r.From, "tcp") == port
	})
}

// mayRedirect is like redirects, but also true of a web port that rules we can't read may send to a server of v.
func (e *examination) mayRedirect(v config.VRRP, port string) bool {
	unread := len(e.Host.Firewall.Legacy) > 0 || e.Host.Firewall.Unread || (e.Segment != nil && e.Segment.Untraced != "")
	isWeb := slices.ContainsFunc(webPorts, func(web uint16) bool { return PortName(web, "tcp") == port })
	hidden := unread && isWeb && slices.ContainsFunc(trackedServers(e.Config, v), trackedServer.mayHideWebPort)
	return hidden || e.redirects(port)
}
