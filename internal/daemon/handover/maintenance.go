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
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// StillNeeded is the reason to refuse a maintenance if no other node can take over.
const StillNeeded = "this node is still needed"

// wouldPreempt is the reason to refuse the end of a maintenance.
const wouldPreempt = "this node is meant to take over, but clients would be worse off"

var endPostponed = problems.Kind{
	Log:    "the time of the maintenance is over, but it continues",
	Level:  slog.LevelWarn,
	Before: "the time of the maintenance is over, but it continues: ",
	After:  phrase.Remedy("fix that, or run haldir maintenance off --force"),
}

// Validate returns a request with a reason that is safe to store, or why the request is wrong.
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
	request.Reason = safetext.Line(request.Reason, api.MaxReason)
	return request, nil
}

// Maintenance switches the maintenance of this node on or off.
func (p *Procedures) Maintenance(ctx context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
	request, err := Validate(request)
	if err != nil {
		return api.MaintenanceResult{}, err
	}
	if request.On {
		return p.maintenanceOn(ctx, request)
	}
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

// whyNotRejoin returns the virtual routers whose clients would be worse off after the end of the maintenance.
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

// awaitStart waits for the turn of a maintenance and for the end of the elections, unless the maintenance is switched
// off before.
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

// EndOverdue ends a maintenance whose time is over, in the background. It must be called once a second, so that a
// failed or refused attempt is repeated.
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

// maintenanceOn hands over all virtual routers, and then excludes this node from the election. The file is written
// before the handover, so that a full disk changes nothing. It takes effect only afterwards: if the director crashes
// before, the node stays in the election.
func (p *Procedures) maintenanceOn(
	ctx context.Context, request api.MaintenanceRequest,
) (result api.MaintenanceResult, err error) {
	s, release, err := p.awaitStart(ctx, request.Force)
	if err != nil {
		return result, err
	}
	defer release()
	next := &api.Maintenance{Since: s.Now, By: api.CallerOf(ctx), Reason: request.Reason}
	if request.For > 0 {
		next.Until = next.Since.Add(request.For.Duration())
	}
	if s.Maintenance != nil {
		next.Since = s.Maintenance.Since // only the reason and the end change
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

	file, err := statefile.Stage(p.state.Path(MaintenanceFile), next)
	if err != nil {
		return result, fmt.Errorf("nothing was changed: %w", err)
	}
	if len(masters) > 0 {
		result.Handovers, err = p.handOver(ctx, masters)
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

// enterMaintenance takes this node out of the election. If this node has just become master and no other node takes
// over, the maintenance ends again, unless force is set.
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

// refuse returns the result of a maintenance that is refused because of some virtual routers.
func refuse(r api.MaintenanceResult, because []api.Handover) api.MaintenanceResult {
	return api.MaintenanceResult{Refused: StillNeeded, Handovers: append(r.Handovers, because...)}
}

// masterAgain returns the virtual routers of which this node is master now, according to the speaker.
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
	// electionInterval is how often awaitElection checks whether the elections are over, if nothing changes.
	electionInterval = 50 * time.Millisecond
	// shortFailure is how long awaitElection waits for a failed link to come back. After that this node
	// cannot become master, so it is not needed.
	shortFailure = 3 * time.Second
	// replacedIntervals is after how many advert intervals every backup has replaced a silent master. The additional
	// interval covers the longest skew time.
	replacedIntervals = vrrpstate.MasterDownIntervals + 1
)

// awaitElection returns the state of the node once the elections are over, or at once if force is set. Just after a
// start or a short link failure, this node may not be master yet, although no other node can be.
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

// forgetSilentMasters keeps in a snapshot only the masters that still advertise, if nothing else is known of the
// other nodes.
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

// joinedSince reports whether a virtual router has joined the election since a snapshot, according to the speaker.
// That happens just after a tracker has come up.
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

// electing reports whether this node might still win an ongoing election of a virtual router.
func (s *Snapshot) electing() bool {
	return s.Maintenance == nil && slices.ContainsFunc(s.Own, s.mightWin)
}

// mightWin reports whether the election of one virtual router is ongoing, and this node might still win it.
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

// unservedRouters returns a problem for each virtual router that no other node is known to serve, while only a tracker
// keeps this node out of its election. That tracker may be about to come up.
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

// servedElsewhere reports whether another node is master of a virtual router, or can be. A master that sends only
// adverts, such as keepalived, counts while it advertises, if no other director was ever heard.
func (s *Snapshot) servedElsewhere(router string) bool {
	if len(s.Peers) == 0 {
		return len(s.Masters) > 0
	}
	return s.elsewhere(router, func(member eligibility.Member, hindrances eligibility.Hindrances) bool {
		// Only ineligibility counts. This node does not serve, so clients cannot be worse off with the other one.
		return member.Master || len(hindrances.Ineligible()) == 0
	})
}

// elsewhere reports whether a condition holds for a virtual router on another director that is neither silent nor
// leaving.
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

// exclude starts a maintenance, or ends it if m is nil.
func (p *Procedures) exclude(ctx context.Context, m *api.Maintenance) error {
	if err := p.node.Exclude(ctx, m); err != nil {
		return err
	}
	p.env.Problems.Set(maintenanceUnknown, nil)
	p.env.Problems.Set(endPostponed, nil)
	return nil
}

// awaitMaintenance waits until no virtual router is in an election and no anycast address lingers, and verifies that.
// It returns the virtual routers that now have no master, because this node left them and no other node took over.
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

// isAnycast reports whether an address of the host is a configured anycast address.
func (s *Snapshot) isAnycast(a netif.PresentAddress) bool {
	for _, block := range s.Config.Anycast {
		if block.Interface == a.Interface && slices.Contains(block.Addresses, a.Prefix.Addr()) {
			return true
		}
	}
	return false
}

// anycastAddresses returns the value of api.MaintenanceResult.Anycast.
func anycastAddresses(c *config.Config) (all []netip.Addr) {
	for _, block := range c.Anycast {
		all = append(all, block.Addresses...)
	}
	return all
}

// maintenanceOff removes the maintenance file, returns this node to the election, and reads the result back.
func (p *Procedures) maintenanceOff(ctx context.Context) (result api.MaintenanceResult, err error) {
	s, err := p.runningSnapshot(ctx)
	if err != nil {
		return result, err
	}
	// A file that could not be read might exist, so maintenance might be on.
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
