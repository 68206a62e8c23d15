package director

import (
	"context"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
)

const (
	// recallTimeout is how long a request waits for the journal to load its earlier events from disk.
	recallTimeout = 2 * time.Second
	// othersTimeout is how long a request with Others waits for the other nodes' events. It's short enough for a drill
	// to still get this node's.
	othersTimeout = 3 * time.Second
	// noteTimeout is how long a drill waits for its note to reach the disk.
	noteTimeout = time.Second
)

// Events implements api.Backend. It returns events from the journal, waiting up to request.Wait if there aren't any
// yet.
func (b backend) Events(ctx context.Context, request api.EventsRequest) (api.EventsResult, error) {
	d := b.d
	select {
	case <-d.journal.Recalled():
	case <-time.After(recallTimeout): // answer without the earlier events
	case <-ctx.Done():
		return api.EventsResult{}, ctx.Err()
	}
	wait := time.After(request.Wait)
	var others []api.OtherEvents
	if request.Pair {
		var err error
		if others, err = d.pairSync.EventsOfPartners(ctx, request.Since); err != nil {
			return api.EventsResult{}, err
		}
	} else if request.Others {
		others = b.eventsOfOthers(ctx, request.Since)
	}
	node := d.reloader.State().Config.Node
	for {
		events, changed := d.journal.After(request.After, request.Since)
		if events == nil {
			events = []journal.Event{} // never null in JSON
		}
		if len(events) > 0 || request.Wait == 0 {
			return api.EventsResult{Node: node, Events: events, Others: others}, nil
		}
		select {
		case <-changed:
		case <-wait:
			return api.EventsResult{Node: node, Events: events, Others: others}, nil
		case <-ctx.Done():
			return api.EventsResult{}, ctx.Err()
		}
	}
}

// ownEvents returns all events that this node has in memory, for another node.
func (b backend) ownEvents(ctx context.Context) ([]journal.Event, error) {
	result, err := b.Events(ctx, api.EventsRequest{})
	return result.Events, err
}

// eventsOfOthers returns the events of the other nodes that answer within othersTimeout. Without a pair key, none does.
func (b backend) eventsOfOthers(ctx context.Context, since time.Time) []api.OtherEvents {
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	all, _ := b.d.pairSync.EventsOfPartners(ctx, since) // it only fails for lack of a key
	return slices.DeleteFunc(all, func(other api.OtherEvents) bool { return other.Problem != "" })
}

// NoteDrill implements api.Backend. It adds an event about a drill to the journal, and announces the drill to the other
// nodes. It waits for the disk, because the drill may be about to kill this process.
func (b backend) NoteDrill(ctx context.Context, note api.DrillNote) (api.DrillNote, error) {
	if note.Fault == "" || note.What == "" {
		return note, api.Invalid("a drill note needs fault and what")
	}
	d := b.d
	by := api.CallerOf(ctx).String()
	d.record(journal.Event{Kind: journal.KindDrill, Subject: note.Fault, To: note.What, Detail: note.Detail, By: by})
	err := d.do(ctx, func() {
		now := time.Now()
		d.drill = drillAfter(note, by, now)
		d.peerTable.Tick(now) // sends a message in this turn
	})
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	_ = d.journal.Wait(ctx) // the status reports a stuck disk
	return note, err
}

// NewestEvent implements web.Node.
func (b backend) NewestEvent() uint64 {
	return b.d.journal.Newest(func(journal.Event) bool { return true })
}

// MovesOfPartners implements web.Node.
func (b backend) MovesOfPartners() []api.OtherEvents { return b.d.pairSync.MovesOfPartners() }
