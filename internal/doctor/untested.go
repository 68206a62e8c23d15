package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// skippedTest is a firewall test whose packet can't be sent on this host, along with the reason.
type skippedTest struct {
	test
	why string
}

// hasFirewall reports whether this host has firewall tables that could drop packets. It's also true if Tables.Unread
// says that they couldn't be listed.
func (e *examination) hasFirewall() bool {
	tables := e.Host.Firewall
	return len(tables.NFT) > 0 || len(tables.Legacy) > 0 || tables.Unread
}

// testedAllClients reports whether every firewall test for client traffic has run, and on the interface that clients
// use. Only then does the absence of a drop mean that the firewall needs nothing from haldir.
func (e *examination) testedAllClients() bool {
	plan := e.plan()
	traced := e.Segment != nil && e.Segment.Untraced == "" && len(e.Host.Firewall.Legacy) == 0
	skipped := slices.ContainsFunc(plan.skipped, skippedTest.ofClient) || len(plan.list) > maxTests
	return traced && !skipped && !slices.ContainsFunc(plan.list, test.usesStandIn)
}

func (t test) usesStandIn() bool { return t.entrance.standsIn() }

// standIns returns the VIPs that are tested on a stand-in.
func (e *examination) standIns() map[netip.Addr]bool {
	vips := make(map[netip.Addr]bool)
	for r, first := range e.outcomes().opening {
		if first.usesStandIn() {
			vips[r.to.Addr()] = true
		}
	}
	return vips
}

// repliesUntested reports whether s is a NAT service whose replies to r have to pass this host's firewall, and no test
// has shown what the firewall does to them.
func (e *examination) repliesUntested(s config.Service, r request) bool {
	return e.hasFirewall() && s.NAT() && !e.outcomes().replyTested[r] && len(s.At(r.to).RemoteServers()) > 0
}

// whyUntested explains why the firewall tests don't show whether connections to one VIP and port of s get through. It
// returns "" if the tests are conclusive.
func (e *examination) whyUntested(s config.Service, r request) string {
	if a := e.admissionOf(r); a.state == Doubtful {
		return a.what
	}
	if e.repliesUntested(s, r) {
		return "the replies of the real servers couldn't be tested"
	}
	return ""
}

// whyStandIn explains why a test used another interface than real clients do.
func (n entrance) whyStandIn() string {
	if n.front == "" {
		return "the interface that clients use is unknown, so the firewall was only tested on " + n.ifname
	}
	return fmt.Sprintf("the firewall was tested on %s instead of %s, where this node had no network to test from",
		n.ifname, n.front)
}

// standInRemedy is the remedy when a firewall test was inconclusive because it had to use an interface other than the
// clients'.
const standInRemedy = "make sure that the port is open on that interface; " +
	"haldir tests it there once this node has a route to its clients, which is usually when it becomes master"

// reportUntested adds notes about firewall tests that were skipped, or were inconclusive on a stand-in interface, so
// that nobody assumes they passed.
func (e *examination) reportUntested() {
	if len(e.Host.Firewall.NFT) == 0 {
		return
	}
	plan := e.plan()
	if len(plan.skipped) > 0 {
		first := plan.skipped[0]
		title := "the firewall may drop " + first.what
		if len(plan.skipped) > 1 {
			title += " and others"
		}
		e.found("firewall-unclear", title, "the doctor cannot test that, because "+first.why, traceRemedy)
	}
	inconclusive := func(t test) bool {
		return t.usesStandIn() && t.ofClient() && e.admissionOf(t.request).state == Doubtful
	}
	if t, found := slicesx.Find(plan.list, inconclusive); found {
		title := fmt.Sprintf("the firewall may drop %s on %s", t.what, t.entrance.path())
		e.found("firewall-unclear", title, t.entrance.whyStandIn(), standInRemedy)
	}
}
