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
	// gracePeriod is how long a planned step excuses a bad verdict. Such verdicts are normal while an operator starts,
	// reboots or reloads one node after the other.
	gracePeriod = 5 * time.Minute
	// settleTime is how long a verdict must outlast its excuse before it is logged again. A node that returns needs a
	// moment.
	settleTime = 10 * time.Second
)

// loggedVerdict is the last verdict in the log.
type loggedVerdict struct {
	state api.PairState
	since time.Time
	// warningDeferred is true if the verdict was logged only as information, because a planned step excused it.
	// lastExcused is when that excuse last applied.
	warningDeferred bool
	lastExcused     time.Time
}

// NewVerdict logs a lasting change. A worse verdict is a warning or an error, unless it has an excuse.
func (logger *Logger) NewVerdict(v nodeview.View, f eligibility.Facts, c pairverdict.Change) {
	last := &logger.verdict
	// A verdict that has only improved is no news to those who were warned.
	isNews := last.state == "" || api.Worse(c.State, last.state) || last.warningDeferred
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

// Verdict must be called with each other verdict that is computed. It logs one again that has outlasted its excuse.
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

func (logger *Logger) writeVerdict(v nodeview.View, f eligibility.Facts, level slog.Level, c pairverdict.Change) {
	s := newSentence(level, "verdict",
		attr{"state", c.State}, attr{"text", c.Text}, attr{"remedy", c.Remedy}, attr{"before", c.Before()})
	l := line{sentence: s}
	for _, r := range concerned(v, f, c.State) {
		l.routers = append(l.routers, r.Name)
		l.addresses = append(l.addresses, r.Address)
	}
	logger.write(v, []line{l})
}

// outage reports whether clients may fail in a state.
func outage(s api.PairState) bool { return api.Worse(s, api.PairNotRedundant) }

func levelOf(s api.PairState) slog.Level {
	if outage(s) {
		return slog.LevelError
	}
	return slog.LevelWarn
}

// excused reports whether a verdict of the given age is what a planned step leads to.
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

// anyNodeStarts reports whether a node stays out of an election because it is still starting.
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

// concerned returns the routers that a verdict is about.
func concerned(v nodeview.View, f eligibility.Facts, state api.PairState) []eligibility.Router {
	unserved := make(map[string]bool) // by router
	// Judge each router by itself, and without the unserved services, which would change every verdict.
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
