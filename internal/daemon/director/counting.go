package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// countEvery is how often the connections are counted for the other directors.
	countEvery = 5 * time.Second
	// countExpiry is the greatest age of a count in a message to the other directors.
	countExpiry = 3 * countEvery
	// countLimit and countBound limit the size and the duration of one count, because a large connection
	// table takes long to read.
	countLimit = 10000
	countBound = 200 * time.Millisecond
)

// counting is the last count of the kernel's connections.
type counting struct {
	at   time.Time
	last *api.SyncConnections // nil if there is none
}

// countConnections regularly counts the connections until ctx ends, as long as they are synchronised
// with another director.
func (d *Director) countConnections(ctx context.Context) {
	for syncx.Sleep(ctx, countEvery) == nil {
		var n *api.SyncConnections
		if daemons, _ := fetch(ctx, d, d.syncDaemons); len(daemons) > 0 {
			n, _ = countLearned(ctx, d.Host) // after an error the other directors get no count
		}
		_ = d.do(ctx, func() { d.counting = counting{time.Now(), n} })
	}
}

// message returns the count for the other directors, or nil if the last one is too old.
func (c *counting) message(now time.Time) *peer.Connections {
	if c.last == nil || now.Sub(c.at) > countExpiry {
		return nil
	}
	return &peer.Connections{Own: uint32(c.last.Own), Learned: uint32(c.last.Learned), More: c.last.More, Ago: now.Sub(c.at).Milliseconds()}
}

// countLearned counts the connections of this node and those that it has learned from another director.
func countLearned(ctx context.Context, host apply.Host) (*api.SyncConnections, error) {
	bounded, cancel := context.WithTimeout(ctx, countBound)
	defer cancel()
	var n api.SyncConnections
	err := host.Connections(bounded, func(c ipvsctl.Connection) bool {
		if n.Own+n.Learned == countLimit {
			n.More = true
			return false
		}
		if c.Learned {
			n.Learned++
		} else {
			n.Own++
		}
		return true
	})
	if bounded.Err() != nil && ctx.Err() == nil {
		n.More, err = true, nil
	}
	if err != nil {
		return nil, err
	}
	return &n, nil
}
