package doctor

import (
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Daemon is what the daemon on this host finds wrong. The cause may be on another host.
type Daemon struct {
	Problems []string `json:"problems"`
	Outage   bool     `json:"outage"`         // clients are not served
	Next     string   `json:"next,omitempty"` // the next step
}

// examineDirector is a step in some remedies of the daemon. The user of the doctor has just taken it.
const examineDirector = "run haldir doctor on this director; "

// DaemonOf returns the problems in a status, or nil if there are none. The status may be nil.
func DaemonOf(s *api.Status) *Daemon {
	if s == nil || len(s.Problems) == 0 {
		return nil
	}
	return &Daemon{
		Problems: slices.Clone(s.Problems),
		Outage:   s.Pair.State == api.PairNotServed,
		Next:     strings.Replace(nextStep(s), examineDirector, "", 1),
	}
}

// nextStep returns the remedy of the daemon if clients fail, because the cause may be elsewhere than on the real
// servers. Otherwise it names the servers that are down.
func nextStep(s *api.Status) string {
	var suspects []string
	for _, service := range s.Services {
		if service.Traffic.Fails() {
			return service.Traffic.Remedy
		}
		for _, r := range service.Real {
			switch {
			case r.TakenOut() != "" || r.Address.Addr().IsLoopback():
			case r.Traffic.Fails():
				return r.Traffic.Remedy
			case r.Health == api.HealthDown || service.Pool.State == api.PoolUnreached:
				suspects = slicesx.Include(suspects, r.Address.Addr().String())
			}
		}
	}
	if len(suspects) == 0 {
		return s.Pair.Remedy
	}
	return "run haldir doctor on real server " + safetext.List(suspects)
}
