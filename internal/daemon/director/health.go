package director

import (
	"cmp"
	"maps"
	"net/netip"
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

// health holds the results of all health checks, for both real servers and trackers. A target is one check of one
// server, and the maps are keyed by target ID.
type health struct {
	probes   *desired.Probes                // the targets to check; nil until the first deriveState
	verdicts map[string]healthcheck.Verdict // each target's state, after rise and fall are applied
	upSince  map[string]time.Time           // when this director saw the target come up
	numbers  map[string]int                 // the last value from each check that reads a number
	changes  uint64                         // counts verdict changes, to tell when the cache is outdated

	// configured also has the tests at the VIP that probes leaves out for now, and skipped has their IDs.
	configured *desired.Probes
	skipped    map[string]bool

	// The inputs that probes was derived from: the config, and the number of removed routers and removed real servers.
	// configure only derives probes again if one of them changes.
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

// configure rebuilds the list of health check targets if the config has changed, or the number of routers or real
// servers that were removed but are still in use. It forgets the results of targets that are gone. effective is the
// result of roles.effective.
func (h *health) configure(
	effective *config.Config, index *nodeview.Index, removedRouters int, removedServers []desired.RemovedDest,
) {
	unchanged := h.index == index && h.removedRouters == removedRouters && h.removedServers == len(removedServers)
	if unchanged {
		return
	}
	h.probes = desired.NewProbes(effective, removedServers...)
	h.configured = h.probes
	h.skipped = nil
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

// skip stops the tests at the VIP that have these IDs and forgets their results. It resumes all others.
func (h *health) skip(ids map[string]bool) {
	if maps.Equal(ids, h.skipped) {
		return
	}
	h.skipped = ids
	h.probes = h.configured.Without(ids)
	maps.DeleteFunc(h.verdicts, func(id string, _ healthcheck.Verdict) bool { return ids[id] })
}

// adopt runs at startup, and infers the real servers' health from live, the IPVS table that's already in the kernel. It
// also resumes any slow starts that were in progress.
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

// recordNumber copies the number that the verdict v carries into h.numbers, and reports whether it's the target's first
// number or differs from the last one. Only a tracker that reads an integer from a file (config.TrackNumber) produces
// such verdicts. If v carries no number, recordNumber keeps the last one and returns false.
func (h *health) recordNumber(v healthcheck.Verdict) bool {
	if v.Reason != track.ReasonNumber {
		return false // no number was read, so the last one still applies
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

// record stores a verdict from the checker, and writes a change of status to the journal and the log. It reports
// whether the desired state has to be derived again.
func (h *health) record(v healthcheck.Verdict, env nodeview.Env, log *alertlog.Logger) bool {
	if !h.probes.Has(v.ID) {
		return false // the checker sent it before the config changed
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
	// The automatic test of whether a real server answers at the VIP only deserves an event when it fails or recovers.
	atVIP := h.probes.IsVIPProbe[v.ID]
	failsOrRecovers := to == healthcheck.Down || from == healthcheck.Down
	worthEvent := !atVIP || failsOrRecovers
	if from != to && worthEvent {
		env.Record(journal.Event{
			At:      v.Since,
			Kind:    journal.KindHealth,
			Subject: v.ID,
			Name:    h.probes.RealNames[v.ID],
			From:    string(from),
			To:      string(to),
			Reason:  string(v.Reason),
			Detail:  v.Detail,
		})
		log.Check(h.probes, v)
	}
	return true
}

// checkerLink remembers what has been sent to the checker process, and which requests it has yet to answer.
type checkerLink struct {
	requests requests[checker.History]
	trials   requests[checker.TrialResult]
	sent     *desired.Probes          // the targets last sent; nil forces syncChecker to send them again
	timeouts map[string]time.Duration // the trackers' timeouts that were raised after a load spike, as last sent
	exposed  []netip.Addr             // see track.VIPs; as last sent
	hurried  map[string]time.Time     // until when each target runs at the faster rate; see hurryTest
}

// syncChecker sends the checker the targets to check, along with their last verdicts, unless it's already up to date.
func (d *Director) syncChecker() {
	probes := d.health.probes
	timeouts := d.elections.Trackers.Timeouts
	vips := d.lingers.vips
	if d.checker.sent == probes && maps.Equal(d.checker.timeouts, timeouts) && slices.Equal(d.checker.exposed, vips.Exposed) {
		return
	}
	d.checker.sent = probes
	d.checker.timeouts = timeouts
	d.checker.exposed = vips.Exposed
	targets := checker.Targets{
		Targets:  slices.Concat(probes.Targets, probes.VIPProbes),
		Known:    d.health.verdicts,
		Trackers: probes.Tracked,
		VIPs:     vips,
	}
	for i := range targets.Targets {
		t := &targets.Targets[i]
		t.Timeout = cmp.Or(timeouts[t.ID], t.Timeout)
		d.checker.pace(t)
	}
	send(d.Checker, d.Log, checker.KindTargets, "", targets)
}

// handleCheckerMessages handles a message from the checker and any that are queued behind it. They're batched because
// there may be one for every real server.
func (d *Director) handleCheckerMessages(first supervisor.Message) {
	handleBatch(first, d.Checker.Receive(), func(m supervisor.Message) {
		err := d.handleCheckerMessage(m)
		logRefused(d.Log, "checker", m, err)
	})
}

// handleCheckerMessage handles one message from the checker. If the checker dies, its last verdicts stay in effect
// until its replacement has run the checks.
func (d *Director) handleCheckerMessage(m supervisor.Message) error {
	record := func(v healthcheck.Verdict) {
		d.watchRestarts(v, time.Now())
		if matters := d.health.record(v, d.env, d.alertLog); matters || d.host.desired.Newcomers[v.ID] {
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
	case checker.KindTrialResult:
		return supervisor.Handle(m, func(r checker.TrialResult) { d.checker.trials.answer(r.ID, r) })
	case checker.KindHistory:
		return supervisor.Handle(m, func(h checker.History) { d.checker.requests.answer(h.ID, h) })
	}
	return errUnknownKind
}

// badCertificates returns the target IDs of the trackers whose last check rejected the server's TLS certificate.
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
