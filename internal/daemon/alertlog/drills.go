package alertlog

import (
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Intent is what operators are doing on this node at the moment of a transition.
type Intent struct {
	Request journal.Request // the command that's moving VIPs, if any
	Drill   peermsg.Drill   // the drill that's running, if any
	DrillBy string          // who started that drill
}

// attribute adds the command or drill that caused it to the move that s reports, if there is one.
func (pv *peerView) attribute(s sentence, t transition) sentence {
	m := &s.move
	if m.kind == "" {
		return s
	}
	if request := t.intent.Request; request.Command != "" && !s.missedAdverts {
		m.request = request
		m.request.Node = pv.Config.Node
		if m.kind == journal.MoveUnknown {
			m.kind = journal.MovePlanned
		}
	}

	// A drill takes the VIPs from its node and later returns them in an orderly way. Any other move is real, such as a
	// takeover because the other node has failed in the meantime.
	blame := func(node string, drill peermsg.Drill, by string, gains bool) {
		leaves := !gains && !drill.Undone
		returns := gains && s.failure == ""
		if drill.Moves && (leaves || returns) {
			m.kind = journal.MoveDrill
			m.request = journal.Request{Command: "drill " + drill.Fault, Node: node, By: by, Reason: drill.Reason}
		}
	}
	heard := eligibility.Inputs{Peers: pv.Peers}
	if p := heard.Latest(m.other); p != nil {
		blame(p.Node, p.Drill, "", !m.gained)
	}
	blame(pv.Config.Node, t.intent.Drill, t.intent.DrillBy, m.gained)
	if m.kind == journal.MoveDrill {
		s.attrs[len(s.attrs)-1] = attr{"during", m.request.String()}
	}
	return s
}

// drillEvents returns a journal event for each drill that another node has announced since the last call.
func (logger *Logger) drillEvents(v nodeview.View) (events []journal.Event) {
	before := logger.drills
	logger.drills = nil
	for i := range v.Peers {
		p := &v.Peers[i]
		drill := p.Drill
		if drill.Fault == "" || drill.Undone {
			continue
		}
		if logger.drills == nil {
			logger.drills = make(map[string]peermsg.Drill)
		}
		logger.drills[p.RunID] = drill
		if before[p.RunID] != drill {
			events = append(events, journal.Event{
				At:      p.At,
				Kind:    journal.KindDrill,
				Subject: drill.Fault,
				To:      journal.DrillElsewhere,
				Detail:  "on " + p.Node + phrase.IfSet(": %s", drill.Reason),
			})
		}
	}
	return events
}
