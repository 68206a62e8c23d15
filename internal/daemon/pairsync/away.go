package pairsync

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// whyNotFollowed returns why a node that's away wouldn't catch up with the config next when it returns, or "" if it
// would. theirs is the digest of the config that the node last ran, and replaced lists the digests from which a node is
// allowed to catch up.
//
// It only compares next with running, even if the node has missed several changes. That's enough because no accepted
// change alters how the nodes hear each other, so a series of accepted changes can't either.
func whyNotFollowed(running, next *config.Config, theirs string, replaced []string) string {
	const later = "repeat this when it is back"
	const alone = later + ", or change each node with haldir reload"
	causesMismatch := len(desired.AdvertMismatches(running, next)) > 0
	sameChannels := slices.Equal(channels(running), channels(next))
	if causesMismatch || !sameChannels {
		return "it is away, and would return as a second master, " +
			"because this change alters how the nodes hear each other" + phrase.Remedy(later)
	}
	digestHidesChange := running.Digest() == next.Digest() && len(load.Changes(running, next)) > 0
	if digestHidesChange {
		return "it is away, and would not notice a change of only [api] or [checks], " +
			"or of a default that depends on other settings" + phrase.Remedy(alone)
	}
	wouldRunNext := theirs == next.Digest() || slices.Contains(replaced, theirs)
	if !wouldRunNext {
		return "it is away, and would not follow, " +
			"because it is not known to run a configuration that this change replaces" + phrase.Remedy(alone)
	}
	return ""
}

// channels returns the settings that determine how a node reaches the others (interface, hmac and peers), as sorted
// strings that can be compared between configs.
func channels(c *config.Config) []string {
	all := slicesx.Map(c.VRRP, func(v config.VRRP) string {
		return fmt.Sprintln(v.Interface, v.HMAC, v.Peers)
	})
	slices.Sort(all)
	return slices.Compact(all)
}
