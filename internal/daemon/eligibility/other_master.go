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

// OtherMaster is a second master of a virtual router of which this node is master.
type OtherMaster struct {
	// Since is when the split brain began. It is zero if there is no second master now. Seen is when the last evidence
	// of it arrived.
	Since, Seen time.Time
	// With is the IP or MAC address of the second master. Evidence is ByAdverts, ByARP or ByBeacons.
	With, Evidence string
	// Director is the IP address of the director whose MAC address is in the field With. It is zero if there is no such
	// director, or if With already holds the IP address.
	Director netip.Addr
	// Server is the address of the real server whose MAC address is in the field With, or zero.
	Server netip.Addr
	// Address is the virtual address for which the second master answered. It is zero if the second master sends
	// adverts.
	Address netip.Addr
	// Episodes counts the split brains of the router.
	Episodes uint64
}

// The kinds of evidence for a second master.
const (
	ByAdverts = "adverts" // it sends VRRP adverts
	ByARP     = "arp"     // it answers for a virtual address
	ByBeacons = "beacons" // only its beacons arrive, through the gateway
)

// unreportedMaster returns the name or address of a second master that sends no messages to this director.
// Its adverts or beacons are proof enough: messages from other senders cannot refute them. A station that answers
// ARP requests for the addresses of this master counts too, because it draws clients away.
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

// IsForeign reports whether a second master is a device other than a director, such as a printer with the same address.
// That is certain only if all other directors report their roles.
func (in *Inputs) IsForeign(second OtherMaster) bool {
	onlyByARP := second.Evidence == ByARP && !second.Director.IsValid()
	lasts := !second.Since.IsZero() && in.Now.Sub(second.Since) > reportDelay
	if !onlyByARP || !lasts {
		return false
	}
	mac, _ := net.ParseMAC(second.With)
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

// directorAt returns the name of the director with an address, or the address if the name is unknown. If a router has
// only one other node, and that node has sent no message, the address is assumed to belong to that node.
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
