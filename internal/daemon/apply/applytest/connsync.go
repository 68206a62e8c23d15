package applytest

import (
	"context"

	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func (h *Host) CopyConnections(ctx context.Context, c connsync.Copy) (sent int, err error) {
	if err := syncx.Sleep(ctx, h.CopyTakes); err != nil {
		return 0, err
	}
	err = h.Connections(ctx, func(entry ipvsctl.Connection) bool {
		if _, wanted := c.Select(entry); wanted {
			sent++
		}
		return true
	})
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if sent > 0 && !c.ToSelf {
		h.recordLocked("copy %d connections", sent)
	}
	return sent, err
}
