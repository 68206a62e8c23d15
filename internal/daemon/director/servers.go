package director

import (
	"errors"
	"log/slog"
	"maps"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var misconfiguredServer = problems.Kind{Log: "a server on this node is set up wrongly", Level: slog.LevelWarn}

// recordMistakes records what is wrong with the tracked servers of this host.
func (d *Director) recordMistakes(all []clientwatch.Mistake) {
	misdirected := make(map[string]bool)
	var texts []string
	for _, m := range all {
		if m.Misdirected {
			misdirected[m.Target] = true
		}
		// A server that listens only at a virtual address is a problem only once its tracker is down.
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
