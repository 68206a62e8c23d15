package pairsync

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// historyTimeout is how long another node has to send its events.
const historyTimeout = 10 * time.Second

// History implements api.Partner. It returns this node's events.
func (p *Syncer) History(ctx context.Context) (api.History, error) {
	events, err := p.Events(ctx)
	return api.History{At: time.Now(), Events: events}, err
}

// EventsOfPartners asks every other node for its events since the given time. A node that can't give them has a Problem
// in the result, and only the events about moves that this node has copied.
func (p *Syncer) EventsOfPartners(ctx context.Context, since time.Time) ([]api.OtherEvents, error) {
	partners := p.ExchangeAll(ctx)
	if !p.Keyed() {
		remedy := phrase.Remedy("run haldir events on each node, or see haldir pair key --help")
		return nil, api.Invalid("can't ask the other nodes: %s", p.whyNoKey("this node has no pair key"+remedy))
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	reached := p.last.Load().reached
	all := make([]api.OtherEvents, len(partners))
	var requests sync.WaitGroup
	for i, partner := range partners {
		all[i] = api.OtherEvents{Node: partner.Node, Events: []journal.Event{}, Problem: partner.Problem}
		other, found := slicesx.Find(reached, func(other peermsg.Peer) bool { return other.Node == partner.Node })
		if found {
			requests.Go(func() { all[i] = p.eventsOf(ctx, other, since) })
		} else if partner.Problem == "" {
			all[i].Problem = notAsked
		}
	}
	requests.Wait()
	return withCopies(all, p.MovesOfPartners(), since), nil
}

// withCopies adds the copied events since the given time for each node that hasn't answered.
func withCopies(all, copies []api.OtherEvents, since time.Time) []api.OtherEvents {
	for _, c := range copies {
		c.Events = slicesx.Filter(c.Events, func(e journal.Event) bool { return !e.At.Before(since) })
		i := slices.IndexFunc(all, func(o api.OtherEvents) bool { return o.Node == c.Node })
		switch {
		case len(c.Events) == 0:
		case i < 0: // it's no longer one of the nodes, or hasn't been heard since this one started
			all = append(all, c)
		case all[i].Problem != "":
			all[i].Events = c.Events
		}
	}
	return all
}

// eventsOf asks one node for its events, and converts their times to this node's clock.
func (p *Syncer) eventsOf(ctx context.Context, other peermsg.Peer, since time.Time) api.OtherEvents {
	result := api.OtherEvents{Node: other.Node, Events: []journal.Event{}}
	asked := time.Now()
	history, err := p.link.Client(other, "").History(ctx)
	if err != nil {
		result.Problem = reason(err)
		return result
	}

	ahead := clockOffset(asked, history.At, time.Now())
	result.Ahead = api.MillisecondsOf(ahead)
	for _, e := range history.Events {
		e.At = e.At.Add(-ahead)
		if !e.At.Before(since) {
			result.Events = append(result.Events, e.Cleaned())
		}
	}
	return result
}

// clockOffset returns how far another node's clock is ahead, given the time that it put into its answer. It's zero if
// that time is plausible, because synchronized clocks are more accurate than what one request can measure.
func clockOffset(asked, theirs, answered time.Time) time.Duration {
	if theirs.Before(asked) || theirs.After(answered) {
		return theirs.Sub(answered)
	}
	return 0
}
