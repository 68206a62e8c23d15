// Package handover moves VIPs between the nodes on purpose. It implements haldir failover, failback and maintenance,
// prepares for a stop or a reboot, and carries out the handovers that a master starts on its own.
//
// Each of these operations is a "procedure": a method of [Procedures] that waits for the network and therefore runs
// outside the director's loop. A procedure reads the node's state as a [Snapshot] and acts through the [Node]
// interface. A lock called the "turn" lets only one handover, failback or maintenance change run at a time.
// [Procedures.PrepareStop] and the withdrawal of anycast VIPs for a shutdown don't wait for it.
//
// # The steps of a handover
//
//   - Compare the nodes, and refuse if the successor (the node that would become master) can't take over or would serve
//     clients worse. See the type judge.
//   - Wait until the successor has been backup for a moment, and send it the IPVS connection table.
//   - Move the resources, which are cloud addresses and systemd units. Package resource calls this phase a "leave".
//   - Tell the speaker to resign. If no other node takes over, this node stays master.
//   - Read the result back from the speaker, the kernel and the network before reporting success.
//
// If no host answers for a VIP afterward, this node takes the VIPs back where it can. If the successor turns out to be
// the worse node, it hands them back itself; see policy.Outclassed.
//
// In this package, "router" means a virtual router, and "block" means the [[vrrp]] table that defines it.
// docs/reference/pair.md describes the behavior that operators see.
package handover

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

// slack is a safety margin for the timeouts with which a request waits for its handovers to finish.
const slack = 5 * time.Second

// Node is the interface through which handovers read and change the director's state. Resign, Reclaim, Exclude and
// Withdraw return nodeview.ErrStopping while haldir is stopping.
type Node interface {
	// Snapshot returns a copy of the node's current state.
	Snapshot(ctx context.Context) (Snapshot, error)
	// Leave starts moving the cloud addresses and systemd units of the named [[vrrp]] blocks off this node. It also
	// works while haldir is stopping. Call endLeave when the handover is over, whether or not it succeeded.
	Leave(ctx context.Context, blocks []string, l resource.Leave) (endLeave func(), err error)
	// CopyConnections sends the IPVS connection table to the other nodes, if the connection sync is configured. It only
	// waits for a limited time, and returns an error if the copy is incomplete.
	CopyConnections(ctx context.Context) error
	// CountConnections counts the open connections to each virtual router's VIPs. The result is keyed by router name.
	CountConnections(ctx context.Context, routers []config.VRRP) (map[string]linger.Open, error)
	// AskProxies makes the nodes request their proxies' pages now, and returns the round that will have the results.
	AskProxies(ctx context.Context) (round int64, err error)
	// Resign tells the speaker to hand the named virtual routers over to another node. It doesn't wait for the result.
	Resign(ctx context.Context, routers []string, by peermsg.Initiator) error
	// Reclaim tells the speaker to preempt the master of the named virtual routers, even though this node handed them
	// over earlier.
	Reclaim(ctx context.Context, routers []string) error
	// ForcePreemption makes the named virtual routers preempt immediately, regardless of preempt and preempt_delay,
	// until undo is called.
	ForcePreemption(ctx context.Context, routers []string) (undo func(), err error)
	// OrderLinger publishes orders that replace the configured linger, until withdraw is called. It fails if they ask
	// for a linger and this host's kernel can't do that.
	OrderLinger(ctx context.Context, orders linger.Orders) (withdraw func(), err error)
	// Exclude puts this node into maintenance mode, which keeps it out of all elections. If m is nil, it ends
	// maintenance mode.
	Exclude(ctx context.Context, m *api.Maintenance) error
	// Withdraw withdraws the anycast VIPs and shortens lingers until the given time, because the host is shutting down.
	Withdraw(ctx context.Context, until time.Time) error
	// AwaitHost waits until the current VRRP roles have been applied to the kernel, such as by adding or removing VIPs.
	AwaitHost(ctx context.Context) (apply.Outcome, error)
	// SpeakerState asks the speaker process for the current state of its virtual routers.
	SpeakerState(ctx context.Context) (speaker.State, error)
}

// Host queries the kernel and the network, so that a handover can verify its result. See apply.Host for the methods.
type Host interface {
	Addresses(ctx context.Context) ([]netif.PresentAddress, error)
	Links(ctx context.Context) ([]netif.Link, error)
	Claimants(
		ctx context.Context, ifname string, addresses []netip.Addr, wait time.Duration,
	) (map[netip.Addr]string, error)
}

// Snapshot is a copy of the node's state at one moment, which is safe to read outside the director's loop.
type Snapshot struct {
	nodeview.View
	Inputs    eligibility.Inputs         // for comparing the nodes; includes only trusted nodes' messages
	Resources map[string]resource.Report // the state of cloud addresses and units, by [[vrrp]] block name
	// Lingers says which VIPs' connections are finishing on the old master.
	Lingers linger.State
	// Announced holds, by virtual router name, the time since which another host has announced all of that router's
	// VIPs.
	Announced map[string]time.Time
}

// Procedures carries out one node's planned VIP moves: failover, failback, maintenance and shutdown. It's safe for
// concurrent use.
type Procedures struct {
	node  Node
	host  Host
	env   nodeview.Env
	state *statefile.Folder
	turn  syncx.Turn // the lock that lets only one operation run at a time
	// pending holds the "maintenance on" requests that are still waiting to start.
	pending pendingRequests
	// current is the command that's moving VIPs, or nil. Only the holder of the turn changes it.
	current atomic.Pointer[command]
}

// New returns the Procedures for a node. The maintenance file is kept in the state directory, which must survive a
// reboot.
func New(n Node, host Host, state *statefile.Folder, env nodeview.Env) *Procedures {
	return &Procedures{node: n, host: host, env: env, state: state, turn: syncx.NewTurn()}
}

// TakeTurn waits until no other operation, such as a failover, a maintenance change or an upgrade, is running, and then
// blocks new ones until release is called.
func (p *Procedures) TakeTurn(ctx context.Context) (release func(), err error) {
	if err := p.turn.Take(ctx); err != nil {
		return nil, fmt.Errorf("waiting for another operation: %w", err)
	}
	return p.turn.Release, nil
}

// command is an operator's request to move VIPs.
type command struct {
	journal.Request
	takes bool // it makes this node master of something
}

// announce makes Request return c until done is called. The caller must hold the turn.
func (p *Procedures) announce(c command) (done func()) {
	p.current.Store(&c)
	return func() { p.current.Store(nil) }
}

// Request returns the running command that explains why a virtual router enters the state to, if there is one.
func (p *Procedures) Request(to vrrp.State) journal.Request {
	c := p.current.Load()
	if c == nil || (to == vrrp.Master && !c.takes) {
		return journal.Request{}
	}
	return c.Request
}

// Busy reports whether an operation such as a failover is running, so that TakeTurn would have to wait.
func (p *Procedures) Busy() bool { return p.turn.Taken() }

// runningSnapshot returns the node's current state, or nodeview.ErrStopping if haldir is stopping.
func (p *Procedures) runningSnapshot(ctx context.Context) (Snapshot, error) {
	s, err := p.node.Snapshot(ctx)
	if err == nil && s.Stopping {
		err = nodeview.ErrStopping
	}
	return s, err
}

// await takes a new snapshot whenever the node's state changes, and returns the first one for which done is true.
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

// awaitRoles waits until done is true for the node's state, and then until the VRRP roles have been applied to the
// kernel.
func (p *Procedures) awaitRoles(ctx context.Context, done func(Snapshot) bool) (Snapshot, error) {
	s, err := p.await(ctx, done)
	if err == nil {
		_, err = p.node.AwaitHost(ctx)
	}
	return s, err
}

// awaitMoves waits up to timeout until moved has been true for the role of each virtual router, and the roles have been
// applied to the kernel. It returns when each router was first seen to have moved, by name, and the last snapshot.
// After a timeout, times still lists the routers that did move.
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

// Timeout returns the longest time that the speaker may need to hand over the given virtual routers.
func Timeout(routers []config.VRRP) (timeout time.Duration) {
	for i := range routers {
		timeout = max(timeout, vrrp.HandoverBound(routers[i].Interval))
	}
	return timeout
}
