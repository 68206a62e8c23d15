package director

import (
	"context"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// simulatedCheck is the type of all checks of a machine.
const simulatedCheck = "simulated"

// How long a server needs for an answer.
const (
	usualAnswer = 1300 * time.Microsecond
	peakAnswer  = 3 * time.Second
	slowAnswer  = 5029 * time.Millisecond // clients do not wait for that
	// An owner begins its adverts with a usualAnswer, so a later one arrives at the same moment as an advert is due.
	replicaAnswer = 1730 * time.Microsecond
)

// startChecker starts a checker with a real healthcheck.Runner, whose checks ask the machine instead of a socket.
func (m *machine) startChecker() {
	ctx, cancel := context.WithCancel(m.site.Context())
	m.killChecker = cancel
	director := mortal(m.node.atChecker, ctx.Done())
	log := discardLog()
	runner := healthcheck.NewRunner(func(v healthcheck.Verdict) { send(director, log, checker.KindVerdict, v.ID, v) }, log)
	runner.Digest(func(d healthcheck.Digest) { send(director, log, checker.KindDigest, "", d) })
	runner.Extend(map[string]func(healthcheck.Options) (healthcheck.Checker, error){
		simulatedCheck: func(healthcheck.Options) (healthcheck.Checker, error) { return m.check, nil },
	})
	m.site.background.Go(func() { _ = runner.Run(ctx) })
	m.site.background.Go(func() {
		send(director, log, supervisor.KindHello, "", supervisor.NewHello())
		for {
			select {
			case <-ctx.Done():
				return
			case message := <-director.Receive():
				handleAsChecker(ctx, runner, director, message)
			}
		}
	})
}

func handleAsChecker(ctx context.Context, runner *healthcheck.Runner, director supervisor.Link, m supervisor.Message) {
	switch m.Kind {
	case supervisor.KindHello:
		list, _ := runner.Snapshot(ctx) // fails only if the checker was killed
		all := checker.Verdicts{Verdicts: make(map[string]healthcheck.Verdict)}
		for _, v := range list {
			all.Verdicts[v.ID] = v
		}
		_ = director.Send(checker.KindVerdicts, "", all)
	case checker.KindTargets:
		_ = supervisor.Handle(m, func(t checker.Targets) { runner.Set(slicesx.Map(t.Targets, simulated), t.Known) })
	}
}

// simulated returns a target with the same timing, which touches nothing of the real host.
func simulated(t healthcheck.Target) healthcheck.Target {
	t.Type = simulatedCheck
	t.Address = netip.MustParseAddrPort("192.0.2.11:80")
	return t
}

// check implements healthcheck.Checker.
func (m *machine) check(ctx context.Context, _ time.Time, t healthcheck.Target) healthcheck.Result {
	answer := m.answerOfServer
	if m.site.setup.has(withLeader) {
		answer = m.answerOfManager
	}
	switch config.TrackerOf(t.ID) {
	case "":
		answer = m.answerOfPool
	case databaseTracker:
		answer = m.answerOfServer
	case minorTracker:
		answer = m.answerOfMinorServer
	}
	result, after := answer()
	if err := syncx.Sleep(ctx, after); err != nil {
		if after == peakAnswer {
			m.failedInPeak.Store(true)
		}
		return failedBy(healthcheck.ReasonTimeout)
	}
	return result
}

var passedCheck = healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonAnswered}

func failedBy(reason healthcheck.Reason) healthcheck.Result {
	return healthcheck.Result{Outcome: healthcheck.Fail, Reason: reason}
}

func (m *machine) answerOfPool() (result healthcheck.Result, after time.Duration) {
	if m.poolEmpty.Load() || m.unplugged.Load() {
		return failedBy(healthcheck.ReasonUnreachable), usualAnswer
	}
	return passedCheck, usualAnswer
}

func (m *machine) answerOfMinorServer() (result healthcheck.Result, after time.Duration) {
	if m.minorDead.Load() {
		return failedBy(healthcheck.ReasonRefused), usualAnswer
	}
	return passedCheck, usualAnswer
}

// answerOfManager is the answer to a leader tracker.
func (m *machine) answerOfManager() (result healthcheck.Result, after time.Duration) {
	answers := !m.trackerBlind.Load() && !m.serverDead.Load() && !m.serverHangs.Load()
	if answers && m.site.leader.Load() != m {
		return failedBy(healthcheck.ReasonUnexpected), replicaAnswer
	}
	return m.answerOfServer()
}

func (m *machine) answerOfServer() (result healthcheck.Result, after time.Duration) {
	s := m.site
	switch {
	case m.trackerBlind.Load():
		return healthcheck.Result{Outcome: healthcheck.Inconclusive, Reason: healthcheck.ReasonCannot}, usualAnswer
	case m.serverDead.Load():
		return failedBy(healthcheck.ReasonRefused), usualAnswer
	case m.serverHangs.Load():
		return passedCheck, time.Hour
	case m.serverSlow.Load():
		return passedCheck, slowAnswer
	case s.peak.Load() && s.target.Load() == m && m.hasAddress():
		return passedCheck, peakAnswer
	}
	return passedCheck, usualAnswer
}
