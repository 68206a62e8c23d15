package eligibility

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

// Advertiser returns the name of the other node that sent a virtual router's adverts from source, and its last status
// message, if any. The name is "" if it's unknown. While this node is master, that's the node it took over from.
//
// source may be zero, or differ from the source of the node's messages, as with IPv6. The answer is then the router's
// only other node, or else a node that reports the role.
func Advertiser(v nodeview.View, router string, source netip.Addr) (name string, message *peermsg.Peer) {
	in := Inputs{Now: v.Now, Config: v.Config, Roles: v.Roles, Peers: v.Peers}
	in.findNodes()
	return in.advertiser(*v.InForce(router), router, source)
}

// advertiser implements Advertiser. block holds the router's settings.
func (in *Inputs) advertiser(block config.VRRP, router string, source netip.Addr) (name string, message *peermsg.Peer) {
	if sender := in.senderAt(source); sender != nil {
		return sender.Node, sender // perhaps a node that only other configs name
	}
	if others := in.others(block); len(others) == 1 {
		return others[0], in.Latest(others[0])
	}
	tookOver := in.Roles[router].State == vrrp.Master
	sender := in.newest(func(p *peermsg.Peer) bool {
		r := p.Router(router)
		if tookOver {
			return r.State.Holds() || r.WasMasterMS > 0
		}
		return r.State.Holds() && !p.Silent(in.Now)
	})
	if sender == nil {
		return "", nil
	}
	return sender.Node, sender
}
