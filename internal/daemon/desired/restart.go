package desired

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// AdoptPool adds an "up" verdict to health for each real server that's in the kernel's table but has no verdict yet.
// Otherwise a restart or reload would drop it from its pool until it's checked. Servers with a deadline in failed are
// skipped, because they're only in the table to drain.
func (p *Probes) AdoptPool(
	services []config.Service,
	live ipvsctl.LiveTable,
	failed FailedDests,
	health map[string]healthcheck.Verdict,
	now time.Time,
) {
	for listen, s := range config.Listeners(services) {
		s := s.At(listen)
		service, _ := live.Find(ServiceKey(s, listen))
		for _, real := range s.Real {
			dest := DestKey(real, listen)
			cutAt, _ := failed.cutAt(service.Key, dest)
			drains := !cutAt.IsZero()
			if FindDest(service, dest) == nil || drains {
				continue
			}
			for _, t := range p.TargetsOf(s, real, listen) {
				if v, _ := KnownVerdict(t, health); v.Status == "" {
					health[t.ID] = healthcheck.Verdict{
						ID:     t.ID,
						Status: healthcheck.Up,
						Known:  true,
						Since:  now,
						Detail: "was in the kernel's table",
					}
				}
			}
		}
	}
}

// ResumeSlowStarts lets a new director process continue its predecessor's slow starts. It finds the real servers that
// are below their full weight in the kernel, and estimates from that when they came up. The result is meant for
// Inputs.UpSince.
func (in Inputs) ResumeSlowStarts(live ipvsctl.LiveTable) map[string]time.Time {
	upSince := make(map[string]time.Time)
	for listen, s := range config.Listeners(in.Config.Services) {
		s := s.At(listen)
		service, loaded := live.Find(ServiceKey(s, listen))
		if s.Pool.SlowStart == 0 || !loaded {
			continue
		}
		pool := members(nil, &s, listen, &in)
		ramp := newRamp(s.Pool.SlowStart, pool)
		for i, real := range s.Real {
			dest := FindDest(service, DestKey(real, listen))
			if dest == nil || pool[i].mode != serving {
				continue
			}
			full := ramp.entry(pool[i], in.Now).Weight // in.UpSince is still empty, so this is the full weight
			inSlowStart := dest.Weight > 0 && dest.Weight < full
			if !inSlowStart {
				continue
			}
			age := ramp.age(dest.Weight, full)
			for _, t := range in.Probes.TargetsOf(s, real, listen) {
				if v, known := KnownVerdict(t, in.Health); known && v.Status == healthcheck.Up {
					upSince[t.ID] = in.Now.Add(-age)
				}
			}
		}
	}
	return upSince
}

// FindDest returns a destination of a service, or nil.
func FindDest(s ipvsctl.LiveService, key ipvsctl.DestKey) *ipvsctl.LiveDest {
	i := slices.IndexFunc(s.Dests, func(d ipvsctl.LiveDest) bool { return d.Key == key })
	if i < 0 {
		return nil
	}
	return &s.Dests[i]
}
