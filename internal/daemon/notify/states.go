package notify

import (
	"fmt"
	"maps"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// hookState returns the state that hooks see for a role, or "" if hooks are not notified of that role.
func hookState(role desired.Role) State {
	switch role.State {
	case vrrp.Master:
		return Master
	case vrrp.Backup:
		return Backup
	}
	switch role.Reason {
	case vrrp.ReasonNotLeader:
		return Backup
	case vrrp.ReasonShutdown, vrrp.ReasonRemoved, vrrp.ReasonMaintenance:
		return Stop
	case "", vrrp.ReasonStart, vrrp.ReasonWaiting, vrrp.ReasonHandover, vrrp.ReasonResumed,
		vrrp.ReasonReplaced, vrrp.ReasonSuccessor, vrrp.ReasonHandoverTimeout:
		// A router that is starting has no state yet. A handover that ends was already reported when it began.
		return ""
	}
	return Fault
}

// groupState returns the common state of virtual routers that move together, or "" if they have none
// yet.
func groupState(members []desired.Role) State {
	all := make(map[State]bool)
	for _, role := range members {
		all[hookState(role)] = true
	}
	switch {
	case all[""]:
		return ""
	case all[Fault]: // a fault of one keeps all of them out of the election
		return Fault
	case all[Stop]:
		return Stop
	case len(all) != 1: // none, or still changing
		return ""
	}
	return hookState(members[0])
}

// poolEvent reports whether a service has its quorum at every listener. The state is empty while
// real servers without a verdict could change the result.
func poolEvent(s *config.Service, pools map[ipvsctl.ServiceKey]desired.Pool) Event {
	e := Event{
		Subject: Subject{Service: true, Name: s.Name},
		State:   QuorumRegained,
		Reason:  "the quorum is met",
	}
	for _, listen := range s.Listen {
		pool := pools[desired.ServiceKey(*s, listen)]
		switch {
		case pool.Below(), pool.State == api.PoolUnreached:
			e.State = QuorumLost
			e.Reason = fmt.Sprintf("%s: %s, weight %v of %v is up",
				listen, pool.State, desired.Hundredths(pool.Up), desired.Hundredths(pool.All))
		case pool.Quorum == desired.QuorumUndecided:
			if e.State != QuorumLost {
				e.State = ""
			}
		}
	}
	return e
}

// realEvents reports which real servers of a service are up at every listener. The state of a real
// server without a verdict is empty.
func realEvents(
	s *config.Service,
	pools map[ipvsctl.ServiceKey]desired.Pool,
	probes *desired.Probes,
	health map[string]healthcheck.Verdict,
) []Event {
	events := make(map[string]Event, len(s.Real))
	for _, listen := range s.Listen {
		at := s.At(listen)
		entries := pools[desired.ServiceKey(*s, listen)].Entries
		for i := range min(len(at.Real), len(entries)) {
			name := at.Real[i].String()
			why := func() string {
				if entries[i].FailsAtVIP {
					return string(healthcheck.ReasonVIP)
				}
				targets := probes.TargetsOf(at, at.Real[i], listen)
				judged := desired.JudgeReal(&at, targets, health)
				return string(judged.Reason)
			}
			e, known := events[name]
			e.Subject = Subject{Service: true, Name: s.Name, Real: name}
			status := entries[i].Health
			switch {
			case e.State == RealDown: // at an earlier listener
				continue
			case status == healthcheck.Down:
				e.State = RealDown
				e.Reason = why()
			case status != healthcheck.Up:
				e.State = ""
			case !known:
				e.State = RealUp
				e.Reason = why()
			}
			events[name] = e
		}
	}
	return slices.Collect(maps.Values(events))
}

// The values of the argument withAny of hooksFor.
const (
	includingAny = true
	excludingAny = false
)

// hooksFor returns the hooks of some states. If withAny is set, it adds the hooks under the key "any".
func hooksFor(c *config.Config, n *config.Notify, withAny bool, states ...State) Hooks {
	hooks := make(Hooks)
	for _, state := range states {
		keys := []string{string(state)}
		if withAny {
			keys = append(keys, "any")
		}
		for _, key := range keys {
			if hook, exists := hookOf(c, n, key); exists {
				hooks[state] = append(hooks[state], hook)
			}
		}
	}
	return hooks
}

// hookOf returns the hook under a key.
func hookOf(c *config.Config, n *config.Notify, key string) (Hook, bool) {
	on, exists := n.On[key]
	if !exists {
		return Hook{}, false
	}
	return Hook{
		Command: on.Command,
		Words:   key == "any",
		User:    n.User,
		URL:     c.Secrets.Reveal(string(on.URL)),
		Timeout: n.Timeout,
	}, true
}

// RunsPrograms reports whether any hook on this node is a program.
func RunsPrograms(c *config.Config) bool {
	isProgram := func(h Hook) bool { return len(h.Command) > 0 }
	for _, byState := range hooksOf(c) {
		for _, hooks := range byState {
			if slices.ContainsFunc(hooks, isProgram) {
				return true
			}
		}
	}
	return false
}

// hooksOf returns the hooks of all subjects on this node.
func hooksOf(c *config.Config) map[Subject]Hooks {
	out := make(map[Subject]Hooks)
	add := func(s Subject, n *config.Notify) {
		if n == nil {
			return
		}
		out[s] = hooksFor(c, n, includingAny, Master, Backup, Fault, Stop)
		s.Topic = Peers
		if peers := hooksFor(c, n, excludingAny, PeerLost, PeerBack); len(peers) > 0 {
			out[s] = peers
		}
		s.Topic = Verdict
		if verdict := verdictHooks(c, n); len(verdict) > 0 {
			out[s] = verdict
		}
	}
	own := make(map[string]bool)
	for _, v := range c.VRRP {
		if v.RunsHere() {
			own[v.Name] = true
			add(Subject{Name: v.Name}, v.Notify)
		}
	}
	for _, g := range c.SyncGroups {
		if own[g.Members[0]] {
			add(Subject{Group: true, Name: g.Name}, g.Notify)
		}
	}
	for _, a := range c.Anycast {
		if a.Notify != nil {
			subject := Subject{Anycast: true, Name: a.Name}
			out[subject] = hooksFor(c, a.Notify, includingAny, Offered, Withdrawn)
		}
	}
	for _, s := range c.Services {
		if s.Notify == nil {
			continue
		}
		subject := Subject{Service: true, Name: s.Name}
		pool := hooksFor(c, s.Notify, excludingAny, QuorumLost, QuorumRegained)
		if len(pool) > 0 {
			out[subject] = pool
		}
		real := hooksFor(c, s.Notify, excludingAny, RealDown, RealUp)
		if len(real) == 0 {
			continue
		}
		for _, r := range s.Real {
			if len(s.ChecksOf(r)) > 0 {
				subject.Real = r.String()
				out[subject] = real
			}
		}
	}
	return out
}
