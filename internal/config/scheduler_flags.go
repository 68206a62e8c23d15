package config

import (
	"github.com/haldir-lb/haldir/ipvsctl"
)

// schedulerBits maps flag names to the kernel's bits.
var schedulerBits = map[string]ipvsctl.SchedFlags{
	"sh-fallback": ipvsctl.SchedFallback,
	"mh-fallback": ipvsctl.SchedFallback,
	"sh-port":     ipvsctl.SchedPort,
	"mh-port":     ipvsctl.SchedPort,
}

// SchedulerBits returns the flags of the service's scheduler for the kernel.
func (s *Service) SchedulerBits() ipvsctl.SchedFlags {
	var bits ipvsctl.SchedFlags
	for _, flag := range s.Attributes.SchedulerFlags {
		bits |= schedulerBits[flag]
	}
	return bits
}

// AvoidsDrained reports whether a scheduler can send the new clients of a server with weight 0 to other servers. The
// kernel has no such fallback for dh, which refuses them.
func AvoidsDrained(scheduler string) bool { return scheduler != "dh" }
