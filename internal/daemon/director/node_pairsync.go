package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
)

// pairSyncNode implements pairsync.Node.
type pairSyncNode struct{ d *Director }

func (n pairSyncNode) Visit(ctx context.Context, f func(nodeview.View, *override.Store) error) error {
	d := n.d
	return d.doErr(ctx, func() error {
		v := d.view(time.Now())
		return f(v, d.overrides)
	})
}

func (n pairSyncNode) RereadAdvertKeys(ctx context.Context) {
	d := n.d
	running := d.reloader.State().Config
	keys, err := readAdvertKeys(running, d.AdvertKeys)
	_ = d.doUnlessStopping(ctx, func() error {
		if d.index.Config == running {
			d.peerTable.ReadKeys(keys, err, time.Now())
		}
		if d.peerTable.AwaitsNewKey() {
			d.speaker.requestState(d.Speaker, d.Log)
		}
		return nil
	})
}

// sharedNumbers shares the sequence numbers of signed adverts. It implements pairsync.Shared.
type sharedNumbers struct{ d *Director }

func (n sharedNumbers) Export(ctx context.Context, to *api.Exchange, _ api.Exchange) error {
	return n.d.do(ctx, func() { to.Numbers = n.d.speaker.numbers.all() })
}

func (n sharedNumbers) Merge(ctx context.Context, theirs api.Exchange, _ bool) error {
	return n.d.do(ctx, func() { n.d.speaker.numbers.file.Restore(theirs.Numbers) })
}
