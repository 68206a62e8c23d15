package load

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

const (
	defaultLinger = 30 * time.Second
	// maxDefaultLingers limits the default to configs with this many VIPs, and as many listeners. Each of them adds
	// nftables rules, which delay a handover and which every packet passes during a linger.
	maxDefaultLingers = 100
)

// deriveLingers turns linger on for the plain LVS pairs that don't mention it. It only changes the resulting config and
// not the blocks that the rules see, so a derived linger never causes a warning.
func (l *loader) deriveLingers() {
	c := &l.config
	balancesTCP := make(map[string]bool)
	listeners := 0
	for i := range c.Services {
		s := &c.Services[i]
		listeners += max(len(s.Listen), len(s.Marked))
		if s.Protocol == "tcp" && l.linger.Obstacle(s) == "" {
			balancesTCP[s.VRRP] = true
		}
	}
	if listeners > maxDefaultLingers || len(c.VIPs()) > maxDefaultLingers {
		return
	}
	for i, b := range l.vrrp {
		v := &c.VRRP[i]
		if balancesTCP[v.Name] && !b.has("linger") && isPlain(c, v) {
			v.Linger = defaultLinger
			v.LingerDerived = true
		}
	}
}

// isPlain reports whether a block's VIPs are only for its services, and on a single Ethernet segment. A linger also
// covers the node's own servers, and only the operator knows whether two of those can serve at the same time.
func isPlain(c *config.Config, v *config.VRRP) bool {
	routed := len(v.Peers) > 0 || len(v.Routes) > 0 || len(v.Rules) > 0
	mayBeGateway := len(v.Interfaces()) > 1 || c.GroupOf(v.Name) != nil
	hasOwnServer := slices.ContainsFunc(v.Track, config.Tracker.OfServer)
	return !routed && !mayBeGateway && !hasOwnServer && c.LingerObstacle(*v) == ""
}
