package config

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"
)

// PoolDefaults records the defaults that haldir has derived for a pool from the rest of its service. The digest leaves
// them out, so that releases with different defaults agree that they run the same config.
type PoolDefaults struct {
	// Drains is true if Pool.OnFailure is DrainOnFailure although the config doesn't set on_failure.
	Drains bool
	// Panics is true if Pool.Panic is above zero although the config doesn't set panic.
	Panics bool
	// CutsSorry is true if the sorry server loses its connections as soon as it's no longer needed, despite Pool.Drain.
	CutsSorry bool
}

// longestDefaultDrain limits how long the clients of a frozen server hang if the config doesn't set on_failure.
const longestDefaultDrain = time.Minute

// FailureDrain returns how long a failed server keeps its connections with DrainOnFailure.
func (p Pool) FailureDrain() time.Duration {
	if p.Derived.Drains {
		return min(p.Drain, longestDefaultDrain)
	}
	return p.Drain
}

// AsWritten returns the pool without its derived defaults.
func (p Pool) AsWritten() Pool {
	if p.Derived.Drains {
		p.OnFailure = RemoveOnFailure
	}
	if p.Derived.Panics {
		p.Panic = 0
	}
	p.Derived = PoolDefaults{}
	return p
}

// ServesWeb reports whether every real server has an HTTP check on a port that clients use, which shows that the
// clients speak HTTP too. An HTTP check on another port doesn't count, because it often asks for a database's role.
func (s *Service) ServesWeb() bool {
	lacksCheck := func(r Real) bool {
		return !slices.ContainsFunc(s.ChecksOf(r), func(c Check) bool {
			isHTTP := c.Type == "http" || c.Type == "https"
			return isHTTP && s.probesClientPort(r, c)
		})
	}
	return s.Protocol == "tcp" && !slices.ContainsFunc(s.Real, lacksCheck)
}

// ChecksOnlyClientPorts reports whether all checks of a real server go to ports that clients use. Any other check, such
// as a file, a script or an agent, can fail while the server works, for example because an operator wants it to.
func (s *Service) ChecksOnlyClientPorts(r Real) bool {
	return !slices.ContainsFunc(s.ChecksOf(r), func(c Check) bool { return !s.probesClientPort(r, c) })
}

// probesClientPort reports whether a check connects to a real server on a port to which the service sends clients.
func (s *Service) probesClientPort(r Real, c Check) bool {
	elsewhere := cmp.Or(c.Address, r.Address) != r.Address
	switch {
	case !c.AsksServer() || elsewhere:
		return false
	case c.Port == 0 || c.Port == r.Port:
		return true
	case r.Port != 0 && !c.ThroughVIP:
		return false
	case s.FWMark != 0:
		return slices.ContainsFunc(s.Marked, func(at Range) bool {
			everyPort := at.FromPort <= 1 && at.ToPort == math.MaxUint16 // says nothing about what clients use
			return !everyPort && at.FromPort <= c.Port && c.Port <= at.ToPort
		})
	}
	return slices.ContainsFunc(s.Listen, func(at netip.AddrPort) bool { return at.Port() == c.Port })
}
