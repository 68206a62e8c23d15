package pairsync

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var unsavedMoves = problems.Kind{Log: "cannot save the other node's moves", Level: slog.LevelWarn, Quiet: true}

// movesCopy is a copy of another node's recent events about moves, with their times converted to this node's clock.
type movesCopy struct {
	LastMove uint64          `json:"last_move"` // the api.Exchange.LastMove that it was fetched for
	Events   []journal.Event `json:"events"`
}

// moves keeps a copy of what the other nodes have recorded about moves. Only the node that ran a command knows who
// asked for it, and that node is often switched off next. It implements Shared and is safe for concurrent use.
type moves struct {
	lastMove func() uint64 // see Options.LastMove
	wake     func()

	mu        sync.Mutex
	announced map[string]uint64    // each node's latest api.Exchange.LastMove
	copies    map[string]movesCopy // by node; replaced but never modified
	file      *statefile.File[map[string]movesCopy]
}

func newMoves(lastMove func() uint64, state *statefile.Folder, wake func()) *moves {
	m := &moves{lastMove: lastMove, wake: wake, announced: make(map[string]uint64)}
	m.file = statefile.NewFile[map[string]movesCopy](state, "moves.json", unsavedMoves)
	m.copies = m.file.Load("the other node's side of the moves is unknown until that node answers")
	return m
}

// Export implements Shared.
func (m *moves) Export(_ context.Context, to *api.Exchange, _ api.Exchange) error {
	to.LastMove = m.lastMove()
	return nil
}

// Merge implements Shared. It only notes that the other node has news, which Syncer.copyMoves then fetches.
func (m *moves) Merge(_ context.Context, theirs api.Exchange, answered bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !answered && m.announced[theirs.Node] != theirs.LastMove {
		m.wake()
	}
	m.announced[theirs.Node] = theirs.LastMove
	return nil
}

// news returns a node's last move, and whether the copy lacks it.
func (m *moves) news(node string) (lastMove uint64, outdated bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	lastMove = m.announced[node]
	return lastMove, lastMove != 0 && lastMove != m.copies[node].LastMove
}

// store replaces the copies of some nodes, and drops the others' once they only have events before since. It also
// repeats a write that has failed.
func (m *moves) store(fetched map[string]movesCopy, since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := make(map[string]movesCopy)
	for node, c := range m.copies {
		if n := len(c.Events); n > 0 && c.Events[n-1].At.Before(since) {
			c.Events = nil // LastMove stays, so that the events aren't fetched again
		}
		next[node] = c
	}
	maps.Copy(next, fetched)
	m.copies = next
	m.file.Set(next)
}

// copyMoves fetches the moves of each node that has announced a new one. After a failure, the next call tries again.
func (p *Syncer) copyMoves(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	since := time.Now().Add(-timeline.Recent)
	fetched := make(map[string]movesCopy)
	for _, other := range p.last.Load().reached {
		lastMove, outdated := p.moves.news(other.Node)
		if !outdated {
			continue
		}
		if theirs := p.eventsOf(ctx, other, since); theirs.Problem == "" {
			fetched[other.Node] = movesCopy{LastMove: lastMove, Events: slicesx.Filter(theirs.Events, timeline.AboutMoves)}
		}
	}
	p.moves.store(fetched, since)
}

// MovesOfPartners returns the other nodes' recent events about moves without asking them, sorted by node. The caller
// must not modify the events.
func (p *Syncer) MovesOfPartners() (all []api.OtherEvents) {
	p.moves.mu.Lock()
	defer p.moves.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(p.moves.copies)) {
		all = append(all, api.OtherEvents{Node: node, Events: p.moves.copies[node].Events})
	}
	return all
}
