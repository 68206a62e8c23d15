package director

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// handleClaims records that another station has claimed one of our addresses. It also handles the claims queued behind
// the first one.
func (d *Director) handleClaims(first arp.Claim) {
	now := time.Now()
	handleBatch(first, d.claims, func(c arp.Claim) {
		// Only an announcement counts. A reply redirects a single neighbour, and the others still send to this node.
		if c.Announced {
			d.roles.claims[c.Address] = status.Claim{MAC: c.MAC.String(), At: now}
		}
		d.splitBrain.suspect(d.index().holders[c.Address], now)
	})
	d.roles.advance(now)
}

// listenForClaims starts to listen on each interface of the configuration, unless it already listens there.
func (d *Director) listenForClaims() {
	vips := make(map[netip.Addr]bool)
	for _, address := range d.roles.effective(d.config).VIPs() {
		vips[address] = true
	}
	d.vips.Store(&vips)
	for _, v := range d.config.VRRP {
		for _, ifname := range v.Interfaces() {
			if !d.listening[ifname] {
				d.listening[ifname] = true
				d.parts.Go(func() { d.listenOn(d.background, ifname) })
			}
		}
	}
}

func (d *Director) listenOn(ctx context.Context, ifname string) {
	held := func(a netip.Addr) bool { return (*d.vips.Load())[a] }
	sink := func(c arp.Claim) { syncx.Offer(d.claims, c) } // a station repeats its announcement
	retry.Forever(ctx, d.Log.With("interface", ifname), "listening for address conflicts", func(ctx context.Context) error {
		err := d.Host.Claims(ctx, ifname, held, sink)
		if errors.Is(err, arp.ErrNoARP) { // an interface without ARP, such as lo, has no claims
			err = nil
			_ = syncx.Sleep(ctx, time.Second)
		}
		return err
	})
}
