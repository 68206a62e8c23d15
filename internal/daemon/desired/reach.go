package desired

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/vipprobe"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// reachTarget returns a health check that sends a real server packets addressed to a listener's virtual address. The
// check passes if the server answers. It returns false if this check is unnecessary or impossible.
func reachTarget(s *config.Service, real *config.Real, listen netip.AddrPort) (healthcheck.Target, bool) {
	checks := s.ChecksOf(*real)
	dest := DestKey(*real, listen)
	if len(checks) == 0 || anyThroughVIP(checks) {
		return healthcheck.Target{}, false
	}
	redirectsWithoutTCP := s.Redirect && s.Protocol != "tcp"
	unfitService := s.NAT() || redirectsWithoutTCP || s.FWMark != 0
	otherFamily := real.Address.Is6() != listen.Addr().Is6()
	unfitServer := real.Local() || dest.Port == 0 || otherFamily
	if unfitService || unfitServer {
		return healthcheck.Target{}, false
	}

	way := vipprobe.Way{}
	if s.Forward == forwarding.TUN {
		way = vipprobe.Way{Tunnel: s.Attributes.Tunnel.Type, Port: s.Attributes.Tunnel.Port}
	}
	at := netip.AddrPortFrom(dest.Address, dest.Port)
	return healthcheck.Target{
		ID:          s.Forward + " " + listen.String() + " to " + at.String(),
		Type:        vipprobe.Type,
		Options:     way.Options(),
		Address:     listen,
		Real:        at,
		Every:       20 * time.Second,
		EveryDoubt:  time.Second,
		EveryDown:   5 * time.Second,
		EverySteady: time.Minute,
		Timeout:     5 * vipprobe.Wait,
		Rise:        1,
		Fall:        3,
	}, true
}

// addReach adds the check of reachTarget, and returns its ID. The ID is empty if there is no such check.
func (p *Probes) addReach(s *config.Service, real *config.Real, listen netip.AddrPort) string {
	t, possible := reachTarget(s, real, listen)
	if !possible {
		return ""
	}
	if !p.IsVIPProbe[t.ID] {
		p.IsVIPProbe[t.ID] = true
		p.VIPProbes = append(p.VIPProbes, t)
	}
	p.addUser(t.ID, s.Name)
	return t.ID
}

// ReachOf returns the ID of the check that reachTarget returned for the i'th real server of s and a listener. The ID is
// empty if there is no such check.
func (p *Probes) ReachOf(s *config.Service, i int, listen netip.AddrPort) string {
	reals := p.reals[listener{s.Name, listen}]
	if len(reals) == len(s.Real) {
		return reals[i].reach
	}
	return ""
}

// Answers returns whether a real server answers at the virtual address. A timeout is inconclusive:
// only a definite failure counts against the server.
func Answers(v healthcheck.Verdict) healthcheck.Status {
	if v.Status == healthcheck.Down && v.Reason == healthcheck.ReasonTimeout {
		return healthcheck.Unknown
	}
	return v.Status
}

// markFailuresAtVIP marks a member as down if it passes its health checks but does not answer at the virtual address.
// If no member answers there, markFailuresAtVIP changes nothing: this node may be the cause, and the pool would be
// empty.
func markFailuresAtVIP(members []member) {
	if !slices.ContainsFunc(members, member.servesAtVIP) {
		return
	}
	for i := range members {
		if m := &members[i]; m.failsAtVIP() {
			m.health = healthcheck.Down
			m.blamed = true
		}
	}
}

// vipTestCounts reports whether markFailuresAtVIP would mark the i'th member if it failed at the virtual address.
func vipTestCounts(members []member, i int) bool {
	return slices.ContainsFunc(members[:i], member.servesAtVIP) || slices.ContainsFunc(members[i+1:], member.servesAtVIP)
}

// servesAtVIP reports whether a member could get new connections, and answers at the virtual address.
func (m member) servesAtVIP() bool { return m.canServe() && m.reach == healthcheck.Up }

// canServe reports whether a member could get new connections.
func (m member) canServe() bool {
	return m.mode == serving && m.weight > 0 && m.health == healthcheck.Up
}

// failsAtVIP reports whether a member is up but does not answer at the virtual address.
func (m member) failsAtVIP() bool { return m.health == healthcheck.Up && m.reach == healthcheck.Down }

// unreached reports whether there are members that could serve, but none of them answers at the
// virtual address.
func unreached(members []member) bool {
	mayAnswer := func(m member) bool { return m.canServe() && !m.failsAtVIP() }
	if slices.ContainsFunc(members, mayAnswer) {
		return false
	}
	return slices.ContainsFunc(members, member.canServe)
}

// unreachedSince returns when the last real server of a listener stopped answering at the virtual address.
func (in *Inputs) unreachedSince(s *config.Service, listen netip.AddrPort) (since time.Time) {
	for i := range s.Real {
		id := in.Probes.ReachOf(s, i, listen)
		since = timex.Later(since, in.Health[id].Since)
	}
	return since
}
