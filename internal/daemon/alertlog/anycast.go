package alertlog

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// loggedOffer is an [[anycast]] block's last known state. It includes the block's config, so that we can still log the
// withdrawal of its VIPs after a reload has removed it.
type loggedOffer struct {
	nodeview.Offer
	block config.Anycast
}

// aboutAnycast returns a log line about an [[anycast]] block and its VIPs.
func aboutAnycast(block config.Anycast, level slog.Level, message string, about trackerAttrs) line {
	s := newSentence(level, message,
		attr{"anycast", block.Name}, attr{"tracker", about.tracker}, attr{"cause", about.cause})
	return line{sentence: s, addresses: slicesx.Map(block.Addresses, netip.Addr.String)}
}

// anycastTrackerLines returns log lines for the trackers of [[anycast]] blocks whose status differs from before, and
// stores their new status in logger.factors.
func (logger *Logger) anycastTrackerLines(
	c *config.Config, states *desired.TrackerStates, before map[factorKey]factor,
) (lines []line) {
	for _, block := range c.Anycast {
		for _, t := range block.Track {
			f := states.Factor(c, block.Block(), t)
			key := factorKey{block.Name, t.ID()}
			logger.factors[key] = factor{status: f.Status}
			switch {
			case f.Status == before[key].status, f.Status == track.Unknown: // nothing new to log
			case f.Status == track.Down:
				about := trackerAttrs{tracker: f.Name, cause: downCause(t, states)}
				lines = append(lines, aboutAnycast(block, slog.LevelWarn, "tracker is down", about))
			default:
				about := trackerAttrs{tracker: f.Name}
				lines = append(lines, aboutAnycast(block, slog.LevelInfo, "tracker is up", about))
			}
		}
	}
	return lines
}

// offerLines returns log lines for the [[anycast]] blocks whose VIPs this node has just offered to the network's
// routers or withdrawn. A failure is only a warning, not an error, because other nodes may still be serving the VIPs.
func (logger *Logger) offerLines(v nodeview.View) (lines []line) {
	for _, block := range v.Config.Anycast {
		now := v.Offers[block.Name]
		last := logger.offers[block.Name]
		logger.offers[block.Name] = loggedOffer{now, block}
		level := slog.LevelInfo
		message := "offering to the routers"
		if now.Failed {
			level = slog.LevelWarn
		}
		withdrawnOnPurpose := now.State == api.AnycastWithdrawn && !now.Failed
		failureChanged := now.Failed != last.Failed
		failureIsNews := failureChanged && !withdrawnOnPurpose
		unchanged := now.State == last.State && !failureIsNews
		switch {
		case now.State == api.AnycastStarting, unchanged:
			continue
		case now.State == api.AnycastWithdrawn && last.State == api.AnycastOffered:
			message = "withdrew from the routers"
		case now.State == api.AnycastWithdrawn:
			message = "not offering to the routers"
		case now.Failed:
			message = "offering to the routers in spite of a failure"
		}
		lines = append(lines, aboutAnycast(block, level, message, trackerAttrs{cause: now.Why}))
	}

	for _, name := range slices.Sorted(maps.Keys(logger.offers)) {
		if !v.Config.IsAnycast(name) {
			last := logger.offers[name]
			delete(logger.offers, name)
			if last.State == api.AnycastOffered {
				about := trackerAttrs{cause: "removed from the configuration"}
				withdrawal := aboutAnycast(last.block, slog.LevelInfo, "withdrew from the routers", about)
				lines = append(lines, withdrawal)
			}
		}
	}
	return lines
}
