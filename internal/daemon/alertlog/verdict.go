package alertlog

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// gracePeriod is how long a bad verdict is only logged as information if a planned step explains it. Such verdicts
	// are normal while an operator starts, reboots or reloads one node after the other.
	gracePeriod = 5 * time.Minute
	// settleTime is how long a bad verdict must persist, once no planned step explains it any more, before we log it
	// again as a warning or error. A node that's coming back needs a moment.
	settleTime = 10 * time.Second
)

// loggedVerdict is the last verdict that we logged, and when we logged it.
type loggedVerdict struct {
	state api.PairState
	since time.Time
	// warningDeferred is true if the verdict was only logged as information because a planned step explained it.
	// lastExcused is the last time that this explanation still applied.
	warningDeferred bool
	lastExcused     time.Time
}

// NewVerdict logs a change in the pair's verdict that has lasted long enough to report. An outage is logged as an error
// and any other change for the worse as a warning, unless a planned step explains it.
func (logger *Logger) NewVerdict(v nodeview.View, f eligibility.Facts, c pairverdict.Change) {
	last := &logger.verdict
	// If the verdict has only improved, the operator has already been warned and needs no second warning.
	isNews := last.state == "" || c.State.Worse(last.state) || last.warningDeferred
	alarming := c.State != api.PairOK && isNews
	*last = loggedVerdict{state: c.State, since: v.Now}
	level := slog.LevelInfo
	if excused(f, c.Verdict, 0 /* age */) {
		last.warningDeferred = true
		last.lastExcused = v.Now
	} else if alarming || outage(c.State) {
		level = levelOf(c.State)
	}
	logger.writeVerdict(v, f, level, c)
}

// Verdict must be called with every computed verdict that isn't a lasting change. If NewVerdict held back a warning or
// error because of a planned step, Verdict logs it once that step no longer explains the state.
func (logger *Logger) Verdict(v nodeview.View, f eligibility.Facts, present pairverdict.Verdict) {
	last := &logger.verdict
	owesWarning := last.warningDeferred && present.State == last.state
	switch {
	case !owesWarning:
	case excused(f, present, v.Now.Sub(last.since)):
		last.lastExcused = v.Now
	case v.Now.Sub(last.lastExcused) >= settleTime:
		last.warningDeferred = false
		logger.writeVerdict(v, f, levelOf(present.State), pairverdict.Change{Verdict: present})
	}
}

// writeVerdict logs a verdict at the given level, naming the virtual routers and VIPs that it's about.
func (logger *Logger) writeVerdict(v nodeview.View, f eligibility.Facts, level slog.Level, c pairverdict.Change) {
	s := newSentence(level, "verdict",
		attr{"state", string(c.State)}, attr{"text", c.Text}, attr{"remedy", c.Remedy}, attr{"before", c.Before()})
	l := line{sentence: s}
	for _, r := range concerned(v, f, c.State) {
		l.routers = append(l.routers, r.Name)
		l.addresses = append(l.addresses, r.Address)
	}
	logger.write(v, []line{l})
}

// outage reports whether clients may be failing while the pair is in state s.
func outage(s api.PairState) bool { return s.Worse(api.PairNotRedundant) }

// levelOf returns the log level for a bad verdict that no planned step explains.
func levelOf(s api.PairState) slog.Level {
	if outage(s) {
		return slog.LevelError
	}
	return slog.LevelWarn
}

// excused reports whether a planned step, such as a start, reboot, reload or maintenance, explains a bad verdict that
// has lasted for age. A standby node's maintenance explains "not redundant" for as long as it lasts, and the other
// steps count for up to gracePeriod. Differing configs and an unknown state are always excused for gracePeriod, even
// with no sign of a planned step.
func excused(f eligibility.Facts, present pairverdict.Verdict, age time.Duration) bool {
	young := age < gracePeriod
	switch present.State {
	case api.PairDiffers, api.PairUnknown:
		return young
	case api.PairNotServed:
		noMaster := len(present.By) == 0
		return young && noMaster && anyNodeStarts(f)
	case api.PairNotRedundant:
		standby := slicesx.Filter(f.Nodes, func(n eligibility.Node) bool {
			return !slices.Contains(present.By, n.Name)
		})
		unexplained := func(n eligibility.Node) bool {
			rebooting := n.Stopped && f.Now.Sub(n.LastMessage) < gracePeriod
			return !rebooting && !n.Maintenance
		}
		planned := len(standby) > 0 && !slices.ContainsFunc(standby, unexplained)
		return planned || (young && anyNodeStarts(f))
	}
	return false
}

// anyNodeStarts reports whether any node is staying out of an election because it's still starting.
func anyNodeStarts(f eligibility.Facts) bool {
	for _, r := range f.Routers {
		for _, member := range r.Members {
			if member.Ineligible.Is(hindrance.Starting) {
				return true
			}
		}
	}
	return false
}

// concerned returns the virtual routers to name in the log line for a verdict: those that would have the given state if
// judged on their own, and those with a service that isn't served.
func concerned(v nodeview.View, f eligibility.Facts, state api.PairState) []eligibility.Router {
	unserved := make(map[string]bool) // by router
	// Judge each virtual router on its own. Leave out the unserved services, because they'd affect every router's
	// verdict.
	alone := f
	alone.Nodes = slices.Clone(f.Nodes)
	for i, n := range f.Nodes {
		for j := range v.Config.Services {
			s := &v.Config.Services[j]
			if slices.Contains(n.Unserved, s.Name) {
				unserved[s.VRRP] = true
			}
		}
		alone.Nodes[i].Unserved = nil
	}
	return slicesx.Filter(f.Routers, func(r eligibility.Router) bool {
		alone.Routers = []eligibility.Router{r}
		return unserved[r.Name] || pairverdict.Judge(alone).State == state
	})
}
