package desired

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

// Candidate is a real server at one listener, with the results of running its health checks once. It shows whether the
// server would join the pool.
type Candidate struct {
	Service string             `json:"service"`
	Listen  netip.AddrPort     `json:"listen"`
	Real    netip.AddrPort     `json:"real"`
	Health  healthcheck.Status `json:"health"` // empty without checks
	// Weight is the server's weight once it's up, scaled by any percentage that an agent check asks for.
	Weight uint32           `json:"weight"`
	Checks []CandidateCheck `json:"checks"`
}

// In reports whether the real server would be in the pool.
func (c Candidate) In() bool { return c.Health == "" || c.Health == healthcheck.Up }

// CandidateCheck is the result of one of a Candidate's health checks.
type CandidateCheck struct {
	Target   string             `json:"target"`
	Health   healthcheck.Status `json:"health"`
	Reason   healthcheck.Reason `json:"reason"`
	Detail   string             `json:"detail,omitempty"`
	Warning  bool               `json:"warning,omitempty"`
	Duration time.Duration      `json:"duration_ns"`
}

// Here splits the real servers' health checks by where they can run. Any host can run those in here. Those in elsewhere
// need a running daemon, because they go through its IPVS table. Trackers are in neither list.
func (p *Probes) Here() (here, elsewhere []healthcheck.Target) {
	for _, t := range p.Targets {
		switch {
		case p.Tracked[t.ID]: // a tracker, not a service
		case t.Mark != 0:
			elsewhere = append(elsewhere, t)
		default:
			here = append(here, t)
		}
	}
	return here, elsewhere
}

// FirstVerdict turns the result of a single check into a verdict, ignoring the rise and fall settings.
func FirstVerdict(t healthcheck.Target, r healthcheck.Result, took time.Duration) healthcheck.Verdict {
	v := healthcheck.Verdict{
		ID:       t.ID,
		Status:   healthcheck.Unknown,
		Reason:   r.Reason,
		Detail:   r.Detail,
		Duration: took,
		Warning:  r.Warning,
		Share:    r.Share,
	}
	switch r.Outcome {
	case healthcheck.Pass:
		v.Status = healthcheck.Up
	case healthcheck.Fail:
		v.Status = healthcheck.Down
	}
	return v
}

// Preview returns a Candidate for each real server at each listener, in config order. health holds the check results by
// target ID.
func Preview(cfg *config.Config, p *Probes, health map[string]healthcheck.Verdict) []Candidate {
	var out []Candidate
	for listen, s := range config.Listeners(cfg.Services) {
		s := s.At(listen)
		for _, real := range s.Real {
			key := DestKey(real, listen)
			candidate := Candidate{
				Service: s.Name,
				Listen:  listen,
				Real:    netip.AddrPortFrom(key.Address, key.Port),
				Weight:  real.Weight,
				Checks:  []CandidateCheck{},
			}
			targets := p.TargetsOf(s, real, listen)
			if len(targets) > 0 {
				verdict := JudgeReal(&s, targets, health)
				candidate.Health = cmp.Or(verdict.Status, healthcheck.Unknown)
				candidate.Weight = verdict.Share.Of(real.Weight)
			}
			for _, t := range targets {
				v := health[t.ID]
				candidate.Checks = append(candidate.Checks, CandidateCheck{
					Target:   t.ID,
					Health:   cmp.Or(v.Status, healthcheck.Unknown),
					Reason:   v.Reason,
					Detail:   v.Detail,
					Warning:  v.Warning,
					Duration: v.Duration,
				})
			}
			out = append(out, candidate)
		}
	}
	return out
}
