package acceptance

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/lab/acceptance/internal/judge"
)

// caveat is a layout that haldir can't fully support, and that haldir check has to object to.
type caveat struct {
	fits      func(layout) bool
	objection string // part of the warning or error
	// excuses reports whether a fault is the problem that the warning describes. It's nil if the check must fail.
	excuses func(judge.Fault) bool
}

// caveats lists every objection that a layout may get. Any other one fails the layout, because a usual setup has to
// work without a warning.
var caveats = []caveat{
	{fits: has(threeEqual), objection: "the same priority as", excuses: nothing},
}

func has(traits ...trait) func(layout) bool { return func(l layout) bool { return l.has(traits...) } }

// nothing is for a warning that only informs, so the layout still has to work.
func nothing(judge.Fault) bool { return false }

// footnote is something that the manual doesn't promise, and that the story therefore doesn't demand.
type footnote struct {
	fits func(layout) bool
	text string
}

var footnotes = []footnote{
	{func(layout) bool { return true }, "While the port is closed, the VIP stays where it is and no client connects."},
	{func(layout) bool { return true }, "Connections last 10 s at most, so none outlasts a linger."},
	{doubtsClosedPort, "If a proxy's port is closed on the VIP but open on an address in also, the status only warns."},
	{has(threeEqual), "Two equal backups may both take the VIP until they hear each other's first advert."},
}

func doubtsClosedPort(l layout) bool { return l.has(jobProxy) && l.has(withAlso) }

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
	faults  []judge.Fault // except those that a warning excuses
}

// judgeLayout applies the acceptance table's rules to the record of a layout, and compares what haldir check said.
func judgeLayout(l layout, r judge.Record, err error) layoutResult {
	if err != nil {
		return layoutResult{outcome: layoutFails, summary: err.Error()}
	}
	result := layoutResult{outcome: layoutWorks, judged: true}
	if !r.Refused {
		result.faults = r.Faults()
	}
	harmed := r.Refused || len(result.faults) > 0

	for _, objection := range slices.Compact(slices.Sorted(slices.Values(r.Objections))) {
		result.summary += "\nhaldir check: " + objection
		c, expected := slicesx.Find(caveats, func(c caveat) bool {
			return c.fits(l) && strings.Contains(objection, c.objection) && r.Refused == (c.excuses == nil)
		})
		switch {
		case !expected:
			result.faults = append(result.faults, judge.Fault{Step: "haldir check objects: " + objection})
		case !r.Refused:
			result.faults = slices.DeleteFunc(result.faults, c.excuses)
		}
	}

	switch {
	case len(result.faults) == 0 && harmed:
		result.outcome = layoutWarned
	case len(result.faults) == 0:
	case r.Inconclusive() && !slices.Contains(judge.Broken(r.Breaches()), judge.Truthful):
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
	if !replayed || !old.judged || old.outcome == layoutBusy {
		return "The last release couldn't play this layout, so it's unknown whether this is a regression."
	}
	added := slicesx.Filter(r.faults, func(f judge.Fault) bool { return !slices.Contains(old.faults, f) })
	switch {
	case old.outcome != layoutFails:
		return "REGRESSION: the last release passes."
	case len(added) > 0:
		return fmt.Sprint("REGRESSION: the last release fails too, but not like this: ", added)
	case !r.judged:
		return "The last release fails too, but this run didn't get far enough to compare them."
	}
	return "Not a regression: the last release fails the same way."
}
