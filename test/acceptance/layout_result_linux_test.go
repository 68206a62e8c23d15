package acceptance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// caveat is a warning or error that haldir check may give for some layouts.
type caveat struct {
	fits      func(layout) bool
	objection string // part of the warning or error
	// excuses returns the record without the problem that the warning describes. It's nil if the check must fail.
	excuses func(judge.Record) judge.Record
}

// caveats lists every objection that a layout may get. Any other one fails the layout, because a usual setup has to
// work without a warning.
var caveats = []caveat{
	{fits: has(threeEqual), objection: "the same priority as", excuses: nothing},
	{fits: translatesBehindFirewall, objection: "the firewall may drop replies of", excuses: nothing},
	{fits: has(vipOnBare), objection: "can't linger, because eth0 has no IPv4 address", excuses: youngConnections},
	{fits: tunnelsFromVIP, objection: "tun real servers of web from the VIP", excuses: everything},
	{fits: filtersBridgedVMAC, objection: "br_netfilter marks", excuses: everything}, // on an old kernel
	{fits: filtersBridgedVMAC, objection: "br_netfilter marks"},
}

func tunnelsFromVIP(l layout) bool { return hasAll(jobTUN, vipOnSlash32)(l) }

func filtersBridgedVMAC(l layout) bool { return hasAll(viaVMAC, bridged, stateful)(l) }

// mayNotServe reports whether one of the caveats that excuse everything fits the layout.
func (l layout) mayNotServe() bool { return tunnelsFromVIP(l) || filtersBridgedVMAC(l) }

// translatesBehindFirewall reports whether the firewall test needs a running haldir, which tracks the connections.
func translatesBehindFirewall(l layout) bool {
	return (l.usesNAT() || l.has(jobSNAT)) && l.hasFirewall()
}

func has(traits ...trait) func(layout) bool { return func(l layout) bool { return l.has(traits...) } }

func hasAll(traits ...trait) func(layout) bool {
	return func(l layout) bool { return !slices.ContainsFunc(traits, func(t trait) bool { return !l.has(t) }) }
}

// youngConnections excuses the IPv4 connections that break because they were too new for connection sync at a
// handover.
func youngConnections(r judge.Record) judge.Record {
	r.Exchanges = slicesx.Filter(r.Exchanges, func(e judge.Exchange) bool {
		openedJustBefore := func(c judge.AddressChange) bool {
			handover := c.Has && len(r.Holders(c.At-1)) > 0
			return handover && e.Opened >= c.At-syncedAge && e.Opened <= c.At+r.Machine.Margin
		}
		return e.Err == "" || e.IPv6 || !slices.ContainsFunc(r.Addresses, openedJustBefore)
	})
	return r
}

// everything is for a warning that the master won't serve at all.
func everything(judge.Record) judge.Record { return judge.Record{} }

// nothing is for a warning that only informs, so the layout still has to work.
func nothing(r judge.Record) judge.Record { return r }

// footnote is something that the manual doesn't promise, and that the story therefore doesn't demand.
type footnote struct {
	fits func(layout) bool
	text string
}

var footnotes = []footnote{
	{func(layout) bool { return true }, "While the port is closed, the VIP stays where it is and no client connects."},
	{func(layout) bool { return true }, "Connections last 10 s at most, so none outlasts a linger."},
	{func(l layout) bool { return !l.has(jobProxy) }, "wlc still counts a crashed server's connections, " +
		"so the others get more before it returns."},
	{doubtsClosedPort, "If a proxy's port is closed on the VIP but open on an address in also, the status only warns."},
	{ignoresClosedPort, "The status ignores a proxy's closed port on a VIP that's in also, so the story doesn't close it."},
	{has(threeEqual), "Two equal backups may both take the VIP until they hear each other's first advert."},
	{hasAll(threeEqual, jobSNAT), "Equal snat backups aren't forced to tie, as a second move stalls connections."},
	{has(threeNodes, threeEqual), "Nobody polls the third node, so its log stands in for its status and metrics."},
	{hasAll(jobNodes, threeEqual), "With the job nodes, a move to an equal may cut connections under 3 s old."},
	{hasAll(jobNodes, mixedServices), "With the job nodes, a move may cut NAT connections under 3 s old."},
	{layout.hasFirewall, "The client never reuses a port, because a stale conntrack entry would delay its reset."},
	{has(viaVMAC), "With vmac, the old master keeps the VIP for another 0.2 s, for packets that are on their way."},
}

func doubtsClosedPort(l layout) bool {
	return l.has(jobProxy) && l.has(withAlso) && !ignoresClosedPort(l)
}

// ignoresClosedPort reports whether a proxy's VIP has to be in also, where haldir takes it for a gateway address.
func ignoresClosedPort(l layout) bool { return l.has(jobProxy) && l.has(viaVMAC) && !l.has(vipOnVRRP) }

type layoutOutcome string

const (
	layoutWorks  layoutOutcome = "ok"
	layoutWarned layoutOutcome = "warned" // it doesn't work, but haldir check said so beforehand
	layoutBusy   layoutOutcome = "busy"
	layoutFails  layoutOutcome = "FAIL"
)

type layoutResult struct {
	outcome layoutOutcome
	summary string
	judged  bool          // the story was played to its end, or haldir check refused the layout
	refused bool          // by haldir check
	faults  []judge.Fault // except those that a warning excuses
}

// judgeLayout applies the acceptance table's rules to the record of a layout, and compares what haldir check said.
func judgeLayout(l layout, r judge.Record, err error) layoutResult {
	if err != nil {
		return layoutResult{outcome: layoutFails, summary: err.Error()}
	}
	result := layoutResult{outcome: layoutWorks, judged: true, refused: r.Refused}
	harmed := r.Refused || len(r.Faults()) > 0
	for _, objection := range slices.Compact(slices.Sorted(slices.Values(r.Objections))) {
		result.summary += "\nhaldir check: " + objection
		c, expected := slicesx.Find(caveats, func(c caveat) bool {
			return c.fits(l) && strings.Contains(objection, c.objection) && result.refused == (c.excuses == nil)
		})
		switch {
		case !expected:
			result.faults = append(result.faults, judge.Fault{Step: "haldir check objects: " + objection})
		case !result.refused:
			r = c.excuses(r)
		}
	}
	surprised := len(result.faults) > 0
	if !result.refused {
		result.faults = append(result.faults, r.Faults()...)
	}

	switch {
	case len(result.faults) == 0 && harmed:
		result.outcome = layoutWarned
	case len(result.faults) == 0:
	case r.Inconclusive() && !surprised && !slices.Contains(judge.Broken(r.Breaches()), judge.Truthful):
		result.outcome = layoutBusy
	case r.Refused:
		result.outcome = layoutFails
	default:
		result.outcome = layoutFails
		result.summary += firstOfEachRule(r.Breaches())
	}
	return result
}

// versus says whether a failure is a regression, given the result of the same layout with the last release.
func (r layoutResult) versus(old layoutResult, replayed bool) string {
	if !r.judged {
		return "It wasn't played to its end, so it's unknown whether this is a regression."
	}
	if !replayed || !old.judged || old.outcome == layoutBusy || (old.refused && !r.refused) {
		return "The last release couldn't play this layout, so it's unknown whether this is a regression."
	}
	added := slicesx.Filter(r.faults, func(f judge.Fault) bool { return !slices.Contains(old.faults, f) })
	switch {
	case old.outcome != layoutFails:
		return "REGRESSION: the last release passes."
	case len(added) > 0:
		return fmt.Sprint("REGRESSION: the last release fails too, but not like this: ", added)
	}
	return "Not a regression: the last release fails the same way."
}

func TestWarningOnlyExcusesItsOwnProblem(t *testing.T) {
	const known = "priority.web2 = 100: the same priority as web1"
	const bare, bridge = "can't linger, because eth0 has no IPv4 address", "br_netfilter marks"
	harm := []string{"web1 has a route"}
	cut := func(age time.Duration) judge.Record {
		return judge.Record{
			Objections: []string{bare},
			Addresses:  []judge.AddressChange{{Node: "web1", Has: true}, {At: time.Minute, Node: "web2", Has: true}},
			Exchanges:  []judge.Exchange{{Opened: time.Minute - age, Began: time.Minute, Ended: time.Minute, Err: "reset"}},
		}
	}
	tests := map[string]struct {
		layout string
		record judge.Record
		want   layoutOutcome
	}{
		"no fault":                    {"two", judge.Record{}, layoutWorks},
		"a fault":                     {"two", judge.Record{Leftovers: harm}, layoutFails},
		"a known warning":             {"equal", judge.Record{Objections: []string{known}}, layoutWorks},
		"that and an unrelated fault": {"equal", judge.Record{Objections: []string{known}, Leftovers: harm}, layoutFails},
		"that warning out of place":   {"two", judge.Record{Objections: []string{known}}, layoutFails},
		"a new connection is cut":     {"bare", cut(time.Second), layoutWarned},
		"an older one is cut":         {"bare", cut(2 * syncedAge), layoutFails},
		"a surprise before a warning": {"vmac,bridge,stateful", judge.Record{Objections: []string{"a", bridge}}, layoutFails},
		"a refusal":                   {"equal", judge.Record{Objections: []string{known}, Refused: true}, layoutFails},
	}
	for name, tt := range tests {
		l, err := parseLayout(tt.layout)
		if got := judgeLayout(l, tt.record, err); got.outcome != tt.want {
			t.Errorf("%s: got %s (%s), want %s", name, got.outcome, got.summary, tt.want)
		}
	}
}

func TestRegressionIsAFaultThatTheLastReleaseLacks(t *testing.T) {
	failure := func(steps ...string) layoutResult {
		fault := func(step string) judge.Fault { return judge.Fault{Rule: judge.Prompt, Step: step} }
		return layoutResult{outcome: layoutFails, judged: true, faults: slicesx.Map(steps, fault)}
	}
	tests := map[string]struct {
		old  layoutResult
		want bool
	}{
		"it passed":           {layoutResult{outcome: layoutWorks, judged: true}, true},
		"it had other faults": {failure("failover"), true},
		"it had this one too": {failure("failover", "crash"), false},
		"it refused":          {judgeLayout(layout{}, judge.Record{Objections: []string{"no"}, Refused: true}, nil), false},
		"it wasn't played":    {judgeLayout(layout{}, judge.Record{}, errors.New("no VM")), false},
	}
	for name, tt := range tests {
		if got := failure("crash").versus(tt.old, true); strings.HasPrefix(got, "REGRESSION") != tt.want {
			t.Errorf("%s: got %q, want a regression: %v", name, got, tt.want)
		}
	}
}
