package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/override"
)

// partnerNode implements partner.Node.
type partnerNode struct{ d *Director }

func (n partnerNode) Visit(ctx context.Context, f func(node.View, *override.Book) error) error {
	d := n.d
	return d.doErr(ctx, func() error {
		v := d.view(time.Now())
		return f(v, d.orders)
	})
}

func (n partnerNode) RereadAdvertKeys(ctx context.Context) {
	d := n.d
	running := d.reloader.State().Config
	keys, err := readAdvertKeys(running, d.AdvertKeys)
	_ = d.doUnlessStopping(ctx, func() error {
		if d.index.Config == running {
			d.cluster.ReadKeys(keys, err, time.Now())
		}
		if d.cluster.AwaitsNewKey() {
			d.speaker.requestState(d.Speaker, d.Log)
		}
		return nil
	})
}

// sharedNumbers shares the sequence numbers of signed adverts. It implements partner.Shared.
type sharedNumbers struct{ d *Director }

func (n sharedNumbers) Export(ctx context.Context, to *api.Exchange, _ api.Exchange) error {
	return n.d.do(ctx, func() { to.Numbers = n.d.speaker.numbers.all() })
}

func (n sharedNumbers) Merge(ctx context.Context, theirs api.Exchange, _ bool) error {
	return n.d.do(ctx, func() { n.d.speaker.numbers.file.Restore(theirs.Numbers) })
}
