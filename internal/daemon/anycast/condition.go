package anycast

import (
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Inputs is what the blocks depend on, besides the view of the node.
type Inputs struct {
	Trackers desired.TrackerStates
	Probes   *desired.Probes
	// Applied is true if the kernel has been given the present pools.
	Applied bool
	// ShutdownUntil is the end of the time in which the host counts as shutting down. It is zero if there is none.
	ShutdownUntil time.Time
	// Lack returns what the host lacks for a block, if anything. The result known is false if it is too early to tell.
	Lack func(config.Anycast) (what string, known bool)
}

// condition is whether this node can serve the clients of a block. The zero value means that it can.
type condition struct {
	why        string    // what keeps the node from serving; empty if nothing does
	cause      api.Cause // the kind of why
	pending    bool      // nothing is known to be wrong, and why names a fact that is still missing
	failed     bool      // why is a failure
	lastResort bool      // the node offers the addresses in spite of the failure
}

// offers reports whether the node offers the addresses in this condition.
func (c condition) offers() bool { return c.why == "" || c.lastResort }

// judge returns the condition of a block.
func (in Inputs) judge(v nodeview.View, block config.Anycast) condition {
	services := v.Config.ServicesOf(block.Name)
	down, unknown := in.trackers(v.Config, block)
	cause := api.CauseTracker
	if len(down) == 0 && len(services) > 0 && allDown(services, v.Pools) {
		down = []string{"all real servers are down"}
		cause = api.CauseRealServers
	}
	lack, known := in.Lack(block)
	switch {
	case v.Stopping:
		return condition{why: "haldir is stopping", cause: api.CauseStopped}
	case v.Now.Before(in.ShutdownUntil):
		return condition{why: "the host is shutting down", cause: api.CauseStopped}
	case v.Maintenance != nil:
		return condition{why: "it is in maintenance", cause: api.CauseMaintenance}
	case lack != "":
		return condition{why: lack, cause: api.CauseHost, failed: true}
	case len(down) > 0 && !block.KeepIfAllDown:
		return condition{why: strings.Join(down, ", "), cause: cause, failed: true}
	case unknown != "":
		return condition{why: unknown + " has not been checked yet", cause: api.CauseStarting, pending: true}
	case !in.checked(services, v.Pools):
		return condition{why: "the real servers have not been checked yet", cause: api.CauseStarting, pending: true}
	case !known || !in.Applied:
		return condition{why: "the host is being set up", cause: api.CauseStarting, pending: true}
	case len(down) > 0:
		return condition{why: strings.Join(down, ", "), cause: cause, failed: true, lastResort: true}
	}
	return condition{}
}

// trackers describes the trackers of a block that are down, and names one whose state is unknown.
func (in Inputs) trackers(c *config.Config, block config.Anycast) (down []string, unknown string) {
	for _, t := range block.Track {
		factor := in.Trackers.Factor(c, block.Block(), t)
		switch factor.Status {
		case track.Down:
			down = append(down, t.Name()+" is down")
		case track.Unknown:
			unknown = t.Name()
		}
	}
	return down, unknown
}

// allDown reports whether no service has a server for its clients. One dead service is not enough: all nodes would
// withdraw the others with it.
func allDown(services []config.Service, pools map[ipvsctl.ServiceKey]desired.Pool) bool {
	for listen, s := range config.Listeners(services) {
		pool := pools[desired.ServiceKey(*s, listen)]
		notDown := func(e desired.Entry) bool { return e.Health != healthcheck.Down }
		servesAnyway := pool.Sorry || pool.State == api.PoolPanic
		if servesAnyway || slices.ContainsFunc(pool.Entries, notDown) {
			return false
		}
	}
	return true
}

// checked reports whether all real servers have a reliable verdict. A node with an incomplete pool would hash
// connections to other servers than the other nodes do. A verdict that was only remembered, or that the last check
// contradicts, might hide a dead service. Once the time for the first checks is over (Trackers.Late), one server that
// is reliably up is enough.
func (in Inputs) checked(services []config.Service, pools map[ipvsctl.ServiceKey]desired.Pool) bool {
	unreliable := func(t healthcheck.Target) bool {
		verdict := in.Trackers.Health[t.ID]
		onlyRemembered := verdict.Known
		contradicted := verdict.Status == healthcheck.Up && verdict.Falling > 0
		return onlyRemembered || contradicted
	}
	allReliable := true
	serves := len(services) == 0
	for listen, s := range config.Listeners(services) {
		at := s.At(listen)
		pool := pools[desired.ServiceKey(*s, listen)]
		for i, entry := range pool.Entries {
			if entry.Health == healthcheck.Unknown {
				allReliable = false
				continue
			}
			targets := in.Probes.TargetsAt(&at, i, listen)
			if slices.ContainsFunc(targets, unreliable) {
				allReliable = false
			} else if entry.Health == healthcheck.Up {
				serves = true
			}
		}
	}
	return allReliable || (serves && in.Trackers.Late)
}
