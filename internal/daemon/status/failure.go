package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// NodeStarted is the field To of an event of KindStart, unless only the director process was replaced.
const NodeStarted = "started"

// failureTime is how long the status shows a failure.
const failureTime = 24 * time.Hour

// lastFailure returns the last outage or failure of a master, or nil if there was none lately. A node that dies records
// no takeover, but its next start follows a mastership that has not ended.
func (v *View) lastFailure() *api.Failure {
	var last journal.Event
	mastered := make(map[string]bool) // the routers of which this node was master
	for _, e := range v.Events {
		switch {
		case e.Kind == journal.KindTakeover, beginsOutage(e):
			last = e
		case e.Kind == journal.KindTransition && e.To == vrrpstate.Master:
			mastered[e.Subject] = true
		case e.Kind == journal.KindTransition:
			delete(mastered, e.Subject)
		case e.Kind == journal.KindStop:
			clear(mastered)
		case e.Kind == journal.KindStart && e.To == NodeStarted && len(mastered) > 0:
			last = e
			clear(mastered)
		}
	}
	if v.Now.Sub(last.At) > failureTime {
		return nil
	}
	return &api.Failure{At: last.At, Text: v.describeFailure(last)}
}

// beginsOutage reports whether an event is a change of the verdict to "not served". The first verdict of a process is no
// change: the node may still be starting, or repeat an older one.
func beginsOutage(e journal.Event) bool {
	return e.Kind == journal.KindPair && e.From != "" && e.To == api.PairNotServed
}

// describeFailure describes an outage, a takeover, or the start after a crash.
func (v *View) describeFailure(e journal.Event) string {
	if beginsOutage(e) {
		return strings.TrimSuffix(e.Reason, ".")
	}
	here := v.Config.Node
	t, isTakeover := e.Takeover()
	if !isTakeover {
		return here + " started again after it had died as master, as in a crash or a power cut"
	}
	routers := ""
	if len(v.Config.VRRP) > 1 {
		routers = " (" + e.Subject + ")"
	}
	switch {
	case t.Gained:
		return fmt.Sprintf("%s took over%s, because %s", here, routers, t.Cause)
	case t.Other != "":
		return fmt.Sprintf("%s took over%s, because on %s, %s", t.Other, routers, here, t.Cause)
	}
	return fmt.Sprintf("%s gave up the master role%s, because %s", here, routers, t.Cause)
}
