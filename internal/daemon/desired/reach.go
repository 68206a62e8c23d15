package desired

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/vipprobe"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// reachTarget returns an automatic check that sends a real server packets addressed to the listener's VIP, and passes
// if the server answers. It catches servers that only answer at their own address. The second result is false if the
// check is unnecessary or impossible.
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
		ID:          string(s.Forward) + " " + listen.String() + " to " + at.String(),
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

// addReach registers the check of whether a real server answers at the VIP (see reachTarget), and returns its ID. It
// returns "" if there's no such check.
func (p *Probes) addReach(s *config.Service, real *config.Real, listen netip.AddrPort) string {
	t, possible := reachTarget(s, real, listen)
	if !possible {
		return ""
	}
	if !p.IsVIPProbe[t.ID] {
		p.IsVIPProbe[t.ID] = true
		p.testedAtVIP[real.Address] = true
		p.VIPProbes = append(p.VIPProbes, t)
	}
	p.addUser(t.ID, s.Name)
	return t.ID
}

// ReachOf returns the ID of the check that tests whether s.Real[i] answers at a listener's VIP, or "" if there's none.
func (p *Probes) ReachOf(s *config.Service, i int, listen netip.AddrPort) string {
	reals := p.reals[listener{s.Name, listen}]
	if len(reals) == len(s.Real) && !p.skipped[reals[i].reach] {
		return reals[i].reach
	}
	return ""
}

// Without returns p without the tests at the VIP that have these IDs; see Inputs.Untestable.
func (p *Probes) Without(ids map[string]bool) *Probes {
	if len(ids) == 0 {
		return p
	}
	fewer := *p
	fewer.skipped = ids
	fewer.VIPProbes = slicesx.Filter(p.VIPProbes, func(t healthcheck.Target) bool { return !ids[t.ID] })
	return &fewer
}

// Answers interprets the verdict of a check that tests whether a real server answers at the VIP. A timeout becomes
// Unknown, because only a definite failure counts against the server.
func Answers(v healthcheck.Verdict) healthcheck.Status {
	if v.Status == healthcheck.Down && v.Reason == healthcheck.ReasonTimeout {
		return healthcheck.Unknown
	}
	return v.Status
}

// markFailuresAtVIP marks real servers as down if they pass their health checks but don't answer at the VIP. If no
// usable server answers there, it changes nothing, because this node may be the cause and the pool would end up empty.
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

// vipTestCounts reports whether failing the test at the VIP would take members[i] out of the pool. It only would if
// another server passes that test; see markFailuresAtVIP.
func vipTestCounts(members []member, i int) bool {
	return slices.ContainsFunc(members[:i], member.servesAtVIP) || slices.ContainsFunc(members[i+1:], member.servesAtVIP)
}

// servesAtVIP reports whether a real server could get new connections and is known to answer at the VIP.
func (m member) servesAtVIP() bool { return m.canServe() && m.reach == healthcheck.Up }

// canServe reports whether a real server could get new connections: it's up, has a weight, and isn't drained or
// disabled.
func (m member) canServe() bool {
	return m.mode == serving && m.weight > 0 && m.health == healthcheck.Up
}

// failsAtVIP reports whether a real server passes its health checks but doesn't answer at the VIP.
func (m member) failsAtVIP() bool { return m.health == healthcheck.Up && m.reach == healthcheck.Down }

// unreached reports whether some real servers could get connections, but every one of them fails the test at the VIP.
func unreached(members []member) bool {
	mayAnswer := func(m member) bool { return m.canServe() && !m.failsAtVIP() }
	if slices.ContainsFunc(members, mayAnswer) {
		return false
	}
	return slices.ContainsFunc(members, member.canServe)
}

// unreachedSince returns when the last of a listener's real servers stopped answering at the VIP. It's only meaningful
// while none of them answers.
func (in *Inputs) unreachedSince(s *config.Service, listen netip.AddrPort) (since time.Time) {
	for i := range s.Real {
		id := in.Probes.ReachOf(s, i, listen)
		since = timex.Later(since, in.Health[id].Since)
	}
	return since
}
