package acceptance

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// effect is the state that a step must lead to. Each method returns a changed copy.
type effect judge.Effect

// on returns the effect that a node has the address at once, and that all is well.
func (s *site) on(node *host) effect {
	return effect{Holder: node.Name, Servers: s.serversBehind(node), Health: judge.Sound}
}

// onEither is like on, for an address that may be on either node.
func (s *site) onEither() effect {
	servers := slices.Concat(s.serversBehind(s.master), s.serversBehind(s.backup))
	return effect{Servers: servers, Health: judge.Sound}
}

// serversBehind returns the names of the hosts that answer the clients of a node.
func (s *site) serversBehind(node *host) (names []string) {
	if s.proxies() {
		return []string{node.Name}
	}
	for _, h := range s.reals {
		names = append(names, h.Name)
	}
	return names
}

func (e effect) within(d time.Duration) effect {
	e.Within = d
	return e
}

func (e effect) but(health judge.Health) effect {
	e.Health = health
	return e
}

func (e effect) withDetour(least, most int) effect {
	e.Detour = judge.Range{Least: least, Most: most}
	return e
}

// with demands that a real server gets new connections again.
func (e effect) with(real *host) effect {
	e.Newcomer = real.Name
	return e
}

// without demands that a real server gets no new connections.
func (e effect) without(real *host) effect {
	e.Servers = slices.DeleteFunc(slices.Clone(e.Servers), func(name string) bool { return name == real.Name })
	return e
}

// unserved demands that nobody answers new connections.
func (e effect) unserved() effect {
	e.Servers = nil
	return e
}

// afterProxyFailure returns the health of a pair whose backup has no proxy. Clients that wait for a hung one show that
// it's broken, whatever the trackers are.
func (r recipe) afterProxyFailure() judge.Health {
	if r.onlyScript() && !r.hangs {
		return judge.Impaired
	}
	return judge.Exposed
}

// withClosedPort returns the health of a pair in which a node has the port closed.
func (r recipe) withClosedPort() judge.Health {
	if r.onlyScript() {
		return judge.Unseen
	}
	return judge.Exposed
}

// syncedAge is the age from which the connection sync keeps a connection through a crash. The kernel looks once a
// second for changes that have waited for 2 s.
const syncedAge = 3 * time.Second

// lossOf returns what the failure of a node or of a real server may cost.
func (s *site) lossOf(h *host, outage time.Duration) judge.Cost {
	if slices.Contains(s.reals, h) {
		return judge.Cost{Outage: outage, Through: []string{h.Name}}
	}
	cost := judge.Cost{Outage: outage, Through: s.serversBehind(h)}
	if s.syncs() {
		cost.Kept = syncedAge
	}
	return cost
}

// totalOutage returns the cost of a failure that lasts until its repair, and for a time after that.
func (s *site) totalOutage(afterRepair time.Duration) judge.Cost {
	return judge.Cost{Outage: afterRepair, UntilRepair: true, Through: s.serversBehind(s.master)}
}
