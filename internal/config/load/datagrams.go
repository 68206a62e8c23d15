package load

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
)

const (
	defaultScheduler = "wlc"
	// datagramScheduler replaces defaultScheduler with one_packet, which leaves no connections to count.
	datagramScheduler = "wrr"
)

// deriveScheduler gives s, which is the block's service in the config, a default scheduler that balances its datagrams.
func (b *serviceBlock) deriveScheduler(s *config.Service) {
	if s.Attributes.OnePacket && s.Scheduler == defaultScheduler && !b.has("scheduler") {
		s.Scheduler = datagramScheduler
		s.DerivedScheduler = true
	}
}

// digestedScheduler returns the scheduler without what deriveScheduler has changed.
func digestedScheduler(s *config.Service) any {
	if s.DerivedScheduler {
		return defaultScheduler
	}
	return s.Scheduler
}

func shownScheduler(s *config.Service) any { return markDefault(s.Scheduler, s.DerivedScheduler) }

// warnNothingToCount warns about a scheduler that compares counters which stay at zero, because it then picks the same
// server every time.
func (doc *document) warnNothingToCount(b *serviceBlock) {
	if b.Protocol != "udp" || len(b.Real) < 2 || !b.isSet("scheduler") {
		return
	}
	var why string
	leavesNoEntries := b.Attributes.OnePacket && b.Attributes.PersistenceEngine == ""
	switch {
	case slices.Contains([]string{"sed", "nq", "ovf"}, b.Scheduler):
		why = "a UDP flow never counts as one"
	case slices.Contains([]string{"wlc", "lc"}, b.Scheduler) && leavesNoEntries:
		why = "one_packet leaves none"
	default:
		return
	}
	doc.report.warn(b.at("scheduler"), problem{
		message: fmt.Sprintf("every datagram goes to the same server, "+
			"because this scheduler compares open connections and %s", why),
		suggestion: strconv.Quote(datagramScheduler),
	})
}
