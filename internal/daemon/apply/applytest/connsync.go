package applytest

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func (h *Host) CopyConnections(ctx context.Context, c connsync.Copy) (sent int, err error) {
	if err := syncx.Sleep(ctx, h.CopyTakes); err != nil {
		return 0, err
	}
	closed := 0
	err = h.Connections(ctx, func(entry ipvsctl.Connection) bool {
		if service, wanted := c.Select(entry); wanted {
			sent++
			if service.Closed {
				closed++
			}
		}
		return true
	})
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if sent > 0 && !c.ToSelf {
		h.recordLocked("copy %d connections", sent)
	}
	if closed > 0 && c.ToSelf {
		h.recordLocked("close %d connections", closed)
	}
	return sent, err
}

func (h *Host) WatchCloses(ctx context.Context) (connsync.Revived, error) {
	if h.WatchError != nil {
		return nil, h.WatchError
	}
	return func(ipvsctl.Connection, time.Time) bool { return ctx.Err() == nil && h.ClientsClose }, nil
}
