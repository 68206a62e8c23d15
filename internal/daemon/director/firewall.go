package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// ownFirewall records which adverts this host's firewall drops, by virtual router name.
type ownFirewall map[string]vrrp.Blocked

// drops reports whether the firewall drops received or sent adverts of any router.
func (f ownFirewall) drops() (all vrrp.Blocked) {
	for _, b := range f {
		all.In, all.Out = all.In || b.In, all.Out || b.Out
	}
	return all
}

// recordBlocked records what the speaker reports, and adds an event if the state of the firewall has changed.
func (d *Director) recordBlocked(b speaker.Blocked) {
	before := d.firewall.drops()
	d.firewall[b.Router] = b.Blocked
	now, paths, node := d.firewall.drops(), d.index().paths, d.config.Node
	if now == before {
		return
	}
	at := time.Now()
	d.parts.Go(func() {
		e := journal.Event{At: at, Kind: journal.KindFirewall, Subject: node, To: "accepts adverts"}
		if now != (vrrp.Blocked{}) {
			e.To, e.Reason = "drops VRRP adverts", "IP protocol 112"
			if remedy, err := d.openFirewall(d.background, paths, now.Out); err != nil {
				d.Log.Warn("cannot read the rules of the firewall", "error", err)
			} else if remedy != "" {
				e.Detail = "remedy: " + remedy
			}
		}
		d.happened(e)
	})
}

// openFirewall returns a command that makes the firewall of this host accept packets between directors
// on these paths. The command covers outgoing packets if the argument sent is true, and incoming packets otherwise.
func (d *Director) openFirewall(ctx context.Context, paths []peer.Path, sent bool) (string, error) {
	all := slicesx.Map(paths, func(p peer.Path) firewall.Path { return firewall.Path{Interface: p.Interface, IPv6: p.IPv6, Out: sent} })
	return d.HowToOpen(ctx, all...)
}
