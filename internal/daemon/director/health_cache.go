package director

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

const (
	// cacheInterval is the shortest time between two saves of changed verdicts. Unchanged verdicts are
	// saved every cacheRefresh, because the age of the file is the age of the verdicts.
	cacheInterval = 5 * time.Second
	cacheRefresh  = time.Minute
	// cacheShare limits the time spent on saving to 1/cacheShare of all time.
	cacheShare = 50
	// cacheMaxAge is the maximum age of saved verdicts that a starting node still uses.
	cacheMaxAge = 10 * time.Minute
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

// healthCache returns the present content of the file.
func (d *Director) healthCache(now time.Time) healthCache {
	return healthCache{
		At:      now,
		Health:  maps.Clone(d.health.verdicts),
		Proven:  d.tracking.proven,
		Adverts: d.speaker.numbers.all(),
	}
}

// restore takes the verdicts of the real servers from a cache that is at most cacheMaxAge old, unless the checker
// has already sent newer ones. They are marked as Known until the first check. Verdicts of trackers are left out,
// because after a reboot a server on this host may not be ready yet.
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
	savedChanges uint64    // how many changes there had been at savedAt
}

// due reports whether the cache has to be saved now. The other arguments are the number of changes so far, and the
// duration and the error of the last write.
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

// recordSave records that the cache is being saved, after the given number of changes.
func (s *cacheSchedule) recordSave(now time.Time, changes uint64) {
	s.savedAt = now
	s.savedChanges = changes
}
