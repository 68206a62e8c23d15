package nodeview

import "github.com/haldir-lb/haldir/vrrp"

// IdleRole returns how haldir status names a router that has left the election for a reason. All these roles have
// the VRRP state init.
func IdleRole(reason vrrp.Reason) string {
	switch reason {
	case vrrp.ReasonMaintenance:
		return "maintenance"
	case vrrp.ReasonShutdown, vrrp.ReasonRemoved:
		return "stopped"
	case vrrp.ReasonNotLeader:
		return "replica"
	}
	return "ineligible"
}
