package eligibility

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// OtherMaster is the evidence of a split brain: a second master for a virtual router of which this node is master.
type OtherMaster struct {
	// Since is when the split brain began. It is zero if there is no second master now. Seen is when the last evidence
	// of it arrived.
	Since, Seen time.Time
	// With is the IP or MAC address of the second master. Evidence is ByAdverts, ByARP or ByBeacons.
	With, Evidence string
	// Director is the IP address of the node whose MAC address is in With. It's zero if that MAC address isn't a
	// node's, or if With already holds the IP address.
	Director netip.Addr
	// Server is the address of the real server whose MAC address is in the field With, or zero.
	Server netip.Addr
	// Address is the VIP for which the second master answered. It's zero if the second master sends adverts.
	Address netip.Addr
	// Episodes counts how many separate split brains the router has had.
	Episodes uint64
}

// The kinds of evidence for a second master.
const (
	// ByAdverts means that the second master's VRRP adverts arrive.
	ByAdverts = "adverts"
	// ByARP means that it answers ARP or neighbor requests for a VIP.
	ByARP = "arp"
	// ByBeacons means that only its beacons arrive, which are datagrams sent through the default gateway.
	ByBeacons = "beacons"
)

// unreportedMaster returns the name or address of a second master that sends this node no status messages, or "" if
// there's none. Its adverts or beacons are proof enough, and messages from other senders can't refute them. A host that
// answers ARP requests for this master's VIPs counts too, because it draws clients away.
func (in *Inputs) unreportedMaster(block config.VRRP, name string, role desired.Role) string {
	r := in.OtherMasters[name]
	if role.State != vrrp.Master || r.Since.IsZero() {
		return ""
	}
	if r.Evidence == ByARP {
		if r.Director.IsValid() {
			return in.directorAt(block, r.Director.String())
		}
		if r.Server.IsValid() {
			return "real server " + r.Server.String()
		}
		return "the host " + r.With
	}
	sendsMessages := func(sender peermsg.Peer) bool {
		isSecondMaster := sender.From.String() == r.With
		return isSecondMaster && !sender.Silent(in.Now)
	}
	if slices.ContainsFunc(in.Peers, sendsMessages) {
		return ""
	}
	return in.directorAt(block, r.With)
}

// IsForeign reports whether an apparent second master is really some other device, such as a printer with the same IP
// address as a VIP. We can only be sure of that while all the other nodes are reporting their roles.
func (in *Inputs) IsForeign(second OtherMaster) bool {
	onlyByARP := second.Evidence == ByARP && !second.Director.IsValid()
	lasts := !second.Since.IsZero() && in.Now.Sub(second.Since) > reportDelay
	if !onlyByARP || !lasts {
		return false
	}
	mac, _ := net.ParseMAC(second.With)
	// A VRRP virtual MAC address belongs to a VRRP router, not to some unrelated device.
	if _, director := arp.VirtualRouter(mac); director {
		return false
	}
	named := in.Config.Nodes()
	if len(named) == 0 {
		return slices.ContainsFunc(in.Peers, func(sender peermsg.Peer) bool { return !sender.Silent(in.Now) })
	}
	for _, name := range named {
		if name != in.Config.Node && in.alive(name) == nil {
			return false
		}
	}
	return true
}

// directorAt returns the name of the node with the given IP address, or the address itself if the name is unknown. If
// the block has only one other node and that node has never sent a message, the address is assumed to be its.
func (in *Inputs) directorAt(block config.VRRP, address string) string {
	hasAddress := func(sender peermsg.Peer) bool { return sender.From.String() == address }
	if sender, found := slicesx.Find(in.Peers, hasAddress); found {
		return sender.Node
	}
	others := in.others(block)
	if len(others) == 1 && in.Latest(others[0]) == nil {
		return others[0]
	}
	return address
}
