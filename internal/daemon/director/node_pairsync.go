package director

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// pairSyncNode implements pairsync.Node, through which the exchange with other nodes reaches the director from outside
// the loop. That interface documents the methods.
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
		// Ignore the keys if a reload has replaced the config while we were reading them.
		if d.index.Config == running {
			d.peerTable.ReadKeys(keys, err, time.Now())
		}
		if d.peerTable.AwaitsNewKey() {
			d.speaker.requestState(d.Speaker, d.Log)
		}
		return nil
	})
}

func (n pairSyncNode) ReadMembers(ctx context.Context, request api.MembersRequest) ([]api.Member, error) {
	d := n.d
	var members []desired.Member
	err := d.doErr(ctx, func() (err error) {
		members, err = d.members(request)
		for _, m := range members {
			if m.VIPTest != "" {
				d.hurryTest(m.VIPTest, time.Now())
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	keys := slicesx.Map(members, func(m desired.Member) ipvsctl.ServiceKey { return m.ServiceKey })
	live, err := readServices(ctx, d.Host, slices.Compact(keys))
	if err != nil {
		return nil, fmt.Errorf("reading the servers from the kernel: %w", err)
	}
	return slicesx.Map(members, func(m desired.Member) api.Member {
		service, _ := live.Find(m.ServiceKey)
		if dest := desired.FindDest(service, m.DestKey); dest != nil {
			m.Weight = &dest.Weight
		}
		return m.Member
	}), nil
}

// sharedNumbers implements pairsync.Shared, to exchange the sequence numbers of signed adverts with the other nodes.
type sharedNumbers struct{ d *Director }

func (n sharedNumbers) Export(ctx context.Context, to *api.Exchange, _ api.Exchange) error {
	return n.d.do(ctx, func() { to.Numbers = n.d.speaker.numbers.all() })
}

func (n sharedNumbers) Merge(ctx context.Context, theirs api.Exchange, _ bool) error {
	return n.d.do(ctx, func() { n.d.speaker.numbers.file.Restore(theirs.Numbers) })
}

// sharedLingers implements pairsync.Shared, so that a node can show the progress of another node's linger.
type sharedLingers struct{ d *Director }

func (n sharedLingers) Export(ctx context.Context, to *api.Exchange, _ api.Exchange) error {
	return n.d.do(ctx, func() { to.Lingers = n.d.lingers.Addresses.Lingers(time.Now()) })
}

func (n sharedLingers) Merge(ctx context.Context, theirs api.Exchange, _ bool) error {
	return n.d.do(ctx, func() {
		if n.d.lingers.elsewhere == nil {
			n.d.lingers.elsewhere = make(map[string]reportedLingers)
		}
		n.d.lingers.elsewhere[theirs.Node] = reportedLingers{at: time.Now(), list: theirs.Lingers}
	})
}
