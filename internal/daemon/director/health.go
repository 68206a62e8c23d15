package director

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// health owns the verdicts of all health checks. Its maps are keyed by target ID.
type health struct {
	verdicts map[string]healthcheck.Verdict
	changes  uint64               // number of changed verdicts so far
	risen    map[string]time.Time // when this director saw the target come up
}

// handleVerdict records a verdict of the checker, and reports a change.
func (d *Director) handleVerdict(v healthcheck.Verdict) {
	if !d.probes.Has(v.ID) {
		return // sent before the configuration changed
	}
	before, newNumber := d.health.verdicts[v.ID], d.tracking.recordNumber(v)
	d.health.verdicts[v.ID] = v
	if v.Status == healthcheck.Up && before.Status != v.Status {
		d.health.risen[v.ID] = v.Since
	}
	if before.Status != v.Status || before.Share != v.Share {
		d.health.changes++
	} else if !newNumber {
		return
	}
	d.due.update = time.Now() // one update of the host is enough for all waiting verdicts
	expected := d.probes.Reached[v.ID] && v.Status != healthcheck.Down && before.Status != healthcheck.Down
	if statusText(before.Status) == statusText(v.Status) || expected {
		return // nothing to report
	}
	d.happened(journal.Event{
		At: v.Since, Kind: journal.KindHealth, Subject: v.ID, From: statusText(before.Status), To: statusText(v.Status),
		Reason: string(v.Reason), Detail: v.Detail,
	})
	d.Log.Info("health", "target", v.ID, "services", d.probes.Users[v.ID], "from", before.Status, "to", v.Status, "reason", string(v.Reason), "detail", v.Detail)
}

// handleCheckerMessages handles a message of the checker and those that wait behind it. There
// may be one for each real server.
func (d *Director) handleCheckerMessages(first supervisor.Message) {
	handleBatch(first, d.Checker.Receive(), func(m supervisor.Message) { d.logRefused("checker", m, d.handleCheckerMessage(m)) })
}

// handleCheckerMessage handles one message of the checker. If the checker dies, its last verdicts
// remain valid until its successor has checked.
func (d *Director) handleCheckerMessage(m supervisor.Message) error {
	switch m.Kind {
	case supervisor.KindHello:
		// A new checker knows neither its targets nor their last verdicts.
		d.configureChecker()
		return nil
	case checker.KindVerdict:
		return supervisor.Handle(m, d.handleVerdict)
	case checker.KindVerdicts:
		return supervisor.Handle(m, func(all checker.Verdicts) {
			for _, v := range all.Verdicts {
				d.handleVerdict(v)
			}
		})
	case checker.KindDigest:
		return supervisor.Handle(m, func(digest healthcheck.Digest) { digest.Confirm(d.health.verdicts) })
	case checker.KindHistory:
		return supervisor.Handle(m, func(h checker.History) { answer(d.requests.checker, h.ID, h) })
	}
	return errUnknownKind
}

// configureChecker makes the checker follow the configuration.
func (d *Director) configureChecker() {
	d.updateProbes()
	d.sendTargets()
}

// updateProbes derives the targets of the health checks from the configuration, and forgets all other targets.
func (d *Director) updateProbes() {
	d.probes = desired.NewProbes(d.roles.effective(d.config))
	known := make(map[string]healthcheck.Verdict, len(d.probes.Targets))
	for _, t := range d.probes.Targets {
		if v, ok := desired.KnownVerdict(t, d.health.verdicts); ok {
			known[t.ID] = v
			d.tracking.recordNumber(v)
		}
	}
	for _, t := range d.probes.Questions {
		if v, ok := d.health.verdicts[t.ID]; ok {
			known[t.ID] = v
		}
	}
	d.health.verdicts = known
	maps.DeleteFunc(d.tracking.numbers, func(id string, _ int) bool { return !d.probes.Has(id) })
	maps.DeleteFunc(d.health.risen, func(id string, _ time.Time) bool { return !d.probes.Has(id) })
}

// sendTargets sends the checker its targets with their last verdicts.
func (d *Director) sendTargets() {
	d.send(d.Checker, checker.KindTargets, "", checker.Targets{Targets: slices.Concat(d.probes.Targets, d.probes.Questions), Known: d.health.verdicts})
}

const (
	// cacheEvery is the shortest time between two saves of changed verdicts. Unchanged verdicts are
	// saved every cacheAgain, because the age of the file is the age of the verdicts.
	cacheEvery = 5 * time.Second
	cacheAgain = time.Minute
	// cacheShare limits the time spent on saving to 1/cacheShare of all time.
	cacheShare = 50
	// cacheLimit is the maximum age of saved verdicts that a starting node still uses.
	cacheLimit = 10 * time.Minute
)

// healthCache is the file with the verdicts of the real servers, and with other values that the next start of the
// node needs.
type healthCache struct {
	At     time.Time                      `json:"at"`
	Health map[string]healthcheck.Verdict `json:"health"`
	// Proven holds the trackers that have ever been up; see tracking.proven.
	Proven map[string]bool `json:"proven,omitempty"`
	// Adverts holds the sequence numbers of signed adverts; see supervisor.Numbers.
	Adverts map[uint64]uint64 `json:"adverts,omitempty"`
}

func healthCachePath(stateDir string) string { return filepath.Join(stateDir, "health.json") }

// loadHealth loads the sequence numbers of signed adverts, and which trackers have ever been up. If the node was
// restarted within cacheLimit, it also loads the verdicts of the real servers, unless the checker has already sent
// newer ones. The loaded verdicts are marked as Known until the first check. Verdicts of trackers are not loaded,
// because after a reboot a server on this host may not be ready yet. If the disk does not respond, all real servers are
// unknown.
func (d *Director) loadHealth(restarted bool) {
	var found healthCache
	d.setAsideDamaged("until the first checks it is unknown which real servers are up, and which trackers have ever been up", loadState(d, healthCachePath(d.StateDir), &found))
	d.tracking.proven, d.advertNumbers.saved = found.Proven, found.Adverts
	now := time.Now()
	if age := now.Sub(found.At); !restarted || age < 0 || age > cacheLimit {
		return
	}
	for id, v := range found.Health {
		if config.TrackerOf(id) == "" && d.health.verdicts[id].Status == "" && (v.Status == healthcheck.Up || v.Status == healthcheck.Down) {
			v.ID, v.Known = id, true
			d.health.verdicts[id] = v
		}
	}
}

// healthToSave returns the present content of the health cache.
func (d *Director) healthToSave() healthCache {
	return healthCache{At: time.Now(), Health: maps.Clone(d.health.verdicts), Proven: d.tracking.proven, Adverts: d.advertNumbers.all()}
}

// saveHealthAtStop saves what has changed since the last regular save, such as that a tracker was up. The loop must
// have ended. It waits for the disk no longer than statefile.ReadBound.
func (d *Director) saveHealthAtStop() {
	last := d.healthToSave()
	_, err := statefile.Within(statefile.ReadBound, func() (any, error) { return nil, statefile.Save(healthCachePath(d.StateDir), last) })
	if err != nil {
		d.Log.Warn("cannot save the health of the real servers", "error", err)
	}
}

// saveHealth saves the verdicts regularly until ctx ends.
func (d *Director) saveHealth(ctx context.Context) {
	var saved time.Time
	var changes uint64 // the value of health.changes at the last save
	var last retry.LastError
	for pause := cacheEvery; syncx.Sleep(ctx, pause) == nil; {
		pause = cacheEvery
		next, now := healthCache{}, changes
		err := d.do(ctx, func() {
			if now = d.health.changes; now != changes || time.Since(saved) >= cacheAgain {
				next = d.healthToSave()
			}
		})
		if err != nil || next.Health == nil {
			continue
		}
		err = statefile.Save(healthCachePath(d.StateDir), next)
		pause = min(cacheAgain, max(cacheEvery, cacheShare*time.Since(next.At)))
		if last.Record(err) {
			d.Log.Warn("cannot save the health of the real servers", "error", err)
		}
		if err == nil {
			saved, changes = next.At, now
		}
	}
}
