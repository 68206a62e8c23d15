package doctor

import (
	"slices"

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

// DaemonOf returns the problems in a status, or nil if there are none. The status may be nil.
func DaemonOf(s *api.Status) *Daemon {
	if s == nil || len(s.Problems) == 0 {
		return nil
	}
	var suspects []string
	for _, service := range s.Services {
		serviceFails := service.Traffic.Fails() || service.Pool.State == "unreached"
		for _, r := range service.Real {
			if r.TakenOut() != "" || r.Address.Addr().IsLoopback() {
				continue
			}
			serverFails := r.Health == "down" || r.Traffic.Fails()
			if serverFails || serviceFails {
				suspects = slicesx.Include(suspects, r.Address.Addr().String())
			}
		}
	}
	d := &Daemon{
		Problems: slices.Clone(s.Problems),
		Outage:   s.Pair.State == "not served",
		Next:     s.Pair.Remedy,
	}
	if len(suspects) > 0 {
		d.Next = "run haldir doctor on real server " + safetext.List(suspects)
	}
	return d
}
