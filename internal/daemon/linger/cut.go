package linger

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// The keys that keep connections.
const (
	lingerKey = "linger"
	syncKey   = "[connection_sync]"
)

// unheard is why the fate of connections is unknown beside a node such as keepalived.
const unheard = "no messages of the other node arrive, so it may not synchronise them"

// Open counts the open TCP connections of a virtual router.
type Open struct {
	Local    int            // those that do not pass through IPVS
	Balanced map[string]int // the others, by the name of the service
}

// coverage is which connections have lingered since this node last had an address.
type coverage uint8

const (
	nothing coverage = iota
	localOnly
	servicesToo
)

// Cut returns what a handover of a router has done to the connections that were open before it.
func (s State) Cut(v nodeview.View, router *config.VRRP, open Open) (result api.HandedConnections) {
	covered := nothing
	if i := slices.IndexFunc(router.VIPs(), canLinger); i >= 0 {
		covered = s.Addresses[router.VIPs()[i]].covered
		result.NoLinger = s.whyNoLinger(v, router, covered)
	}
	if covered == nothing {
		result.Cut = open.Local
	}
	lacksKey := router.Linger == 0 && v.Config.LingerObstacle(*router) == ""
	lingerKeepsAll := lacksKey
	balanced := 0
	for i := range v.Config.Services {
		service := &v.Config.Services[i]
		n := open.Balanced[service.Name]
		if n == 0 || service.Stateless {
			continue
		}
		if v.Config.Sync != nil {
			if len(v.Alive()) == 0 {
				result.Uncounted = unheard
			}
			continue
		}
		lingers := v.Config.ServiceLingerObstacle(service) == ""
		if covered != servicesToo || !lingers {
			balanced += n
			lingerKeepsAll = lingerKeepsAll && lingers
		}
	}
	onlyBalanced := result.Cut == 0 && balanced > 0
	result.Cut += balanced
	switch {
	case result.Cut > 0 && lingerKeepsAll:
		result.KeptBy = lingerKey
	case onlyBalanced:
		result.KeptBy = syncKey
	}
	return result
}

// CutElsewhere returns what a node that has taken a router back knows of the connections on the other node.
func CutElsewhere(v nodeview.View, router config.VRRP) api.HandedConnections {
	if len(v.Alive()) == 0 { // it neither lingers nor copies its table
		return api.HandedConnections{Uncounted: "they were on the other node, whose messages do not arrive"}
	}
	c := v.Config
	breaks := func(s config.Service) bool { return s.Protocol == "tcp" && !s.Stateless && c.Sync == nil }
	mayCut := len(c.Services) == 0 || slices.ContainsFunc(c.Services, breaks)
	if router.Linger > 0 || !mayCut || c.LingerObstacle(router) != "" {
		return api.HandedConnections{}
	}
	return api.HandedConnections{Uncounted: "they were on the other node", KeptBy: lingerKey}
}

// whyNoLinger returns why the linger of a router has not begun. It is empty if it has, or if there is none.
func (s State) whyNoLinger(v nodeview.View, router *config.VRRP, covered coverage) string {
	differs := func(p peermsg.Peer) bool { return p.ConfigDigest != v.Config.Digest() }
	switch {
	case router.Linger == 0 || covered != nothing:
		return ""
	case s.losses[router.Name].cause != planned:
		return "this node has a fault, such as a tracker that is down"
	case !s.suspendedUntil.IsZero() && len(s.Addresses) == 0:
		return "the kernel has refused the rules"
	case len(v.Alive()) == 0:
		return "no messages of the successor arrive, and only haldir relays"
	case slices.ContainsFunc(v.Alive(), differs):
		return "the successor does not relay, and its configuration differs; it needs the key linger too"
	}
	return "the successor does not relay" + phrase.Remedy("run haldir check --director there")
}

// canLinger reports whether a local route can stand in for an address.
func canLinger(ip netip.Addr) bool { return ip.Is4() || !ip.IsLinkLocalUnicast() }
