package pairverdict

import (
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// withFirewalls adds any firewalls that drop adverts to a virtual router's finding. With two masters, such a firewall
// may be the reason. In an otherwise redundant pair it only counts as "a difference", because haldir reads incoming
// adverts before the firewall drops them. A full conntrack table also turns "OK" into "a difference". Other findings
// are returned unchanged.
func (f facts) withFirewalls(r eligibility.Router, found finding) finding {
	drops := f.droppingFirewalls()
	dropping, _ := slicesx.Find(f.Nodes, f.firewallDrops)
	cause := Cause{Name: api.CauseFirewall, Node: dropping.Name}
	hasBackup := len(r.Members) > 1
	switch {
	case drops == "" && found.state == api.PairOK && len(f.fullConntrack()) > 0: // conntrackOr adds the cause
		found.state = api.PairDiffers
	case drops == "": // nothing to add
	case found.state == api.PairOK && hasBackup:
		return finding{state: api.PairDiffers, cause: cause, text: found.text + ", but " + drops}
	case found.state == api.PairDiffers:
		return finding{state: api.PairDiffers, cause: cause, text: found.text + ", and " + drops}
	case found.state == api.PairTwoMasters:
		found.text += ", and " + drops
	}
	return found
}

// firewallDrops reports whether n's firewall rules are known to drop adverts. It's false while n's conntrack table is
// full, because the kernel then rejects adverts with the same error as a rule would.
func (f facts) firewallDrops(n eligibility.Node) bool {
	return (n.DropsReceived || n.DropsSent) && !f.Silent(n) && !n.ConntrackFull
}

// droppingFirewalls returns a clause that says which nodes' firewalls drop adverts, or "" if none do.
func (f facts) droppingFirewalls() string {
	var all []string
	add := func(what string, drops func(eligibility.Node) bool) {
		nodes := slicesx.Filter(f.Nodes, func(n eligibility.Node) bool { return drops(n) && f.firewallDrops(n) })
		if len(nodes) == 1 {
			all = append(all, "the firewall on "+nodes[0].Name+" drops "+what)
		} else if len(nodes) > 1 {
			names := slicesx.Map(nodes, func(n eligibility.Node) string { return n.Name })
			all = append(all, "the firewalls on "+phrase.Few(names)+" drop "+what)
		}
	}
	add("VRRP adverts (IP protocol 112)", func(n eligibility.Node) bool { return n.DropsReceived })
	add("outgoing VRRP adverts (IP protocol 112)", func(n eligibility.Node) bool { return n.DropsSent })
	return phrase.And(all)
}
