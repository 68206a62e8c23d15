package nodeview

import "time"

// Claim records the last time that another host announced one of our VIPs, by ARP or neighbor discovery.
type Claim struct {
	MAC string
	At  time.Time
}
