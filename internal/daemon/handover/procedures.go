// Package handover moves roles between the nodes on purpose: for a failover, a failback, a maintenance or a stop, and
// when a master offers its role to a better node. Its procedures wait for the network, so they run outside the
// director's loop, one at a time. Each reads its result back before it reports success.
package handover

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

// slack is added to the time that a request waits for the end of its handovers.
const slack = 5 * time.Second

// Node is what the procedures need of the director. The methods that change something fail with nodeview.ErrStopping if
// the node stops.
type Node interface {
	// Snapshot returns the present state.
	Snapshot(ctx context.Context) (Snapshot, error)
	// Leave begins to move the resources of some blocks to a successor, also while the node stops. The function
	// endLeave ends that.
	Leave(ctx context.Context, blocks []string, l resource.Leave) (endLeave func(), err error)
	// CopyConnections sends the table of IPVS to the other nodes, if the connection sync is configured. It waits for a
	// limited time, and returns why the copy is not complete.
	CopyConnections(ctx context.Context) error
	// CountConnections counts the open connections of routers, by name.
	CountConnections(ctx context.Context, routers []config.VRRP) (map[string]linger.Open, error)
	// Resign makes the speaker hand routers over.
	Resign(ctx context.Context, routers []string) error
	// Reclaim makes the speaker preempt the master of routers that it has handed over.
	Reclaim(ctx context.Context, routers []string) error
	// ForcePreemption makes routers preempt without delay, whatever their configuration is, until the function undo is
	// called.
	ForcePreemption(ctx context.Context, routers []string) (undo func(), err error)
	// Exclude keeps this node out of all elections. A nil argument ends that.
	Exclude(ctx context.Context, m *api.Maintenance) error
	// Withdraw withdraws the anycast addresses until a time, because the host shuts down.
	Withdraw(ctx context.Context, until time.Time) error
	// AwaitHost waits until the host has followed the present roles.
	AwaitHost(ctx context.Context) (apply.Outcome, error)
	// SpeakerState reads the state of the routers from the speaker.
	SpeakerState(ctx context.Context) (speaker.State, error)
}

// Host reads the result of a handover from the kernel and the network. apply.Host describes the methods.
type Host interface {
	Addresses(ctx context.Context) ([]netif.PresentAddress, error)
	Links(ctx context.Context) ([]netif.Link, error)
	Claimants(
		ctx context.Context, ifname string, addresses []netip.Addr, wait time.Duration,
	) (map[netip.Addr]string, error)
}

// Snapshot is the state of the node at one moment.
type Snapshot struct {
	nodeview.View
	Inputs    eligibility.Inputs         // with only the directors that this node trusts
	Resources map[string]resource.Report // by block name
	Lingers   linger.State
	// Announced is, by router, the time since which another station has announced all its addresses.
	Announced map[string]time.Time
}

// Procedures moves the roles of one node. It is safe for concurrent use.
type Procedures struct {
	node    Node
	host    Host
	env     nodeview.Env
	state   *statefile.Folder
	turn    syncx.Turn // a lock that the running procedure holds
	pending pendingRequests
}

// New returns the procedures of a node. The folder state outlives a reboot.
func New(n Node, host Host, state *statefile.Folder, env nodeview.Env) *Procedures {
	return &Procedures{node: n, host: host, env: env, state: state, turn: syncx.NewTurn()}
}

// TakeTurn waits until no procedure runs, and keeps others waiting until the function release is called.
func (p *Procedures) TakeTurn(ctx context.Context) (release func(), err error) {
	if err := p.turn.Take(ctx); err != nil {
		return nil, fmt.Errorf("waiting for another operation: %w", err)
	}
	return p.turn.Release, nil
}

// Busy reports whether a procedure runs.
func (p *Procedures) Busy() bool { return p.turn.Taken() }

// runningSnapshot returns the state of the node. It fails with nodeview.ErrStopping if the node is stopping.
func (p *Procedures) runningSnapshot(ctx context.Context) (Snapshot, error) {
	s, err := p.node.Snapshot(ctx)
	if err == nil && s.Stopping {
		err = nodeview.ErrStopping
	}
	return s, err
}

// await waits until done returns true for the state of the node.
func (p *Procedures) await(ctx context.Context, done func(Snapshot) bool) (Snapshot, error) {
	for {
		s, err := p.node.Snapshot(ctx)
		if err != nil {
			return s, err
		}
		if done(s) {
			return s, nil
		}
		if err := s.AwaitChange(ctx); err != nil {
			return s, err
		}
	}
}

// awaitRoles waits until done returns true for the state of the node, and then until the host has followed.
func (p *Procedures) awaitRoles(ctx context.Context, done func(Snapshot) bool) (Snapshot, error) {
	s, err := p.await(ctx, done)
	if err == nil {
		_, err = p.node.AwaitHost(ctx)
	}
	return s, err
}

// awaitMoves waits until the function moved returns true for the role of each router, and then until the host has
// followed. The result times maps each router to the time at which it moved.
func (p *Procedures) awaitMoves(
	ctx context.Context, routers []config.VRRP, timeout time.Duration, moved func(desired.Role) bool,
) (times map[string]time.Time, last Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	times = make(map[string]time.Time)
	last, err = p.awaitRoles(ctx, func(s Snapshot) bool {
		for _, name := range namesOf(routers) {
			_, recorded := times[name]
			if !recorded && moved(s.Roles[name]) {
				times[name] = s.Now
			}
		}
		return len(times) == len(routers)
	})
	if err != nil {
		err = fmt.Errorf("waiting for the roles: %w", err)
	}
	return times, last, err
}

func namesOf(routers []config.VRRP) []string {
	return slicesx.Map(routers, func(v config.VRRP) string { return v.Name })
}

// allDone reports whether all handovers have succeeded.
func allDone(all []api.Handover) bool {
	failed := func(h api.Handover) bool { return h.Problem != "" }
	return !slices.ContainsFunc(all, failed)
}

// Timeout returns how long the speaker may take to hand some routers over.
func Timeout(routers []config.VRRP) (timeout time.Duration) {
	for i := range routers {
		timeout = max(timeout, vrrp.HandoverBound(routers[i].Interval))
	}
	return timeout
}
