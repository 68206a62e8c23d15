package pairsync

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// historian is a link to a node that only answers History.
type historian struct {
	Link
	api.Partner
	history api.History
}

func (h historian) Client(peermsg.Peer, string) api.Partner      { return h }
func (h historian) History(context.Context) (api.History, error) { return h.history, nil }

func TestEventsOfAPartnerAreConvertedToOurClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for _, ahead := range []time.Duration{0, time.Hour, -time.Hour} {
			theirs := now.Add(ahead)
			p := Syncer{link: historian{history: api.History{At: theirs, Events: []journal.Event{
				{At: theirs.Add(-time.Minute)},
				{At: theirs.Add(-time.Second), Move: &journal.Move{Cause: "\x1b[2J"}},
			}}}}
			got := p.eventsOf(t.Context(), peermsg.Peer{}, now.Add(-2*time.Second))
			if len(got.Events) != 1 || !got.Events[0].At.Equal(now.Add(-time.Second)) || got.Ahead.Duration() != ahead {
				t.Fatalf("with a clock that's %v ahead: %+v", ahead, got)
			}
			if cause := got.Events[0].Move.Cause; cause != ".[2J" {
				t.Errorf("the cause %q isn't safe to print", cause)
			}
		}
	})
}
