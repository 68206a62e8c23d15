package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/peertable"
	"github.com/haldir-lb/haldir/internal/util/alarm"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// countLimit and countTimeout limit the size and the duration of one count, because a large connection
	// table takes long to read.
	countLimit   = 10000
	countTimeout = 200 * time.Millisecond
)

// countConnections regularly counts the connections until ctx ends, as long as they are synchronised
// with another director.
func (d *Director) countConnections(ctx context.Context) {
	timer := d.Pulse.Timer()
	defer timer.Stop()
	for alarm.Sleep(ctx, timer, peertable.CountInterval) == nil {
		var count peertable.Count
		running := d.reloader.State().Config
		if len(desired.SyncDaemons(running)) > 0 {
			count, _ = countLearned(ctx, d.Host) // after an error the other directors get no count
		}
		_ = d.do(ctx, func() {
			d.peerTable.count = count
			if count.SyncConnections != nil && !count.More {
				d.lingers.State = d.lingers.Sampled(count.Sample, count.At)
			}
		})
	}
}

// countLearned counts the connections of this node and those that it has learned from another director.
func countLearned(ctx context.Context, host apply.Host) (peertable.Count, error) {
	limited, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	n := peertable.Count{At: time.Now(), SyncConnections: new(api.SyncConnections)}
	err := host.Connections(limited, func(c ipvsctl.Connection) bool {
		if n.Own+n.Learned == countLimit {
			n.More = true
			return false
		}
		if c.Learned {
			n.Learned++
		} else {
			n.Own++
		}
		if c.Protocol == ipvsctl.TCP && c.State == "ESTABLISHED" {
			n.Sample = n.Sample.With(c.Client, c.Virtual)
		}
		return true
	})
	timedOut := limited.Err() != nil && ctx.Err() == nil
	if timedOut {
		n.More = true
		return n, nil
	}
	if err != nil {
		return peertable.Count{}, err
	}
	return n, nil
}
