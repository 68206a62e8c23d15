package handover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// StillNeeded is the reason given for refusing "maintenance on" when no other node can take over.
const StillNeeded = "this node is still needed"

// wouldPreempt is the reason given for refusing "maintenance off" when this node would take over and serve clients
// worse.
const wouldPreempt = "this node is meant to take over, but clients would be worse off"

// endPostponed is the problem that's reported when a timed maintenance has expired but can't end safely.
var endPostponed = problems.Kind{
	Log:    "the time of the maintenance is over, but it continues",
	Level:  slog.LevelWarn,
	Before: "the time of the maintenance is over, but it continues: ",
	After:  phrase.Remedy("fix that, or run haldir maintenance off --force"),
}

// Validate checks a maintenance request and returns it with its Reason sanitized for storage. If the request is
// invalid, the error wraps api.ErrInvalid.
func Validate(request api.MaintenanceRequest) (api.MaintenanceRequest, error) {
	if len(request.Reason) > api.MaxReason {
		return request, fmt.Errorf("%w: the reason has %d octets, more than %d",
			api.ErrInvalid, len(request.Reason), api.MaxReason)
	}
	offWithDuration := !request.On && request.For != 0
	if request.For < 0 || offWithDuration {
		return request, fmt.Errorf("%w: only a maintenance that is switched on can have a duration, "+
			"which must be positive", api.ErrInvalid)
	}
	if !request.On && request.Linger != nil {
		return request, api.Invalid("only a maintenance that is switched on can have a linger")
	}
	request.Reason = safetext.Line(request.Reason, api.MaxReason)
	return request, validateLinger(request.Linger)
}

// Maintenance turns this node's maintenance mode on or off. Unless the request is forced, it refuses if clients would
// be worse off, and gives the reason in the result's Refused field rather than as an error.
func (p *Procedures) Maintenance(ctx context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
	request, err := Validate(request)
	if err != nil {
		return api.MaintenanceResult{}, err
	}
	if request.On {
		return p.maintenanceOn(ctx, request)
	}
	// Cancel any waiting "maintenance on" first, because it may be holding the lock.
	p.pending.callOff()
	release, err := p.TakeTurn(ctx)
	if err != nil {
		return api.MaintenanceResult{}, err
	}
	defer release()
	if !request.Force {
		problems, err := p.whyNotRejoin(ctx)
		if err != nil {
			return api.MaintenanceResult{}, err
		}
		if len(problems) > 0 {
			return api.MaintenanceResult{Refused: wouldPreempt, Handovers: problems}, nil
		}
	}
	return p.maintenanceOff(ctx)
}

// whyNotRejoin returns a problem for each virtual router whose clients would be worse off if this node left maintenance
// mode.
func (p *Procedures) whyNotRejoin(ctx context.Context) ([]api.Handover, error) {
	s, err := p.runningSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if s.Maintenance == nil {
		return nil, nil
	}
	if s, err = p.awaitChecks(ctx, s); err != nil {
		return nil, err
	}
	return s.judge().checkRejoining(), nil
}

// awaitStart waits until a "maintenance on" request can start: no other operation is running and, unless force is set,
// the elections are over. Without force, a master also waits for pending health checks; see awaitChecks. On success,
// the caller holds the TakeTurn lock and must call release. It returns ErrCalledOff if "maintenance off" arrives during
// the wait.
func (p *Procedures) awaitStart(ctx context.Context, force bool) (s Snapshot, release func(), err error) {
	ctx, leave := p.pending.enter(ctx)
	defer leave()
	release, err = p.TakeTurn(ctx)
	if err != nil {
		return s, nil, orCalledOff(ctx, err)
	}

	s, err = p.awaitElection(ctx, force)
	if err == nil && !force && s.isAnyMaster() {
		s, err = p.awaitChecks(ctx, s)
	}
	if err != nil {
		release()
		return s, nil, orCalledOff(ctx, err)
	}
	return s, release, nil
}

// isAnyMaster reports whether this node is master of any virtual router.
func (s *Snapshot) isAnyMaster() bool { return slices.ContainsFunc(s.Routers, s.IsMaster) }

// EndOverdue ends maintenance mode in the background if m has expired. The director must call it once a second, so that
// an attempt that fails or is refused gets retried.
func (p *Procedures) EndOverdue(m *api.Maintenance, now time.Time) {
	overdue := m != nil && timex.Reached(m.Until, now)
	if !overdue || p.Busy() {
		return
	}
	p.env.Go(func() {
		ctx := p.env.As("haldir, because its time is over")
		result, err := p.Maintenance(ctx, api.MaintenanceRequest{On: false})
		if err != nil {
			p.env.Log.Error("cannot end the maintenance; retrying", "error", err)
		} else if result.Refused != "" {
			first := result.Handovers[0]
			p.env.Problems.Set(endPostponed, fmt.Errorf("%s: %s", first.Router, first.Problem))
		}
	})
}

// maintenanceOn hands over all virtual routers and then takes this node out of the election.
//
// The maintenance file is staged before the handover, so that a full disk makes the request fail before anything has
// moved. It's only committed afterward, so if the director crashes in between, the node stays in the election.
func (p *Procedures) maintenanceOn(
	ctx context.Context, request api.MaintenanceRequest,
) (result api.MaintenanceResult, err error) {
	s, release, err := p.awaitStart(ctx, request.Force)
	if err != nil {
		return result, err
	}
	defer release()
	next := &api.Maintenance{Since: s.Now, By: api.CallerOf(ctx), Reason: request.Reason}
	asked := journal.Request{Command: "maintenance", By: next.By.String(), Reason: next.Reason}
	defer p.announce(command{Request: asked})()
	if request.For > 0 {
		next.Until = next.Since.Add(request.For.Duration())
	}
	if s.Maintenance != nil {
		next.Since = s.Maintenance.Since // already in maintenance, so only the reason and end time change
	}

	needsSuccessor := !request.Force && s.Maintenance == nil
	var masters []config.VRRP
	if needsSuccessor && s.isAnyMaster() {
		masters, result.Refused, _ = s.mastersToHandOver(nil)
		if result.Refused != "" {
			return result, nil
		}
		if _, problems := s.judge().withSuccessor(masters); len(problems) > 0 {
			return refuse(result, problems), nil
		}
	}
	if request.Force {
		p.WarnOfLosses(s, s.Routers)
	}
	unserved := s.unservedRouters()
	if needsSuccessor && len(unserved) > 0 {
		return refuse(result, unserved), nil
	}

	endOrder, err := p.OrderLinger(ctx, s.Config.Node, request.Linger)
	if err != nil {
		return result, err
	}
	defer endOrder()
	file, err := statefile.Stage(p.state.Path(MaintenanceFile), next)
	if err != nil {
		return result, fmt.Errorf("nothing was changed: %w", err)
	}
	if len(masters) > 0 {
		result.Handovers, err = p.handOver(ctx, masters, initiatorOf(request.Force))
	}
	var regained []api.Handover
	if err == nil && needsSuccessor && allDone(result.Handovers) {
		// The other node may have entered maintenance as well, and handed over to this one.
		regained, err = p.masterAgain(ctx)
	}
	if err != nil {
		discardErr := file.Discard()
		return result, fmt.Errorf("not in maintenance: %w", errors.Join(err, discardErr))
	}
	if !allDone(result.Handovers) || len(regained) > 0 {
		return refuse(result, regained), file.Discard()
	}

	if err := file.Commit(); err != nil {
		return result, fmt.Errorf("not in maintenance: %w", err)
	}
	return p.enterMaintenance(ctx, next, result, request.Force)
}

// enterMaintenance takes this node out of the election and waits for that to take effect. If this node had become
// master in the meantime and no other node takes over, it turns maintenance mode off again and returns a refusal,
// unless force is set.
func (p *Procedures) enterMaintenance(
	ctx context.Context, m *api.Maintenance, result api.MaintenanceResult, force bool,
) (api.MaintenanceResult, error) {
	if err := p.exclude(ctx, m); err != nil {
		return result, err
	}
	result.Maintenance = m
	orphaned, err := p.awaitMaintenance(ctx, &result)
	if err != nil {
		return result, err
	}
	if force || len(orphaned) == 0 {
		return result, nil
	}
	_, err = p.maintenanceOff(ctx)
	return refuse(result, orphaned), err
}

// refuse turns r into a refusal of "maintenance on" with the reason StillNeeded. It keeps the handovers in r and adds
// the virtual routers that caused the refusal.
func refuse(r api.MaintenanceResult, because []api.Handover) api.MaintenanceResult {
	return api.MaintenanceResult{Refused: StillNeeded, Handovers: append(r.Handovers, because...)}
}

// masterAgain asks the speaker which virtual routers this node is master of, and returns a problem for each. It's
// called after handing everything over, to catch routers that have come back.
func (p *Procedures) masterAgain(ctx context.Context) (master []api.Handover, err error) {
	state, err := p.node.SpeakerState(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range state.Routers {
		if r.State == vrrp.Master {
			master = append(master, api.Handover{Router: r.Name, Problem: "this node became master in the meantime"})
		}
	}
	return master, nil
}

const (
	// electionInterval is how often awaitElection rechecks whether the elections are over while the node's state
	// doesn't change.
	electionInterval = 50 * time.Millisecond
	// shortFailure is how long awaitElection waits for a failed link to come back. After that, it assumes that this
	// node can't become master and so isn't needed.
	shortFailure = 3 * time.Second
	// replacedIntervals is the number of advert intervals after which any backup will have replaced a silent master.
	// The extra interval covers the longest possible skew time.
	replacedIntervals = vrrpstate.MasterDownIntervals + 1
)

// awaitElection waits until no election that this node might win is in progress, and returns the node's state. With
// force, it returns immediately. Maintenance has to wait for this because, just after startup or a short link failure,
// this node may not be master yet even though it's the only one that can be.
func (p *Procedures) awaitElection(ctx context.Context, force bool) (Snapshot, error) {
	for {
		s, err := p.runningSnapshot(ctx)
		if err != nil {
			return s, err
		}
		if force {
			return s, nil
		}
		if err := p.forgetSilentMasters(ctx, &s); err != nil {
			return s, err
		}
		if !s.electing() {
			joined, err := p.joinedSince(ctx, &s)
			if err != nil {
				return s, err
			}
			if !joined {
				return s, nil
			}
		}
		select {
		case <-s.Changed:
		case <-time.After(electionInterval):
		case <-ctx.Done():
			return s, fmt.Errorf("waiting for the end of the election: %w", ctx.Err())
		}
	}
}

// forgetSilentMasters reduces s.Masters to the masters that are still sending adverts. It only does so if no other
// node's status messages are known, because adverts are then the only sign that another node can serve.
func (p *Procedures) forgetSilentMasters(ctx context.Context, s *Snapshot) error {
	if len(s.Peers) > 0 || len(s.Masters) == 0 {
		return nil
	}
	state, err := p.node.SpeakerState(ctx)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	s.Masters = nil
	for _, r := range state.Routers {
		if r.Heard == nil {
			continue
		}
		replacedAfter := replacedIntervals * r.Heard.Interval
		if r.Heard.Age <= replacedAfter {
			s.Masters = append(s.Masters, r.Heard.From)
		}
	}
	return nil
}

// joinedSince asks the speaker whether any virtual router has joined the election since the snapshot s was taken. That
// happens just after a tracker comes up.
func (p *Procedures) joinedSince(ctx context.Context, s *Snapshot) (bool, error) {
	aboutToJoin := func(router string) bool {
		return s.Roles[router].State == vrrp.Init && s.Ineligible(router) == ""
	}
	mayJoin := func(r vrrp.RouterConfig) bool { return aboutToJoin(r.Name) }
	if !slices.ContainsFunc(s.Own, mayJoin) {
		return false, nil
	}
	state, err := p.node.SpeakerState(ctx)
	if err != nil {
		return false, fmt.Errorf("nothing was changed: %w", err)
	}
	takesPart := func(r vrrp.RouterStatus) bool {
		return r.State != vrrp.Init && aboutToJoin(r.Name)
	}
	return slices.ContainsFunc(state.Routers, takesPart), nil
}

// electing reports whether any virtual router has an election in progress that this node might still win.
func (s *Snapshot) electing() bool {
	return s.Maintenance == nil && slices.ContainsFunc(s.Own, s.mightWin)
}

// mightWin reports whether r's election is still in progress and this node might win it.
func (s *Snapshot) mightWin(r vrrp.RouterConfig) bool {
	role := s.Roles[r.Name]
	if role.State == vrrp.Init && s.Ineligible(r.Name) == vrrp.ReasonWaiting {
		return !s.servedElsewhere(r.Name)
	}
	if role.State == vrrp.Init {
		justFailed := s.Now.Sub(role.Since) < shortFailure
		return s.Ineligible(r.Name) == "" && justFailed
	}
	awaitsMaster := role.State == vrrp.Backup && !role.Master.IsValid()
	if !awaitsMaster {
		return false
	}
	end := role.ElectionEnd(s.InForce(r.Name))
	started := role.Reason == vrrp.ReasonStart || role.Reason == vrrp.ReasonEligible
	isMaster := func(member eligibility.Member, _ eligibility.Hindrances) bool { return member.Master }
	if started && s.elsewhere(r.Name, isMaster) {
		return false // this node would only preempt that master
	}
	if len(s.Peers) > 0 && !s.servedElsewhere(r.Name) {
		end = end.Add(shortFailure) // on a busy host, the result of the election arrives late
	}
	return s.Now.Before(end)
}

// unservedRouters returns a problem for each virtual router that no other node is known to be able to serve, and for
// which only a tracker makes this node ineligible. This node still counts as needed there, because the tracker may be
// about to come up.
func (s *Snapshot) unservedRouters() (problems []api.Handover) {
	for _, r := range s.Own {
		role := s.Roles[r.Name]
		ineligibleByTracker := role.State == vrrp.Init && s.Ineligible(r.Name) == vrrp.ReasonTracker
		if ineligibleByTracker && !s.servedElsewhere(r.Name) {
			problems = append(problems, api.Handover{
				Router:  r.Name,
				Problem: "no other node is known to be able to serve",
			})
		}
	}
	return problems
}

// servedElsewhere reports whether another node is master of the named virtual router or could become master. If no
// other node's status messages have been heard, a master that only sends adverts (such as keepalived) counts for as
// long as it advertises.
func (s *Snapshot) servedElsewhere(router string) bool {
	if len(s.Peers) == 0 {
		return len(s.Masters) > 0
	}
	return s.elsewhere(router, func(member eligibility.Member, hindrances eligibility.Hindrances) bool {
		// Only ineligibility counts. This node isn't serving, so clients can't be worse off with the other node.
		return member.Master || len(hindrances.Ineligible()) == 0
	})
}

// elsewhere reports whether the predicate holds is true for any other node that takes part in the named virtual router.
// It skips nodes that are silent or leaving.
func (s *Snapshot) elsewhere(router string, holds func(eligibility.Member, eligibility.Hindrances) bool) bool {
	facts := s.Inputs.Facts()
	r := facts.Router(router)
	for _, member := range r.Members {
		alive := slices.ContainsFunc(s.Alive(), func(p peermsg.Peer) bool { return p.Node == member.Node })
		if !alive || member.Node == s.Config.Node || member.Leaving {
			continue
		}
		if holds(member, facts.Hindrances(r, member)) {
			return true
		}
	}
	return false
}

// exclude turns maintenance mode on in the director, or off if m is nil, and clears the problems reported about the
// previous state. It doesn't touch the maintenance file.
func (p *Procedures) exclude(ctx context.Context, m *api.Maintenance) error {
	if err := p.node.Exclude(ctx, m); err != nil {
		return err
	}
	p.env.Problems.Set(maintenanceUnknown, nil)
	p.env.Problems.Set(endPostponed, nil)
	return nil
}

// awaitMaintenance waits until all virtual routers have left the election and no anycast VIP is lingering. It then
// verifies this with the speaker and the kernel, and fills in result. It returns the virtual routers that are left
// without a master because this node resigned and no other node took over.
func (p *Procedures) awaitMaintenance(
	ctx context.Context, result *api.MaintenanceResult,
) (orphaned []api.Handover, err error) {
	limited, cancel := context.WithTimeout(ctx, api.HandoverBound-slack)
	defer cancel()
	began := time.Now()
	s, err := p.awaitRoles(limited, func(s Snapshot) bool {
		for _, role := range s.Roles {
			if role.State != vrrp.Init || role.Holds() {
				return false
			}
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("in maintenance from now on, "+
			"but waiting until all virtual routers have left the election: %w", err)
	}
	state, err := p.node.SpeakerState(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading back the maintenance: %w", err)
	}
	result.Done = true
	for _, r := range state.Routers {
		excluded := r.State == vrrp.Init && r.Ineligible != ""
		result.Done = result.Done && excluded
		role := s.Roles[r.Name]
		if role.Reason == vrrp.ReasonHandoverTimeout && role.Since.After(began) {
			orphaned = append(orphaned, api.Handover{Router: r.Name, Problem: "no other node took over"})
		}
	}

	result.Anycast = anycastAddresses(s.Config)
	if len(result.Anycast) == 0 {
		return orphaned, nil
	}
	result.NoRouters = len(s.Own) == 0
	present, err := p.host.Addresses(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading back the maintenance: %w", err)
	}
	lingering := slices.ContainsFunc(present, s.isAnycast)
	result.Done = result.Done && !lingering
	return orphaned, nil
}

// isAnycast reports whether an address on one of this host's interfaces is a configured anycast VIP.
func (s *Snapshot) isAnycast(a netif.PresentAddress) bool {
	for _, block := range s.Config.Anycast {
		if block.Interface == a.Interface && slices.Contains(block.Addresses, a.Prefix.Addr()) {
			return true
		}
	}
	return false
}

// anycastAddresses returns all the anycast VIPs in a config, for api.MaintenanceResult.Anycast.
func anycastAddresses(c *config.Config) (all []netip.Addr) {
	for _, block := range c.Anycast {
		all = append(all, block.Addresses...)
	}
	return all
}

// maintenanceOff removes the maintenance file, returns this node to the election, and asks the speaker whether that
// worked. The caller must hold the TakeTurn lock.
func (p *Procedures) maintenanceOff(ctx context.Context) (result api.MaintenanceResult, err error) {
	s, err := p.runningSnapshot(ctx)
	if err != nil {
		return result, err
	}
	// If the maintenance file couldn't be read at startup, it might exist, so don't claim that maintenance was off.
	known := p.env.Problems.Err(maintenanceUnknown) == nil
	result.WasOff = known && s.Maintenance == nil
	if err := statefile.Remove(p.state.Path(MaintenanceFile)); err != nil {
		return result, fmt.Errorf("nothing was changed: %w", err)
	}
	if err := p.exclude(ctx, nil); err != nil {
		return result, err
	}
	state, err := p.node.SpeakerState(ctx)
	if err != nil {
		return result, fmt.Errorf("reading back the end of the maintenance: %w", err)
	}
	result.Anycast = anycastAddresses(s.Config)
	result.NoRouters = len(s.Own) == 0 && len(s.Config.Anycast) > 0
	excluded := func(r vrrp.RouterStatus) bool { return r.Ineligible == vrrp.ReasonMaintenance }
	result.Done = !slices.ContainsFunc(state.Routers, excluded)
	return result, nil
}
