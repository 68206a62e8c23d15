package director

import (
	"errors"
	"log/slog"
	"maps"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var misconfiguredServer = problems.Kind{Log: "a server on this node is set up wrongly", Level: slog.LevelWarn}

var overloadedServer = problems.Kind{Log: "a server on this node keeps new clients waiting", Level: slog.LevelWarn}

// recordMistakes reports setup mistakes in the servers that trackers watch on this host as a problem in the status. It
// also updates tracking.misdirected, which affects the priorities.
func (d *Director) recordMistakes(all []clientwatch.Mistake) {
	misdirected := make(map[string]bool)
	var texts []string
	for _, m := range all {
		if m.Misdirected {
			misdirected[m.Target] = true
		}
		// A server that only listens on a VIP isn't a problem until its tracker is down.
		trackerDown := d.health.verdicts[m.Target].Status == healthcheck.Down
		if !m.Misdirected || trackerDown {
			texts = slicesx.Include(texts, m.Text)
		}
	}
	if !maps.Equal(misdirected, d.tracking.misdirected) {
		d.tracking.misdirected = misdirected
		d.tracking.stale = true
	}
	var err error
	if len(texts) > 0 {
		err = errors.New(strings.Join(texts, "; "))
	}
	d.env.Problems.Set(misconfiguredServer, err)
}
