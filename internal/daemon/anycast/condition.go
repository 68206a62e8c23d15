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

// Inputs is what Offers.Advance needs to know in addition to the nodeview.View.
type Inputs struct {
	Trackers desired.TrackerStates
	Probes   *desired.Probes
	// Applied is true if the applier has caught up with the latest desired state, including the current real server
	// pools.
	Applied bool
	// ShutdownUntil is the time until which the host counts as shutting down and offers no VIPs. It's zero if no
	// shutdown has been announced.
	ShutdownUntil time.Time
	// Lack describes what the host is missing to serve a block, such as its interface, or returns "" if nothing is
	// missing. It returns false for known if it's too early to tell.
	Lack func(config.Anycast) (what string, known bool)
}

// condition says whether this node can serve an [[anycast]] block's clients, and if not, why. The zero value means that
// it can.
type condition struct {
	why        string    // what keeps the node from serving; empty if nothing does
	cause      api.Cause // the machine-readable form of why
	pending    bool      // nothing is known to be wrong, and why says what the node is waiting for
	failed     bool      // why describes a failure, as opposed to a planned step or a wait
	lastResort bool      // the VIPs are offered despite the failure, because of keep_if_all_down
}

// offers reports whether this condition calls for offering the block's VIPs to the routers.
func (c condition) offers() bool { return c.why == "" || c.lastResort }

// judge works out whether this node can serve an [[anycast]] block's clients. If there are several reasons why not, a
// stop or maintenance comes first, then a failure, then anything the node is still waiting for. A failure that
// keep_if_all_down tolerates comes last, so that the VIPs aren't offered before the wait is over.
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

// trackers returns a message for each of a block's trackers that's down, and the name of one tracker that has no result
// yet, if there is any.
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

// allDown reports whether none of the services has a real server left to send clients to. A sorry server or a pool in
// panic counts as having one. A single dead service isn't enough to withdraw a VIP, because every node would do so, and
// the healthy services would go down with it.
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

// checked reports whether the services' real servers have been checked well enough to start offering the VIPs. Normally
// every server needs a reliable result, because a node with an incomplete pool would hash connections to different
// servers than the other nodes do. A result isn't reliable if it was only remembered from before a restart, or if it's
// "up" although the last check failed, since either might hide a dead service.
//
// Once the time for the first checks is over (Trackers.Late), one server that's reliably up is enough.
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
