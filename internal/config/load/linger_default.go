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

// deriveLingers turns linger on for the plain layouts that don't mention it. It only changes the resulting config and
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
		servesTCP := balancesTCP[v.Name] || slices.ContainsFunc(v.Track, checksTCPServer)
		if servesTCP && !b.has("linger") && isPlain(c, v) {
			v.Linger = defaultLinger
			v.LingerDerived = true
		}
	}
}

// isPlain reports whether nothing in a block suggests a routed network, a gateway or a server with a single writer.
func isPlain(c *config.Config, v *config.VRRP) bool {
	routed := len(v.Peers) > 0 || len(v.Routes) > 0 || len(v.Rules) > 0
	mayBeGateway := len(v.Interfaces()) > 1 || c.GroupOf(v.Name) != nil
	mayHaveOneWriter := slices.ContainsFunc(v.Track, checksDatabase) || runsScriptAsBackup(v)
	return !routed && !mayBeGateway && !mayHaveOneWriter && c.LingerObstacle(*v) == ""
}

// runsScriptAsBackup reports whether a block runs a script when this node gives up the VIPs. Such a script may demote
// the local server or unmount its storage, and lingering clients would keep getting errors instead of reconnecting.
func runsScriptAsBackup(v *config.VRRP) bool {
	if v.Notify == nil {
		return false
	}
	hasScript := func(state string) bool { return v.Notify.On[state].Command != nil }
	return slices.ContainsFunc([]string{"backup", "fault", "stop", "any"}, hasScript)
}

func checksTCPServer(t config.Tracker) bool {
	return t.Kind == config.TrackCheck && t.OfServer() && t.Check != nil && !t.Check.UsesUDP()
}

// checksDatabase reports whether a tracker checks a database on this node. During a linger, the databases on both nodes
// would take writes.
func checksDatabase(t config.Tracker) bool {
	if !checksTCPServer(t) {
		return false
	}
	speaksToOne := slices.Contains([]string{"mysql", "postgresql", "redis"}, t.Check.Type)
	return speaksToOne || slices.Contains(config.DatabasePorts(), t.Check.Port)
}
