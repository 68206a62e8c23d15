package desired

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// RemovedChecks holds the health checks that a real server had when a reload removed it. While it drains, it's checked
// with these rather than with the new config's checks, which might not suit it. The zero value means that it isn't
// checked.
type RemovedChecks struct {
	// Targets lists the checks, without IDs, and with placeholders instead of secrets that come from files.
	Targets []healthcheck.Target `json:"targets"`
	// HealthyWhen is the service's healthy_when setting, which says how to combine the checks.
	HealthyWhen string `json:"healthy_when"`
	// OnlyIfSilent is true if a failed check only ends the drain when the server's machine doesn't respond at all.
	OnlyIfSilent bool `json:"only_if_silent,omitempty"`
	// Paths lists the firewall-mark services that checks through the VIP need in order to reach the server.
	Paths []ipvsctl.Service `json:"paths,omitempty"`
	// Secret is true if Targets contains placeholders for secrets. Secrets are never saved, so the next director
	// process can't continue such checks.
	Secret  bool `json:"secret,omitempty"`
	secrets secret.Values
}

// checksOfRemoved returns the checks to keep running for a real server of s that the next config removes. A sorry
// server gets none. Neither does a server with on_failure = "quiesce", because no failure would cut its connections.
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
	// If the reload changes the sysctls that checks through the VIP rely on, they could fail on a healthy server.
	if len(c.Paths) > 0 && !slices.Equal(pathSysctls(old), pathSysctls(next)) {
		return RemovedChecks{}
	}
	return c
}

// addRemoved adds the checks of a removed real server that's still draining, along with their IPVS paths.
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

// failed reports whether a removed real server has failed its checks, so that its drain should end early.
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
