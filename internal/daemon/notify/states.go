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

// groupState returns the state that hooks see for virtual routers that move together, such as a sync group or a block's
// IPv4 and IPv6 routers. It returns "" if they haven't settled on a common state yet.
func groupState(members []desired.Role) State {
	all := make(map[State]bool)
	for _, role := range members {
		all[hookState(role)] = true
	}
	switch {
	case all[""]:
		return ""
	case all[Fault]: // one member's fault keeps all of them out of the election
		return Fault
	case all[Stop]:
		return Stop
	case len(all) != 1: // there are no members, or they're still changing state
		return ""
	}
	return hookState(members[0])
}

// poolEvent returns an event that says whether a service has its quorum at all of its listen addresses. The event's
// state is empty while real servers whose health is still unknown could change the answer.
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

// realEvents returns an event for each of a service's real servers: RealDown if it's down at any listen address, and
// RealUp if it's up at all of them. Otherwise its health is still unknown, and the event's state is empty.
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
			e.RealName = at.Real[i].Name
			status := entries[i].Health
			switch {
			case e.State == RealDown: // it's already down at an earlier listen address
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

// These make the withAny argument readable in calls of hooksFor.
const (
	includingAny = true
	excludingAny = false
)

// hooksFor returns the hooks that the notify table n configures for each of the given states. If withAny is set, each
// state also gets the "any" hook.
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

// hookOf returns the hook that the notify table n configures under a setting such as "master" or "any", and whether
// there is one.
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

// RunsPrograms reports whether any of this node's hooks runs a program, as opposed to only notifying a URL.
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

// hooksOf returns all the hooks that the config defines for this node, by subject.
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
