package eligibility

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// stranger returns the source of the adverts that this backup follows, if the messages of the other nodes show that it
// is none of them. Otherwise it returns the zero address.
func (in *Inputs) stranger(block config.VRRP, role desired.Role) netip.Addr {
	if !role.Master.IsValid() || in.senderAt(role.Master) != nil {
		return netip.Addr{}
	}
	others := in.others(block)
	if in.unnamed || len(others) == 0 { // the configuration does not say who belongs to the pair
		return netip.Addr{}
	}
	for _, node := range others {
		if in.mightBeMaster(node, block, role) {
			return netip.Addr{}
		}
	}
	return role.Master
}

// mightBeMaster reports whether a node could be the master of this backup, although the source of its messages
// differs from that of the adverts. That is usual with IPv6, and with several interfaces. A node that was never heard
// could be anywhere.
func (in *Inputs) mightBeMaster(node string, block config.VRRP, role desired.Role) bool {
	sender := in.Latest(node)
	if sender == nil {
		return true
	}
	alive := !sender.Silent(in.Now)
	if alive && in.claimsRole(sender, block) {
		return true
	}
	sourceWouldMatch := role.Master.Is4() && sender.From.Is4() && sender.Interface == block.Interface
	if sourceWouldMatch {
		return false
	}
	wouldHaveReported := alive && sender.Last.Sub(role.Since) > reportDelay
	return !wouldHaveReported
}

// claimsRole reports whether another director may send adverts for a block, according to its message.
func (in *Inputs) claimsRole(sender *peermsg.Peer, block config.VRRP) bool {
	r, reported := in.RoutersOf(sender)[config.RouterName(block.Name, block.Six())]
	if !reported { // it may have another name for the router, or too many routers
		mayHave := func(p netip.Prefix) bool { return !in.Omits(sender.Node, p.Addr()) }
		return len(block.Addresses) == 0 || slices.ContainsFunc(block.Addresses, mayHave)
	}
	return vrrpstate.Holds(r.State)
}
