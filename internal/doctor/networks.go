package doctor

import (
	"fmt"

	"github.com/haldir-lb/haldir/internal/config"
)

// networkKinds lists the findings about a config that doesn't fit this node's networks. They're only warnings, because
// routes or rules elsewhere can make such a config work.
var networkKinds = []Kind{
	{
		ID:       string(config.RiskReturnPath),
		Severity: Warning,
		Consequence: "clients get no answer while replies miss the master, as after a takeover; " +
			"none if a masquerade rule or a route leads the replies there",
	},
	{
		ID:          string(config.RiskUnwatched),
		Severity:    Warning,
		Consequence: "if the master loses its link to the real servers, clients fail until an operator hands over",
	},
	{
		ID:          string(config.RiskMismatch),
		Severity:    Warning,
		Consequence: "this node may be unable to take over, or to serve as master",
	},
}

// networks turns the config warnings that could lead to an outage on this node into findings.
func (e *examination) networks() {
	if len(e.blocks()) == 0 {
		return
	}
	for _, w := range e.Warnings {
		if w.Risk == "" {
			continue
		}
		title := fmt.Sprintf("%s = %s: %s", w.Path, w.Value, w.Message)
		evidence := fmt.Sprintf("%s:%d, and the interfaces and addresses of this host", w.File, w.Line)
		remedy := "correct the configuration"
		if w.Legal != "" {
			remedy += "; allowed: " + w.Legal
		}
		e.found(string(w.Risk), title, evidence, remedy)
	}
}
