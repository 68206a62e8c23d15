package director

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/alertlog"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// health owns the targets and verdicts of all health checks. Its maps are keyed by target ID.
type health struct {
	probes   *desired.Probes // nil before the first desired state
	verdicts map[string]healthcheck.Verdict
	upSince  map[string]time.Time // when this director saw the target come up
	numbers  map[string]int       // the last number that a check has read
	changes  uint64               // the number of changed verdicts so far

	// These are the inputs from which probes was derived: the configuration, and the numbers of removed routers and
	// removed servers. The method configure derives probes again only if one of them differs.
	index                          *nodeview.Index
	removedRouters, removedServers int
}

func newHealth() health {
	return health{
		verdicts: make(map[string]healthcheck.Verdict),
		upSince:  make(map[string]time.Time),
		numbers:  make(map[string]int),
	}
}

// configure derives the targets from the effective configuration and the removed servers if these have changed, and
// forgets all other targets.
func (h *health) configure(
	effective *config.Config, index *nodeview.Index, removedRouters int, removedServers []desired.RemovedDest,
) {
	unchanged := h.index == index && h.removedRouters == removedRouters && h.removedServers == len(removedServers)
	if unchanged {
		return
	}
	h.probes = desired.NewProbes(effective, removedServers...)
	h.index = index
	h.removedRouters = removedRouters
	h.removedServers = len(removedServers)

	known := make(map[string]healthcheck.Verdict, len(h.probes.Targets))
	for _, t := range h.probes.Targets {
		if v, ok := desired.KnownVerdict(t, h.verdicts); ok {
			known[t.ID] = v
			h.recordNumber(v)
		}
	}
	for _, t := range h.probes.VIPProbes {
		if v, ok := h.verdicts[t.ID]; ok {
			known[t.ID] = v
		}
	}
	h.verdicts = known
	maps.DeleteFunc(h.numbers, func(id string, _ int) bool { return !h.probes.Has(id) })
	maps.DeleteFunc(h.upSince, func(id string, _ time.Time) bool { return !h.probes.Has(id) })
}

// adopt derives verdicts for the real servers that are in the kernel, and continues their slow starts. A director calls
// it at its start.
func (h *health) adopt(
	c *config.Config, live ipvsctl.LiveTable, failed desired.FailedDests, overrides desired.Overrides, now time.Time,
) {
	probes := desired.NewProbes(c)
	probes.AdoptPool(c.Services, live, failed, h.verdicts, now)
	in := desired.Inputs{
		Config:    c,
		Health:    h.verdicts,
		Overrides: overrides,
		Probes:    probes,
		Now:       now,
	}
	h.upSince = in.ResumeSlowStarts(live)
}

// recordNumber stores the number that a check has read. It reports whether the number has changed.
func (h *health) recordNumber(v healthcheck.Verdict) bool {
	if v.Reason != track.ReasonNumber {
		return false // the check failed: the last number remains valid
	}
	n, err := strconv.Atoi(v.Detail)
	if err != nil {
		return false
	}
	if before, known := h.numbers[v.ID]; known && before == n {
		return false
	}
	h.numbers[v.ID] = n
	return true
}

// record records a verdict of the checker, and reports a change of its status. It returns whether the desired state
// depends on the change.
func (h *health) record(v healthcheck.Verdict, env nodeview.Env, log *alertlog.Logger) bool {
	if !h.probes.Has(v.ID) {
		return false // sent before the configuration changed
	}
	before := h.verdicts[v.ID]
	newNumber := h.recordNumber(v)
	h.verdicts[v.ID] = v
	cameUp := before.Status != healthcheck.Up && v.Status == healthcheck.Up
	if cameUp {
		h.upSince[v.ID] = v.Since
	}
	if before.Status == v.Status && before.Share == v.Share && before.Silent == v.Silent {
		wasFollower := before.Reason == healthcheck.ReasonNotLeader
		isFollower := v.Reason == healthcheck.ReasonNotLeader
		return newNumber || wasFollower != isFollower
	}

	h.changes++
	from := cmp.Or(before.Status, healthcheck.Unknown)
	to := cmp.Or(v.Status, healthcheck.Unknown)
	// A check at the virtual address is worth an event only when it fails or recovers.
	atVIP := h.probes.IsVIPProbe[v.ID]
	failsOrRecovers := to == healthcheck.Down || from == healthcheck.Down
	worthEvent := !atVIP || failsOrRecovers
	if from != to && worthEvent {
		env.Record(journal.Event{
			At:      v.Since,
			Kind:    journal.KindHealth,
			Subject: v.ID,
			From:    string(from),
			To:      string(to),
			Reason:  string(v.Reason),
			Detail:  v.Detail,
		})
		log.Check(h.probes, v)
	}
	return true
}

// checkerLink holds the targets that were sent to the checker, and the requests to it.
type checkerLink struct {
	requests requests[checker.History]
	sent     *desired.Probes          // nil while the checker lacks its targets
	timeouts map[string]time.Duration // the longer timeouts of patient trackers that were sent with them
	hurried  map[string]time.Time     // until when a test at a virtual address runs often, by target
}

// syncChecker sends the checker its targets with their last verdicts, unless it has them.
func (d *Director) syncChecker() {
	probes := d.health.probes
	timeouts := d.elections.Trackers.Timeouts
	if d.checker.sent == probes && maps.Equal(d.checker.timeouts, timeouts) {
		return
	}
	d.checker.sent = probes
	d.checker.timeouts = timeouts
	targets := checker.Targets{
		Targets:  slices.Concat(probes.Targets, probes.VIPProbes),
		Known:    d.health.verdicts,
		Trackers: probes.Tracked,
	}
	for i := range targets.Targets {
		t := &targets.Targets[i]
		t.Timeout = cmp.Or(timeouts[t.ID], t.Timeout)
		d.checker.pace(t)
	}
	send(d.Checker, d.Log, checker.KindTargets, "", targets)
}

// handleCheckerMessages handles a message of the checker and those that wait behind it. There
// may be one for each real server.
func (d *Director) handleCheckerMessages(first supervisor.Message) {
	handleBatch(first, d.Checker.Receive(), func(m supervisor.Message) {
		err := d.handleCheckerMessage(m)
		logRefused(d.Log, "checker", m, err)
	})
}

// handleCheckerMessage handles one message of the checker. If the checker dies, its last verdicts
// remain valid until its successor has checked.
func (d *Director) handleCheckerMessage(m supervisor.Message) error {
	record := func(v healthcheck.Verdict) {
		if matters := d.health.record(v, d.env, d.alertLog); matters {
			d.markStale()
		}
	}
	switch m.Kind {
	case supervisor.KindHello:
		d.checker.sent = nil // a new checker knows neither its targets nor their last verdicts
		d.markStale()
		return nil
	case checker.KindVerdict:
		return supervisor.Handle(m, record)
	case checker.KindVerdicts:
		return supervisor.Handle(m, func(all checker.Verdicts) {
			for _, v := range all.Verdicts {
				record(v)
			}
		})
	case checker.KindDigest:
		return supervisor.Handle(m, func(digest healthcheck.Digest) {
			digest.Confirm(d.health.verdicts)
		})
	case checker.KindHistory:
		return supervisor.Handle(m, func(h checker.History) { d.checker.requests.answer(h.ID, h) })
	}
	return errUnknownKind
}

// badCertificates returns the targets of the trackers whose last check refused the server's certificate.
func (h *health) badCertificates() (targets []string) {
	if h.probes == nil {
		return nil
	}
	for id := range h.probes.Tracked {
		if h.verdicts[id].Reason == healthcheck.ReasonCertificate {
			targets = append(targets, id)
		}
	}
	return targets
}
