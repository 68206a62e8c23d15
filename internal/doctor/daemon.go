package doctor

import (
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Daemon holds the problems that the running daemon reports in its status, which the doctor shows next to its own
// findings. Their cause may be on another host.
type Daemon struct {
	Problems []string `json:"problems"`
	Outage   bool     `json:"outage"`         // clients aren't being served
	Next     string   `json:"next,omitempty"` // what the operator should do next
}

// examineDirector is the part of some of the daemon's remedies that tells the operator to run the doctor. We remove it,
// since they've just done that.
const examineDirector = "run haldir doctor on this director; "

// DaemonOf extracts the problems from the daemon's status. It returns nil if s is nil or has no problems.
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

// nextStep suggests what to do about the problems in the daemon's status. If client traffic is failing, it returns the
// daemon's remedy for that, because the cause may not be on the real servers. Otherwise it suggests running the doctor
// on the real servers that are down or unreachable, and if there are none, it returns the verdict's remedy.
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
