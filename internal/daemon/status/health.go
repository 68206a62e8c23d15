package status

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// addChecks fills in the results of a real server's checks. A server without checks keeps the status "unchecked".
func (v *View) addChecks(out *api.RealStatus, s config.Service, targets []healthcheck.Target) {
	if len(targets) == 0 {
		return
	}
	combined := desired.JudgeReal(&s, targets, v.Health)
	all := Check(healthcheck.Target{}, combined, v.Now)
	out.Health = all.Health
	out.HealthSince = all.Since
	out.Reason = all.Reason
	out.Detail = all.Detail
	out.Warning = all.Warning
	out.Checked = all.Checked
	for _, t := range targets {
		check := Check(t, v.Health[t.ID], v.Now)
		out.Checks = append(out.Checks, check)
		out.Stale = out.Stale || check.Stale
	}
}

// Check converts a health check's verdict to its API form. It marks the result as stale if it's overdue, or was carried
// over from before a restart and hasn't been confirmed since.
func Check(t healthcheck.Target, verdict healthcheck.Verdict, now time.Time) api.CheckStatus {
	out := api.CheckStatus{
		Target:   t.ID,
		Health:   api.Health(cmp.Or(verdict.Status, healthcheck.Unknown)),
		Since:    verdict.Since,
		Reason:   string(verdict.Reason),
		Detail:   verdict.Detail,
		Duration: api.MillisecondsOf(verdict.Duration),
		Warning:  verdict.Warning,
		Rising:   verdict.Rising,
		Falling:  verdict.Falling,
	}
	if !verdict.Checked.IsZero() {
		age := api.Since(verdict.Checked, now)
		out.Checked = &age
	}
	dampedRise := verdict.Flaps.Rise(now, t.Rise)
	if t.Damping && dampedRise > t.Rise {
		out.Flapping = dampedRise
	}
	if verdict.Share.Asked {
		out.Share = &verdict.Share.Percent
	}
	predatesRestart := verdict.Known
	overdue := now.Sub(verdict.Checked) > staleAfter(t)
	outdated := predatesRestart || verdict.Checked.IsZero() || overdue
	out.Stale = verdict.Status != "" && outdated
	return out
}

// staleAfter returns the age beyond which a target's last check counts as overdue.
func staleAfter(t healthcheck.Target) time.Duration {
	const slack = 2 * time.Second
	longestPause := max(t.Every, t.EveryDoubt, t.EveryDown, t.EverySteady)
	return 2*longestPause + t.Timeout + slack
}

// addReach updates the status of a real server that passes its health checks but doesn't answer at the VIP. id
// identifies the check that tests this. The server is shown as down if blamed is true, meaning that the pool counts it
// as down for that reason. Otherwise it only gets a warning.
func (v *View) addReach(out *api.RealStatus, id string, blamed bool) {
	reach := v.Health[id]
	unreached := id != "" && desired.Answers(reach) == healthcheck.Down
	if !unreached || out.Health != api.HealthUp {
		return
	}
	out.Reason = string(cmp.Or(reach.Reason, healthcheck.ReasonVIP))
	out.Detail = reach.Detail
	if !blamed {
		out.Warning = true // the server stays in the pool
		return
	}
	out.Health = api.HealthDown
	out.HealthSince = reach.Since
}

// drainsUntil returns when a failed real server's remaining connections will be cut, which is sooner if an operator's
// drain ends first. It returns zero if the server isn't in the kernel or isn't draining after a failure.
func drainsUntil(r api.RealStatus, entry desired.Entry) time.Time {
	if r.Weight == nil || entry.CutAt.IsZero() {
		return time.Time{}
	}
	until := entry.CutAt
	for _, o := range r.Overrides {
		until = timex.Earlier(until, o.Until)
	}
	return until
}
