package desired

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// RemovedChecks holds the checks that a server had when it was removed. The checks of the new configuration might not
// suit it. The zero value means that the server is not checked.
type RemovedChecks struct {
	// Targets have no IDs, and placeholders for the secrets from files.
	Targets     []healthcheck.Target `json:"targets"`
	HealthyWhen string               `json:"healthy_when"`
	// OnlyIfSilent is true if a failure ends the drain only if the machine does not answer at all.
	OnlyIfSilent bool `json:"only_if_silent,omitempty"`
	// Paths lists the services of the checks through the virtual address.
	Paths []ipvsctl.Service `json:"paths,omitempty"`
	// Secret is true if the targets have placeholders. The secrets are never saved, so the next director process cannot
	// continue such checks.
	Secret  bool `json:"secret,omitempty"`
	secrets secret.Values
}

// checksOfRemoved returns the checks of a server of s that the next configuration removes. A sorry server has none, and
// neither has a server whose connections outlive every failure.
func (p *Probes) checksOfRemoved(
	s config.Service, listen netip.AddrPort, key ipvsctl.DestKey, old, next *config.Config,
) RemovedChecks {
	real, found := slicesx.Find(s.Real, func(r config.Real) bool {
		return DestKey(r, listen) == key
	})
	onFailure := policyOf(&s).OnFailure
	if !found || onFailure == config.QuiesceOnFailure {
		return RemovedChecks{}
	}
	c := RemovedChecks{
		HealthyWhen:  s.HealthyWhen,
		OnlyIfSilent: onFailure == config.DrainOnFailure,
		secrets:      old.Secrets,
	}
	for _, t := range p.TargetsOf(s, real, listen) {
		t.ID = ""
		c.Targets = append(c.Targets, t)
		if revealed(t, old.Secrets).Secret {
			c.Secret = true
		}
		ofTarget := func(path ipvsctl.Service) bool { return path.Key.FWMark == t.Mark }
		c.Paths = append(c.Paths, slicesx.Filter(p.Paths, ofTarget)...)
	}
	if len(c.Targets) == 0 {
		return RemovedChecks{}
	}
	// Without their kernel parameters, checks through the virtual address would fail on a healthy server.
	if len(c.Paths) > 0 && !slices.Equal(pathSysctls(old), pathSysctls(next)) {
		return RemovedChecks{}
	}
	return c
}

// addRemoved adds the targets of a removed server.
func (p *Probes) addRemoved(r RemovedDest, nameUses map[string]int) {
	if r.Checks.Secret && r.Checks.secrets == nil {
		return // the secrets were lost with the previous director process
	}
	for _, t := range r.Checks.Targets {
		next := len(p.Targets) // where add puts the target if it is new
		p.add(r.Name, t, nameUses)
		if len(p.Targets) > next {
			p.Targets[next] = revealed(p.Targets[next], r.Checks.secrets)
		}
	}
	for _, path := range r.Checks.Paths {
		sameKey := func(s ipvsctl.Service) bool { return s.Key == path.Key }
		if !slices.ContainsFunc(p.Paths, sameKey) {
			p.Paths = append(p.Paths, path)
		}
	}
}

// failed reports whether the checks of a removed server end its drain.
func (p *Probes) failed(c RemovedChecks, health map[string]healthcheck.Verdict) bool {
	if len(c.Targets) == 0 {
		return false
	}
	verdicts := slicesx.Map(c.Targets, func(t healthcheck.Target) healthcheck.Verdict {
		id := p.ids[t]
		return health[id]
	})
	verdict := combine(c.HealthyWhen, verdicts)
	if c.OnlyIfSilent {
		return verdict.Silent
	}
	return verdict.Status == healthcheck.Down
}
