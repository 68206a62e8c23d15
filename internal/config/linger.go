package config

import "slices"

// LingerObstacle returns why the connections of a virtual router cannot finish on the old master, whatever its key
// linger says. The result is empty if they can.
func (c *Config) LingerObstacle(v VRRP) string {
	findsLeader := func(t Tracker) bool { return t.Leader }
	switch {
	case v.Move != nil:
		return "a cloud delivers packets for an address only to the node that it has moved the address to"
	case len(v.Units) > 0:
		return "its units run only on the master, and stop before a handover"
	case slices.ContainsFunc(c.Trackers(v), findsLeader):
		return "a node that is no longer the leader must not serve"
	}
	return ""
}
