package director

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

const (
	// cacheInterval is the minimum time between saves of the health cache while verdicts are changing. Unchanged
	// verdicts are still saved every cacheRefresh, because their age is measured from healthCache.At.
	cacheInterval = 5 * time.Second
	cacheRefresh  = time.Minute
	// cacheShare limits the time spent writing the health cache to about one part in cacheShare, by saving less often
	// on a slow disk.
	cacheShare = 50
	// cacheMaxAge is the maximum age of saved verdicts that a starting node still uses.
	cacheMaxAge = 10 * time.Minute
)

// healthCache is the content of health.json: the last health check verdicts by target ID, and a few other values that
// have to survive a reboot.
type healthCache struct {
	At     time.Time                      `json:"at"`
	Health map[string]healthcheck.Verdict `json:"health"`
	// Proven holds the trackers that have been up at least once on this node; see tracking.proven.
	Proven map[string]bool `json:"proven,omitempty"`
	// Adverts holds the sequence numbers of signed adverts; see supervisor.Numbers.
	Adverts map[uint64]uint64 `json:"adverts,omitempty"`
}

// healthCache returns what should be saved in health.json now.
func (d *Director) healthCache(now time.Time) healthCache {
	return healthCache{
		At:      now,
		Health:  maps.Clone(d.health.verdicts),
		Proven:  d.tracking.proven,
		Adverts: d.speaker.numbers.all(),
	}
}

// restore loads the real servers' verdicts from a cache that's at most cacheMaxAge old, except where the checker has
// already sent a newer one. They're marked as Known until their first check. Trackers' verdicts are left out, because
// after a reboot a server on this host may not be ready yet.
func (h *health) restore(cache healthCache, now time.Time) {
	if age := now.Sub(cache.At); age < 0 || age > cacheMaxAge {
		return
	}
	for id, v := range cache.Health {
		decided := v.Status == healthcheck.Up || v.Status == healthcheck.Down
		ofRealServer := config.TrackerOf(id) == ""
		hasNewer := h.verdicts[id].Status != ""
		if ofRealServer && decided && !hasNewer {
			v.ID = id
			v.Known = true
			h.verdicts[id] = v
		}
	}
}

// cacheSchedule decides when the health cache is saved.
type cacheSchedule struct {
	startedAt    time.Time // when the director started
	savedAt      time.Time // when the cache was last saved; zero before the first save
	savedChanges uint64    // the change count that was passed to recordSave at savedAt
}

// due reports whether it's time to save the health cache. changes is a running count of changes to its content, and
// writeTook and writeErr describe the last write.
func (s *cacheSchedule) due(now time.Time, changes uint64, writeTook time.Duration, writeErr error) bool {
	pause := max(cacheInterval, cacheShare*writeTook)
	pause = min(pause, cacheRefresh)
	pauseBegan := timex.Later(s.startedAt, s.savedAt)
	if now.Sub(pauseBegan) < pause {
		return false
	}
	outdated := changes != s.savedChanges || writeErr != nil
	return outdated || now.Sub(s.savedAt) >= cacheRefresh
}

// recordSave notes that the health cache is being saved now, with changes as its running count of changes.
func (s *cacheSchedule) recordSave(now time.Time, changes uint64) {
	s.savedAt = now
	s.savedChanges = changes
}
