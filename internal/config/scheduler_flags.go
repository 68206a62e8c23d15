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
