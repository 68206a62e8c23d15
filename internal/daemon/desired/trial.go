package desired

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Trial predicts what a config would do to the pools if it were running. It starts with the verdicts of the checks that
// the running config has too. The caller runs the others, and passes their verdicts to Record.
type Trial struct {
	in     Inputs
	isNew  map[string]bool // by target ID: the running config has no such check
	loaded map[uint32]bool // the marks of the paths that the kernel already has, for checks through a VIP
}

// NewTrial returns a Trial of the config c. Of running, it uses Probes, Health, Overrides and Now.
func NewTrial(running Inputs, c *config.Config) *Trial {
	t := &Trial{
		in: Inputs{
			Config:    c,
			Probes:    NewProbes(c),
			Health:    make(map[string]healthcheck.Verdict),
			Overrides: running.Overrides,
			Now:       running.Now,
		},
		isNew:  make(map[string]bool),
		loaded: make(map[uint32]bool),
	}
	// An ID doesn't include the check's options, so it can't tell whether two configs have the same check.
	ids := make(map[healthcheck.Target]string)
	for _, target := range slices.Concat(t.in.Probes.Targets, t.in.Probes.VIPProbes) {
		ids[withoutID(target)] = target.ID
		t.isNew[target.ID] = true
	}
	for _, targets := range [][]healthcheck.Target{running.Probes.Targets, running.Probes.VIPProbes} {
		for _, target := range targets {
			if id, shared := ids[withoutID(target)]; shared {
				t.in.Health[id] = running.Health[target.ID]
				delete(t.isNew, id)
			}
		}
	}
	for checkPath, mark := range t.in.Probes.marks {
		t.loaded[mark] = running.Probes.marks[checkPath] == mark
	}
	return t
}

func withoutID(t healthcheck.Target) healthcheck.Target {
	t.ID = ""
	return t
}

// Checks returns the checks of the real servers at the listeners that wanted selects, including the tests at the VIP,
// in config order. It leaves out checks through a VIP whose path the kernel doesn't have, because they can't run yet.
func (t *Trial) Checks(wanted func(ipvsctl.ServiceKey) bool) (checks []healthcheck.Target) {
	probes := t.in.Probes
	unlisted := make(map[string]healthcheck.Target) // unlike those from TargetsAt, these have their secrets
	for _, target := range slices.Concat(probes.Targets, probes.VIPProbes) {
		if target.Mark == 0 || t.loaded[target.Mark] {
			unlisted[target.ID] = target
		}
	}
	for listen, s := range config.Listeners(t.in.Config.Services) {
		if !wanted(ServiceKey(*s, listen)) {
			continue
		}
		s := s.At(listen)
		for i := range s.Real {
			for _, id := range t.idsOf(&s, i, listen) {
				if target, found := unlisted[id]; found {
					checks = append(checks, target)
					delete(unlisted, id)
				}
			}
		}
	}
	return checks
}

// idsOf returns the IDs of the checks of s.Real[i] at a listener, with its test at the VIP last.
func (t *Trial) idsOf(s *config.Service, i int, listen netip.AddrPort) (ids []string) {
	for _, target := range t.in.Probes.TargetsAt(s, i, listen) {
		ids = append(ids, target.ID)
	}
	if id := t.in.Probes.ReachOf(s, i, listen); id != "" {
		ids = append(ids, id)
	}
	return ids
}

// IsNew reports whether a check is new or has changed, compared with the running config.
func (t *Trial) IsNew(check healthcheck.Target) bool { return t.isNew[check.ID] }

// Record adds the verdicts of checks that have been tried, by target ID.
func (t *Trial) Record(verdicts map[string]healthcheck.Verdict) { maps.Copy(t.in.Health, verdicts) }

// Share takes other's verdicts for those of the checks that both configs have, and returns the remaining checks. If a
// check ran once for each config, a flaky server could make one of them look worse.
func (t *Trial) Share(other *Trial, checks []healthcheck.Target) (remaining []healthcheck.Target) {
	verdicts := make(map[healthcheck.Target]healthcheck.Verdict)
	for _, target := range slices.Concat(other.in.Probes.Targets, other.in.Probes.VIPProbes) {
		verdicts[withoutID(target)] = other.in.Health[target.ID]
	}
	for _, check := range checks {
		if v, shared := verdicts[withoutID(check)]; shared {
			t.in.Health[check.ID] = v
		} else {
			remaining = append(remaining, check)
		}
	}
	return remaining
}

// BelowQuorum returns the listeners that would lose their quorum if the config replaced the running one. A real server
// that's new at a listener may still be starting, so its failure only counts if a new check also fails on a server that
// was there before.
func (t *Trial) BelowQuorum(running Inputs) map[ipvsctl.ServiceKey]bool {
	type use struct {
		listener ipvsctl.ServiceKey
		server   ipvsctl.DestKey
	}
	existing := make(map[use]bool)
	for listen, s := range config.Listeners(running.Config.Services) {
		for _, real := range s.At(listen).Real {
			existing[use{ServiceKey(*s, listen), DestKey(real, listen)}] = true
		}
	}

	below := make(map[ipvsctl.ServiceKey]bool)
	var servers []member
	for listen, s := range config.Listeners(t.in.Config.Services) {
		s := s.At(listen)
		key := ServiceKey(s, listen)
		servers = members(servers, &s, listen, &t.in)
		var added []int
		checkIsSuspect := false
		for i, real := range s.Real {
			if !existing[use{key, DestKey(real, listen)}] {
				added = append(added, i)
			} else if slices.ContainsFunc(t.idsOf(&s, i, listen), t.failsNewCheck) {
				checkIsSuspect = true
			}
		}
		if !checkIsSuspect {
			for _, i := range added {
				servers[i].health = healthcheck.Unknown
			}
		}
		below[key] = decidePool(policyOf(&s), servers, running.Pools[key].Quorum, t.in.Now).Below()
	}
	return below
}

// failsNewCheck reports whether the check with this target ID is new or has changed, and has failed.
func (t *Trial) failsNewCheck(id string) bool {
	return t.isNew[id] && t.in.Health[id].Status == healthcheck.Down
}

// Pools returns the pools that follow from the verdicts so far. before holds the pools that they would replace, for the
// quorum's hysteresis, and may be nil.
func (t *Trial) Pools(before map[ipvsctl.ServiceKey]Pool) map[ipvsctl.ServiceKey]Pool {
	in := t.in
	in.Pools = before
	return Compute(in).Pools
}

// Untried returns how many of the real servers' new health checks have no verdict.
func (t *Trial) Untried() (count int) {
	for _, target := range t.in.Probes.Targets {
		if t.IsNew(target) && !t.in.Probes.Tracked[target.ID] && t.in.Health[target.ID].Status == "" {
			count++
		}
	}
	return count
}

// Failures returns a line for each real server that a new check would keep out of its pool.
func (t *Trial) Failures() (lines []string) {
	described := make(map[ServerName]bool)
	var servers []member
	for listen, s := range config.Listeners(t.in.Config.Services) {
		s := s.At(listen)
		servers = members(servers, &s, listen, &t.in)
		for i, m := range servers {
			if m.mode != serving || (m.health != healthcheck.Down && !m.failsAtVIP()) {
				continue
			}
			ids := t.idsOf(&s, i, listen)
			failed := slices.IndexFunc(ids, t.failsNewCheck)
			name := ServerName{s.Name, s.Real[i].String()}
			if failed < 0 || described[name] {
				continue
			}
			described[name] = true
			effect := "would be out of the pool"
			if m.failsAtVIP() { // see markFailuresAtVIP
				effect = "may not answer clients"
			}
			v := t.in.Health[ids[failed]]
			lines = append(lines, fmt.Sprintf("service %q: real server %s %s: %s: %s%s",
				s.Name, s.Real[i].Label(), effect, ids[failed], v.Reason, phrase.IfSet(": %s", v.Detail)))
		}
	}
	return lines
}
