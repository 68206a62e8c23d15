package render

import (
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// DrillPlan describes the drill to the operator who has to confirm it.
func DrillPlan(p drill.Plan, b report.Budget, measured bool) string {
	var text strings.Builder
	addf := func(format string, args ...any) { fmt.Fprintf(&text, "  "+format+"\n", args...) }
	words := append([]string{p.Fault}, p.Target...)
	fault := strings.Join(words, " ")
	peers := strings.Join(p.Peers, " or ")
	fmt.Fprintf(&text, "Drill %s on %s, while %s can take over:\n", fault, p.Node, peers)
	addf("%s", p.What)
	addf("Expected: %s", p.Announced().Text)
	if measured {
		lost := phrase.Count(int(b.MaxLost), "lost request")
		addf("It passes with an outage of at most %s and at most %s.", report.Duration(b.MaxOutage), lost)
	} else {
		addf("Without a probe it cannot pass.")
	}
	if p.Restores {
		addf("The fault ends after %s, even if this command dies.", p.Lasts.Duration())
	}
	if len(p.Stays) > 0 {
		addf("Afterwards %s stays master of %s, as configured. To return it, run haldir failback there.",
			peers, strings.Join(p.Stays, ", "))
	}
	return text.String()
}
