package clientwatch

import (
	"context"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// The firewall is tested again after each change, but the pause between two tests doubles up to maxRetest while the
// rules keep changing. A firewall that drops requests is also tested again after maxRetest, because a rule may depend
// on a rate.
const (
	minRetest = 4 * time.Second
	maxRetest = time.Minute
)

// maxPostponed limits how often in a row the last result stands in while another process tests the firewall.
const maxPostponed = 10

// firewallTest holds the last test of the firewall, and decides when to repeat it.
type firewallTest struct {
	packets   []nftrace.Packet
	result    *facts.Segment // nil before the first test
	at        time.Time
	pause     time.Duration // the least time until the next test with the same packets
	postponed int

	// These are from the last inspection.
	stopsClients bool
	closed       int  // the number of closed ports
	justClosed   bool // that number has grown
}

// resultFor returns what the firewall does to some packets. It sends them only if a test is due.
func (f *firewallTest) resultFor(ctx context.Context, now time.Time, packets []nftrace.Packet) *facts.Segment {
	generation, _ := nft.Generation() // after an error, the test reports the cause
	if f.due(now, packets, generation) {
		f.noteResult(now, packets, facts.LookAtFirewall(ctx, packets))
	}
	return f.result
}

// due reports whether the firewall has to be tested now. It also updates the pause between two tests.
func (f *firewallTest) due(now time.Time, packets []nftrace.Packet, generation uint32) bool {
	if !slices.Equal(packets, f.packets) || f.postponed > 0 || f.result.Busy {
		return true
	}
	changed := generation != f.result.Generation
	failed := f.result.Untraced != ""
	waited := now.Sub(f.at)
	switch {
	case changed && f.justClosed: // the test may have met a reload, and this inspection would raise the alarm
		return true
	case waited < f.pause:
		return false
	case changed || failed:
		doubled := max(2*f.pause, minRetest)
		f.pause = min(doubled, maxRetest)
		return true
	}
	f.pause = 0
	return f.stopsClients && waited >= maxRetest
}

// noteResult keeps the result of a test. A running doctor must not make this node forget a closed port.
func (f *firewallTest) noteResult(now time.Time, packets []nftrace.Packet, result *facts.Segment) {
	if result.Busy && slices.Equal(packets, f.packets) && f.postponed < maxPostponed {
		f.postponed++
		return
	}
	f.packets = packets
	f.result = result
	f.at = now
	f.postponed = 0
}

// noteFindings keeps what an inspection has made of the result.
func (f *firewallTest) noteFindings(found doctor.Inspection) {
	isClosed := func(p doctor.ClientPort) bool { return p.State == doctor.Closed }
	closed := len(slicesx.Filter(found.ClientPorts, isClosed))
	f.stopsClients = closed > 0 || found.Unclosed != nil
	for _, ports := range found.Ports {
		closed += len(ports.Closed)
	}
	f.justClosed = closed > f.closed
	f.closed = closed
}
