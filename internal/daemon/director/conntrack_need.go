package director

import (
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
)

// conntrackNeed says whether the firewall needs net.ipv4.vs.conntrack for NAT, according to all the tests since this
// node started.
type conntrackNeed uint8

const (
	needUnseen conntrackNeed = iota
	// needGuessed means that no test on the clients' interface has shown the need. It's reconsidered whenever a test
	// could come out differently.
	needGuessed
	// needReported means that a test on another node has shown the need, which this one can't test before it's master.
	needReported
	// needRefuted means that a test on the clients' interface has overruled a guess, so later guesses don't count.
	needRefuted
	// needShown lasts until the node stops, because tests no longer show a need once it's met, and because a firewall
	// briefly has no rules while it restarts.
	needShown
)

func (n conntrackNeed) inForce() bool { return n.unproven() || n == needShown }

// unproven reports whether conntrack is on although no test on this node's own interface has shown the need.
func (n conntrackNeed) unproven() bool { return n == needGuessed || n == needReported }

// raisedBy returns the need after any firewall test.
func (n conntrackNeed) raisedBy(found desired.Firewall) conntrackNeed {
	switch {
	case !found.NeedsConntrack:
		return n
	case found.Basis != firewall.StandIn:
		return needShown
	case n == needUnseen:
		return needGuessed
	}
	return n
}

// reconsideredBy returns the need after a firewall test that ran as if haldir hadn't turned on conntrack. Only such a
// test can take back a guess.
func (n conntrackNeed) reconsideredBy(found desired.Firewall) conntrackNeed {
	switch {
	case !n.unproven() || found.NeedsConntrack || found.Basis == firewall.NoBasis:
		return n.raisedBy(found)
	case found.Basis == firewall.RealInterface:
		return needRefuted
	case n == needReported:
		return n
	}
	return needUnseen
}
