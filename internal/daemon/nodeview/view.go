// Package nodeview holds what the parts of the director share, so that none of them has to see the director or another
// part: a read-only view of this node, and the services that a procedure gets from the director.
package nodeview

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// View is the state of this node at one moment. Its maps belong to the director's loop: they are read only, and valid
// only during the call that got the view. Clone returns a view that lasts.
type View struct {
	*Index
	Now time.Time

	Roles       map[string]desired.Role            // by the name of the virtual router
	Removed     []RemovedRouter                    // the routers that a reload has removed, until they have handed over
	Priorities  map[string]track.EffectivePriority // by the name of the virtual router
	Decisions   map[string]policy.Decision         // by the name of the virtual router
	Pools       map[ipvsctl.ServiceKey]desired.Pool
	Maintenance *api.Maintenance // nil if this node may be master
	Stopping    bool
	Offers      map[string]Offer // by the name of the [[anycast]] block

	// AllPeers has the last message of each sender whose messages count. Peers has those of them that may influence
	// this node.
	AllPeers, Peers []peermsg.Peer
	Masters         []netip.Addr // the source addresses of adverts

	// Changed is closed when the view may be outdated.
	Changed <-chan struct{}
}

// RemovedRouter is a virtual router that a reload has removed or replaced. Its previous configuration applies until
// it has handed over.
type RemovedRouter struct {
	Router   config.VRRP
	Services []config.Service // at its addresses
}

// Offer is whether this node offers the addresses of an [[anycast]] block to the routers.
type Offer struct {
	State api.AnycastState `json:"state"`
	Since time.Time        `json:"since"`
	// Why is what keeps the addresses away. If they are offered, it is what would do so without keep_if_all_down.
	Why string `json:"why,omitempty"`
	// Cause is the kind of Why.
	Cause api.Cause `json:"cause,omitempty"`
	// Failed is true if Why is a failure, and not a plan or a wait.
	Failed bool `json:"failed,omitempty"`
	// Until is when the node stops accepting packets for withdrawn addresses. It is zero unless they linger.
	Until time.Time `json:"until,omitzero"`
}

// ErrStopping is the answer to a request that would change a node that stops.
var ErrStopping = errors.New("haldir is stopping")

// Clone returns a view that may be used outside the loop.
func (v View) Clone() View {
	// The other fields are replaced, never changed.
	v.Roles = maps.Clone(v.Roles)
	v.Decisions = maps.Clone(v.Decisions)
	v.Removed = slices.Clone(v.Removed)
	v.Pools = maps.Clone(v.Pools)
	return v
}

// AwaitChange waits until the view may be outdated.
func (v View) AwaitChange(ctx context.Context) error {
	select {
	case <-v.Changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// noRouter stands for a virtual router that is not configured.
var noRouter config.VRRP

// InForce returns the settings that apply to a virtual router, even if a reload has removed it. They are empty if
// there are none.
func (v View) InForce(router string) *config.VRRP {
	for i := range v.Removed {
		removed := &v.Removed[i].Router
		if removed.Name == router && v.Roles[router].Holds() {
			return removed
		}
	}
	if configured := v.Router(router); configured != nil {
		return configured
	}
	return &noRouter
}

// RoleOf returns the role of a block. The block's IPv4 and IPv6 routers have the same role.
func (v View) RoleOf(block *config.VRRP) desired.Role {
	return v.Roles[config.RouterName(block.Name, block.Six())]
}

// IsMaster reports whether this node is master of a router.
func (v View) IsMaster(router config.VRRP) bool { return v.Roles[router.Name].State == vrrp.Master }

// Ineligible returns why a router should not be master; empty if there is no such reason.
func (v View) Ineligible(router string) vrrp.Reason {
	p, known := v.Priorities[router]
	switch {
	case v.Maintenance != nil:
		return vrrp.ReasonMaintenance
	case !known:
		return ""
	}
	return p.IneligibleReason()
}

// Situation returns what the policy needs to know of a router on this node. The caller adds what it knows of the master.
func (v View) Situation(router string) policy.Situation {
	role := v.Roles[router]
	settings := v.settings[router]
	if len(v.Peers) == 0 { // keepalived does not relay, so each quick return would cut the connections again
		settings.PauseTimeout = 0
	}
	return policy.Situation{
		Now:      v.Now,
		Order:    role.Order(),
		Settings: settings,
		Node: policy.Node{
			State:      role.State,
			Since:      role.Since,
			Priority:   cmp.Or(v.Priorities[router].Priority, settings.Priority),
			Ineligible: v.Ineligible(router),
			Stalled:    role.Reason == vrrp.ReasonStalled,
			Silent:     role.Silent,
			Unsure:     v.Priorities[router].Unsure,
		},
	}
}

// Wait returns why this node has not replaced the master of a router, as of a time. It is zero if no operator would
// expect that.
func (v View) Wait(router string, at time.Time) peermsg.Wait {
	d := v.Decisions[router]
	switch {
	case d.Reason == policy.Worse:
		return peermsg.Wait{Reason: string(d.Reason), Loss: d.Loss}
	case d.Action == policy.Stay, d.Action == policy.GiveWay, d.Delay == 0:
		return peermsg.Wait{}
	}
	// After the delay, the election takes as long as that after a crash.
	takeover := d.At().Add(3 * v.InForce(router).Interval)
	return peermsg.Wait{Reason: string(d.Reason), TakeoverInMS: takeover.Sub(at).Milliseconds()}
}

// Alive returns the peers that are not silent.
func (v View) Alive() []peermsg.Peer {
	return slicesx.Filter(v.Peers, func(p peermsg.Peer) bool { return !p.Silent(v.Now) })
}

// HeardIn reports whether the list contains the same director process as p, in an entry that is not silent.
func HeardIn(list []peermsg.Peer, p peermsg.Peer, now time.Time) bool {
	return slices.ContainsFunc(list, func(q peermsg.Peer) bool {
		return q.RunID == p.RunID && !q.Silent(now)
	})
}
