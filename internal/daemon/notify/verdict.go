package notify

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// startGrace is how long after its start a director keeps a bad verdict from the hook "verdict". The nodes of a
// healthy pair do not start at the same moment.
const startGrace = 12 * time.Second

// verdicts is the part of a Watcher that reports the verdict on the pair.
type verdicts struct {
	latest pairverdict.Change // zero before the first one
	// due has the subjects with hooks for the verdict. It is true for those that have not got the latest one.
	due        map[Subject]bool
	hasNews    bool      // latest has News that no hook has got
	quietUntil time.Time // see startGrace
}

func (vs *verdicts) configure(hooks map[Subject]Hooks, now time.Time) {
	if starts := vs.due == nil; starts {
		vs.quietUntil = now.Add(startGrace)
	}
	vs.due = make(map[Subject]bool)
	for s := range hooks {
		if s.Topic != OwnState {
			vs.due[s] = vs.latest.State != ""
		}
	}
}

func (vs *verdicts) record(c pairverdict.Change) {
	vs.latest = c
	vs.hasNews = c.News != nil
	started := vs.quietUntil.Add(-startGrace)
	ranBefore := c.Previous.State != "" && c.Previous.Since.Before(started) // as after an upgrade
	if c.News != nil {
		ranBefore = c.Since.Before(started)
	}
	if c.State == api.PairOK || ranBefore {
		vs.quietUntil = time.Time{}
	}
	for s := range vs.due {
		vs.due[s] = true
	}
}

// events returns the events that are due. Good news is sent only after bad news, even if that has not arrived.
func (vs *verdicts) events(v nodeview.View, begun func(Subject) bool) (events []Event) {
	starting := v.Now.Before(vs.quietUntil)
	for s, due := range vs.due {
		quiet := s.Topic == Verdict && starting
		if !due || quiet || v.Stopping {
			continue
		}
		vs.due[s] = false
		e := verdictEvent(s, vs.latest)
		if news := vs.latest.News; news != nil && s.Topic == Verdict && begun(s) { // a new hook needs the whole verdict
			e = e.withNews(news)
			e.Again = vs.hasNews
		}
		good := e.State == PeerBack || e.State == State(api.PairOK)
		if !good || begun(s) {
			events = append(events, e)
		}
	}
	vs.hasNews = vs.hasNews && starting
	return events
}

// withNews returns the event for a change of only some parts of the verdict.
func (e Event) withNews(news *pairverdict.News) Event {
	e.Old = e.State
	e.Reason = news.Text
	e.Detail = news.Remedy
	e.Cause = cmp.Or(news.Cause, e.Cause)
	e.At = news.Since
	e.Good = news.Good
	return e
}

func verdictEvent(s Subject, c pairverdict.Change) Event {
	e := Event{Subject: s, Reason: c.Text, At: c.Since, Before: c.Before(), Moved: c.Moved}
	switch {
	case s.Topic == Verdict:
		e.State = State(c.State)
		e.Old = State(c.Previous.State)
		e.Detail = c.Remedy
		e.Cause = c.Cause
	case api.Worse(c.State, api.PairDiffers):
		e.State = PeerLost
	default:
		e.State = PeerBack
	}
	return e
}

// verdictText describes an event about the pair. It begins as the status does.
func (e Event) verdictText() string {
	text := e.Reason
	if e.Moved {
		text += " A failure has moved the address, which may have interrupted clients."
	}
	bad := e.State != State(api.PairOK) && !e.Good
	if e.Subject.Topic == Verdict && bad { // a node that is cut off sends it late
		text += " Since " + e.At.Format("15:04:05 MST") + "."
	}
	// No full stop follows the remedy, because it may end with a command.
	return text + phrase.IfSet(" Before: %s.", e.Before) + " Sent by " + e.Node + "." +
		phrase.IfSet(" Remedy: %s", e.Detail)
}

// verdictHooks returns the hook "verdict" for each state of a pair.
func verdictHooks(c *config.Config, n *config.Notify) Hooks {
	hooks := make(Hooks)
	if hook, exists := hookOf(c, n, "verdict"); exists {
		for _, state := range api.PairStates() {
			hooks[State(state)] = []Hook{hook}
		}
	}
	return hooks
}
