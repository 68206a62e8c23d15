package alertlog

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Check records a real server's new health check status for Advance to log. It ignores checks that belong to trackers,
// because Trackers covers those.
func (logger *Logger) Check(p *desired.Probes, v healthcheck.Verdict) {
	level := slog.LevelInfo
	message := "health of a real server is unknown"
	atVIP := p.IsVIPProbe[v.ID]
	switch {
	case p.Tracked[v.ID]:
		return
	case atVIP && desired.Answers(v) == healthcheck.Down:
		level = slog.LevelWarn
		message = "real server does not answer at the virtual address"
	case atVIP && v.Status == healthcheck.Up:
		message = "real server answers at the virtual address"
	case atVIP:
		message = "unknown whether a real server answers at the virtual address"
	case v.Status == healthcheck.Down:
		level = slog.LevelWarn
		message = "real server fails its health check"
	case v.Status == healthcheck.Up:
		message = "real server passes its health check"
		v.Reason = ""
		v.Detail = ""
	}
	logger.excused = slices.DeleteFunc(logger.excused, func(l line) bool { return l.check == v.ID })
	logger.checks = append(logger.checks, line{
		sentence: newSentence(level, message,
			attr{"name", p.RealNames[v.ID]}, attr{"check", v.ID}, attr{"cause", result(v)}),
		services: p.Users[v.ID],
		check:    v.ID,
	})
}

// result describes a health check's last result, for use as the cause in a log line.
func result(v healthcheck.Verdict) string { return phrase.Join(string(v.Reason), v.Detail) }

// checkLines empties the queue of log lines about health checks, and returns them with their services' addresses added.
func (logger *Logger) checkLines(v nodeview.View) []line {
	lines := logger.checks
	logger.checks = nil
	if len(lines) == 0 {
		return nil
	}
	listens := make(map[string][]netip.AddrPort, len(v.Config.Services))
	for i := range v.Config.Services {
		service := &v.Config.Services[i]
		listens[service.Name] = service.Listen
	}
	for i := range lines {
		for _, service := range lines[i].services {
			addresses := slicesx.Map(listens[service], netip.AddrPort.String)
			lines[i].addresses = append(lines[i].addresses, addresses...)
		}
	}
	return lines
}

// ExcuseTakenOut downgrades the queued health check warnings about drained or disabled real servers to information,
// because restarting such a server is planned work. If a server is put back while it's still failing, its warning is
// logged then.
func (logger *Logger) ExcuseTakenOut(c *config.Config, p *desired.Probes, overrides desired.Overrides) {
	mayExcuse := len(logger.checks) > 0 && len(overrides) > 0
	if !mayExcuse && len(logger.excused) == 0 {
		return
	}
	configured := p.OfServersInUse(c, nil)
	inUse := p.OfServersInUse(c, overrides)
	var excused []line
	for _, l := range logger.excused {
		if inUse[l.check] {
			logger.checks = append(logger.checks, l)
		} else if configured[l.check] {
			excused = append(excused, l)
		}
	}
	for i, l := range logger.checks {
		if configured[l.check] && !inUse[l.check] && l.level > slog.LevelInfo {
			excused = append(excused, l)
			logger.checks[i].level = slog.LevelInfo
		}
	}
	logger.excused = excused
}

// poolMessages holds the log message for each pool state that's a failure.
var poolMessages = map[api.PoolState]string{
	api.PoolBelow:     "too few real servers are up",
	api.PoolSorry:     "too few real servers are up; using the sorry server",
	api.PoolPanic:     "so many real servers fail their checks that all stay in the pool",
	api.PoolUnreached: "no real server answers at the virtual address",
}

// Pool records, for Advance to log, that a service's pool of real servers at one listen address has a new state.
func (logger *Logger) Pool(s *config.Service, listen netip.AddrPort, now desired.Pool) {
	if now.State == api.PoolUndecided || now.State == "" {
		return
	}
	level := slog.LevelWarn
	message := poolMessages[now.State]
	if message == "" {
		level = slog.LevelInfo
		message = "enough real servers are up"
	}
	cause := fmt.Sprintf("weight %v of %v is up, the quorum is %d",
		desired.Hundredths(now.Up), desired.Hundredths(now.All), s.Pool.Quorum)
	if now.State == api.PoolUnreached {
		cause = "the servers pass their health checks, but ignore packets for this address"
	}
	logger.pools = append(logger.pools, line{
		sentence:  newSentence(level, message, attr{"cause", cause}),
		services:  []string{s.Name},
		addresses: []string{listen.String()},
	})
}

// factorKey identifies one tracker of a virtual router or [[anycast]] block. A sync group's trackers are kept under its
// first router. If tracker is empty, the key stands for a fault on this host that keeps it from serving the router.
type factorKey struct{ router, tracker string }

// factor is a tracker's last known state, which we keep in order to log only changes.
type factor struct {
	status  track.Status
	follows bool // the tracker reports that this node is not the leader
	number  int  // the number that the tracker has read from its file
}

// trackerAttrs holds the values of a log line's "tracker" and "cause" attributes. Either may be empty.
type trackerAttrs struct{ tracker, cause string }

// Trackers records the tracker states that the current priorities were derived from, so that Advance can log what has
// changed. hostFaults says what this host is missing, for each virtual router that it can't serve.
func (logger *Logger) Trackers(states desired.TrackerStates, hostFaults map[string]string) {
	logger.states = &states
	logger.hostFaults = hostFaults
}

// trackerLines returns log lines for the trackers and host faults that have changed, and rebuilds logger.failures. It
// does nothing unless Trackers has been called since the last time.
func (logger *Logger) trackerLines(v nodeview.View) (lines []line) {
	if logger.states == nil {
		return nil
	}
	states := logger.states
	before := logger.factors
	logger.states = nil
	logger.factors = make(map[factorKey]factor, len(before))
	logger.failures = make(map[string]string)
	byGroup := make(map[*config.SyncGroup]trackerNews) // the members of a group have the same trackers
	for i := range v.Routers {
		router := &v.Routers[i]
		if !router.RunsHere() {
			continue
		}
		report := func(level slog.Level, message string, about trackerAttrs) {
			consequence := effect(v.Priorities[router.Name])
			if v.Maintenance != nil { // the operator may stop servers on purpose
				level = slog.LevelInfo
				consequence = "none during the maintenance"
			}
			s := newSentence(level, message,
				attr{"tracker", about.tracker}, attr{"cause", about.cause}, attr{"effect", consequence})
			lines = append(lines, s.about(v, router.Name))
		}
		group := v.Config.GroupOf(router.Name)
		news, known := byGroup[group]
		if !known {
			news = logger.compareTrackers(v.Config, router, states, before)
		}
		if group != nil {
			byGroup[group] = news
		}
		logger.failures[router.Name] = news.failures
		for _, c := range news.changes {
			report(c.level, c.message, c.about)
		}

		key := factorKey{router: router.Name}
		_, hadFault := before[key]
		if fault := logger.hostFaults[router.Name]; fault != "" {
			logger.factors[key] = factor{}
			logger.failures[router.Name] = phrase.Join(logger.failures[router.Name], fault)
			if !hadFault {
				report(slog.LevelWarn, "this node cannot serve", trackerAttrs{cause: fault})
			}
		} else if hadFault {
			report(slog.LevelInfo, "this node can serve again", trackerAttrs{})
		}
	}
	return append(lines, logger.anycastTrackerLines(v.Config, states, before)...)
}

// trackerNews holds the failures and state changes of a virtual router's trackers, or of its whole sync group's.
type trackerNews struct {
	failures string // the trackers that are down, and why
	changes  []trackerChange
}

// trackerChange is the part of a tracker's log line that's the same for every router.
type trackerChange struct {
	level   slog.Level
	message string
	about   trackerAttrs
}

// compareTrackers stores the state of a router's trackers in logger.factors, and compares it with the one in before.
func (logger *Logger) compareTrackers(
	c *config.Config, router *config.VRRP, states *desired.TrackerStates, before map[factorKey]factor,
) (news trackerNews) {
	var failures []string
	report := func(level slog.Level, message string, about trackerAttrs) {
		news.changes = append(news.changes, trackerChange{level, message, about})
	}
	for _, t := range c.Trackers(*router) {
		f := states.Factor(c, *router, t)
		key := factorKey{router.Name, t.ID()}
		now := factor{status: f.Status, follows: f.NotLeader, number: f.Number}
		cause := ""
		if f.Status == track.Down && !f.NotLeader {
			cause = downCause(t, states)
			failures = append(failures, f.Name+" is down"+phrase.InParentheses(cause))
		}
		logger.factors[key] = now
		switch {
		case now == before[key], f.Status == track.Unknown: // nothing new to log
		case f.NotLeader:
			report(slog.LevelInfo, "this node is not the leader", trackerAttrs{tracker: f.Name})
		case f.Status == track.Down:
			report(slog.LevelWarn, "tracker is down", trackerAttrs{tracker: f.Name, cause: cause})
		case f.NumberFromFile:
			content := fmt.Sprintf("the file contains %d", f.Number)
			report(slog.LevelInfo, "tracker has read a number", trackerAttrs{tracker: f.Name, cause: content})
		default:
			report(slog.LevelInfo, "tracker is up", trackerAttrs{tracker: f.Name})
		}
	}
	news.failures = phrase.Join(failures...)
	return news
}

// downCause returns why a tracker is down, for use in a log line.
func downCause(t config.Tracker, states *desired.TrackerStates) string {
	switch t.Kind {
	case config.TrackInterface:
		return "no carrier, or no such interface"
	case config.TrackService:
		return "too few real servers are up"
	}
	verdict := states.Health[t.Target()]
	if verdict.Rising > 0 { // its last result is a pass
		return "still recovering"
	}
	return result(verdict)
}

// effect describes what the trackers mean for this node's place in the election, such as "priority 90" or "cannot be
// master".
func effect(p track.EffectivePriority) string {
	switch {
	case p.Waiting:
		return "waiting for other trackers"
	case !p.Eligible:
		return "cannot be master"
	case p.LastResort:
		return "master only if no other node can be"
	}
	return fmt.Sprintf("priority %d", p.Priority)
}
