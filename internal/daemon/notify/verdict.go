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

// startGrace is how long after it starts the director withholds a bad verdict from the "verdict" hook, because even the
// nodes of a healthy pair don't start at the same moment.
const startGrace = 12 * time.Second

// verdicts is the part of a Watcher that turns the pair's verdict into events for the "verdict", "peer_lost" and
// "peer_back" hooks.
type verdicts struct {
	latest pairverdict.Change // the last recorded change; zero before the first
	// due has an entry for each subject with such hooks. It's true if the subject hasn't been sent the latest verdict
	// yet.
	due        map[Subject]bool
	hasNews    bool      // latest.News is set and hasn't been sent to any hook yet
	quietUntil time.Time // "verdict" hooks get nothing until then; see startGrace
}

// configure takes the hooks of a new config and makes the latest verdict due for all of them. The first call starts the
// startGrace period.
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

// record stores a change in the verdict and makes it due for every subject. It ends the startGrace period early if the
// pair is OK, or if the change shows that the node was already running before this director process started.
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

// events returns an event with the latest verdict for each subject that's due one. begun is Notifier.Begun. Good news
// only goes to a subject for which we've tried to deliver something before, even if that never arrived, so that a
// healthy pair sends nothing when it boots.
func (vs *verdicts) events(v nodeview.View, begun func(Subject) bool) (events []Event) {
	starting := v.Now.Before(vs.quietUntil)
	for s, due := range vs.due {
		quiet := s.Topic == Verdict && starting
		if !due || quiet || v.Stopping {
			continue
		}
		vs.due[s] = false
		e := verdictEvent(s, vs.latest)
		// A hook that has never been called needs the whole verdict, not just what has changed.
		if news := vs.latest.News; news != nil && s.Topic == Verdict && begun(s) {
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

// withNews rewrites a verdict event to describe only the virtual routers, services or nodes that have changed, for when
// the pair's overall state is the same as before.
func (e Event) withNews(news *pairverdict.News) Event {
	e.Old = e.State
	e.Reason = news.Text
	e.Detail = news.Remedy
	e.Cause = cmp.Or(news.Cause, e.Cause)
	e.At = news.Since
	e.Good = news.Good
	return e
}

// verdictEvent returns the event that tells a subject about a verdict: the pair's state for the Verdict topic, and
// PeerLost or PeerBack for the Peers topic.
func verdictEvent(s Subject, c pairverdict.Change) Event {
	e := Event{Subject: s, Reason: c.Text, At: c.Since, Before: c.Before(), Moved: c.Moved}
	switch {
	case s.Topic == Verdict:
		e.State = State(c.State)
		e.Old = State(c.Previous.State)
		e.Detail = c.Remedy
		e.Cause = c.Cause
	case c.State.Worse(api.PairDiffers):
		e.State = PeerLost
	default:
		e.State = PeerBack
	}
	return e
}

// verdictText describes an event about the pair in one line, which starts with the same words as haldir status.
func (e Event) verdictText() string {
	text := e.Reason
	if e.Moved {
		text += " A failure has moved the address, which may have interrupted clients."
	}
	bad := e.State != State(api.PairOK) && !e.Good
	if e.Subject.Topic == Verdict && bad { // give the time, because a node that's cut off delivers this late
		text += " Since " + e.At.Format("15:04:05 MST") + "."
	}
	// There's no period after the remedy, because it may end with a command.
	return text + phrase.IfSet(" Before: %s.", e.Before) + " Sent by " + e.Node + "." +
		phrase.IfSet(" Remedy: %s", e.Detail)
}

// verdictHooks maps every state that a pair can have to the "verdict" hook in the notify table n. The result is empty
// if there's no such hook.
func verdictHooks(c *config.Config, n *config.Notify) Hooks {
	hooks := make(Hooks)
	if hook, exists := hookOf(c, n, "verdict"); exists {
		for _, state := range api.PairStates() {
			hooks[State(state)] = []Hook{hook}
		}
	}
	return hooks
}
