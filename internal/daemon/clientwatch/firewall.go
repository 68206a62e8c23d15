package clientwatch

import (
	"context"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// We test the firewall again whenever its rules change, but while they keep changing, the delay between tests doubles
// from minRetest up to maxRetest. An incomplete test is repeated with a separate delay that grows in the same way. A
// firewall that drops requests is also retested after maxRetest, because the rule may be a rate limit.
const (
	minRetest = 4 * time.Second
	maxRetest = time.Minute
)

// maxPostponed is how many times in a row we reuse the last result because another process is testing the firewall.
const maxPostponed = 10

// firewallTest caches the result of sending test packets through this host's firewall, and decides when to send them
// again.
type firewallTest struct {
	packets   []nftrace.Packet    // the packets that result is about
	result    *facts.Segment      // nil before the first test
	redirects []firewall.Redirect // as of the last complete test
	at        time.Time           // when result was obtained
	pause     time.Duration       // the minimum delay before testing the same packets again
	retry     time.Duration       // the minimum delay before repeating an incomplete test under the same rules
	postponed int                 // how many tests in a row have found another process testing

	// noteFindings sets these from the last inspection.
	stopsClients bool // a client port is closed, or the firewall drops the ends of connections
	closed       int  // the number of closed ports
	justClosed   bool // more ports are closed than in the inspection before
}

// test returns what the firewall does to the test packets for a host, or nil if there are none. Which packets those are
// depends on the rules that redirect ports, which we only read during a test. So test sets in.Host.Redirects from the
// last one, and runs another if they have changed.
func (f *firewallTest) test(ctx context.Context, now time.Time, in doctor.Input) *facts.Segment {
	in.Host.Redirects = f.redirects
	packets := doctor.ClientPortPackets(in)
	if len(packets) == 0 {
		return nil
	}
	result := f.resultFor(ctx, now, packets)
	if result.Untraced != "" {
		return result
	}
	f.redirects = result.Redirects
	if slices.Equal(in.Host.Redirects, f.redirects) {
		return result
	}
	in.Host.Redirects = f.redirects
	if again := doctor.ClientPortPackets(in); !slices.Equal(again, packets) {
		return f.resultFor(ctx, now, again)
	}
	return result
}

// resultFor returns what the firewall does to the given test packets. It only sends them if a test is due, and
// otherwise returns the last result.
func (f *firewallTest) resultFor(ctx context.Context, now time.Time, packets []nftrace.Packet) *facts.Segment {
	generation, _ := nft.Generation() // if this fails, the test itself reports why
	if f.due(now, packets, generation) {
		f.noteResult(now, packets, facts.LookAtFirewall(ctx, packets))
	}
	return f.result
}

// due reports whether the firewall has to be tested now. packets are the test packets that the caller would send
// through it, and generation is the nftables ruleset's generation, which changes whenever the rules do.
//
// A test is due immediately if the last result is for different packets, if the last attempt found another process
// testing, or if the rules have changed and the last inspection found more closed ports than the previous one.
//
// Otherwise, no test is due until the last result is f.pause old. From then on:
//
//   - If the rules have changed, a test is due, and f.pause grows. If not, f.pause goes back to zero.
//   - An incomplete test is repeated once it's f.retry old, and f.retry grows. That delay doesn't hold up the test of a
//     change, because tests can be incomplete for a long time.
//   - If the firewall was found to block clients (f.stopsClients), a test is due once the last one is maxRetest old.
func (f *firewallTest) due(now time.Time, packets []nftrace.Packet, generation uint32) bool {
	if !slices.Equal(packets, f.packets) || f.postponed > 0 || f.result.Busy {
		return true
	}
	changed := generation != f.result.Generation
	failed := f.result.Untraced != ""
	waited := now.Sub(f.at)
	switch {
	// The last test may have run during a firewall reload, and reusing its result would raise the alarm.
	case changed && f.justClosed:
		return true
	case waited < f.pause:
		return false
	case changed:
		f.pause = longer(f.pause)
		return true
	}
	f.pause = 0
	switch {
	case !failed:
		f.retry = 0
	case waited >= f.retry:
		f.retry = longer(f.retry)
		return true
	}
	return f.stopsClients && waited >= maxRetest
}

// longer doubles a delay between tests, but keeps it between minRetest and maxRetest.
func longer(delay time.Duration) time.Duration { return min(max(2*delay, minRetest), maxRetest) }

// noteResult stores a firewall test's result. If the test couldn't run because another process was testing, it keeps
// the previous result, up to maxPostponed times, so that running haldir doctor doesn't make this node forget a closed
// port.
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

// noteFindings records whether an inspection found clients blocked or newly closed ports, which affects how soon the
// firewall is tested again.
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
