package pairverdict

import (
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// withFirewalls changes the verdict on a virtual router so that it names the firewalls that drop adverts. Such a
// firewall might be the reason for a second master. A backup still receives adverts that its own firewall drops.
func (f facts) withFirewalls(r eligibility.Router, state api.PairState, text string) (api.PairState, string) {
	drops := f.droppingFirewalls()
	hasBackup := len(r.Members) > 1
	switch {
	case drops == "" && state == api.PairOK && f.fullConntrack() != "": // withConntrack adds the reason
		return api.PairDiffers, text
	case drops == "": // nothing to add
	case state == api.PairOK && hasBackup:
		return api.PairDiffers, text + ", but " + drops
	case state == api.PairDiffers, state == api.PairTwoMasters:
		return state, text + ", and " + drops
	}
	return state, text
}

// droppingFirewalls lists the firewalls that drop adverts.
func (f facts) droppingFirewalls() string {
	var all []string
	add := func(what string, drops func(eligibility.Node) bool) {
		nodes := slicesx.Filter(f.Nodes, func(n eligibility.Node) bool {
			return drops(n) && !f.Silent(n) && !n.ConntrackFull
		})
		if len(nodes) == 1 {
			all = append(all, "the firewall of "+nodes[0].Name+" drops "+what)
		} else if len(nodes) > 1 {
			names := slicesx.Map(nodes, func(n eligibility.Node) string { return n.Name })
			all = append(all, "the firewalls of "+list(names)+" drop "+what)
		}
	}
	add("VRRP adverts (IP protocol 112)", func(n eligibility.Node) bool { return n.DropsReceived })
	add("sent VRRP adverts (IP protocol 112)", func(n eligibility.Node) bool { return n.DropsSent })
	return join(all)
}
