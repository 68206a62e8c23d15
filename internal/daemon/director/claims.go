package director

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// claimListener listens for claims: ARP and neighbor discovery packets in which another host says that it has one of
// our VIPs.
type claimListener struct {
	host      apply.Host
	env       nodeview.Env
	received  chan arp.Claim                      // claims that the loop hasn't handled yet
	listening map[string]bool                     // the interfaces that already have a listener
	vips      atomic.Pointer[map[netip.Addr]bool] // the configured VIPs; other addresses are ignored
}

// configure updates the set of VIPs to watch, and starts listening on any of the virtual routers' interfaces that don't
// have a listener yet. Listeners run until the director exits.
func (l *claimListener) configure(c *config.Config) {
	vips := make(map[netip.Addr]bool)
	for _, address := range c.VIPs() {
		vips[address] = true
	}
	l.vips.Store(&vips)
	for i := range c.VRRP {
		for _, ifname := range c.VRRP[i].Interfaces() {
			if !l.listening[ifname] {
				l.listening[ifname] = true
				l.env.Go(func() { l.listen(l.env.Background, ifname) })
			}
		}
	}
}

// listen queues the claims heard on one interface for the loop until ctx is canceled, retrying after errors.
func (l *claimListener) listen(ctx context.Context, ifname string) {
	held := func(a netip.Addr) bool {
		vips := *l.vips.Load()
		return vips[a]
	}
	// If the queue is full, the claim is dropped. That's harmless, because hosts repeat their announcements.
	sink := func(c arp.Claim) { syncx.Offer(l.received, c) }
	log := l.env.Log.With("interface", ifname)
	retry.Forever(ctx, log, "listening for address conflicts", func(ctx context.Context) error {
		err := l.host.Claims(ctx, ifname, held, sink)
		if errors.Is(err, arp.ErrNoARP) { // an interface without ARP, such as lo, has no claims
			_ = syncx.Sleep(ctx, time.Second)
			return nil
		}
		return err
	})
}
