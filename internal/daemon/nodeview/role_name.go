package nodeview

import "github.com/haldir-lb/haldir/vrrp"

// IdleRole returns the role that haldir status shows for a virtual router that has left the election for the given
// reason, such as "maintenance" or "stopped". VRRP itself calls all of these states init.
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
