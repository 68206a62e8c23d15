package director

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

// maintenancePath is the file that exists while this node is in maintenance.
func maintenancePath(stateDir string) string { return filepath.Join(stateDir, "maintenance.json") }

// loadMaintenance finds out whether this node was in maintenance before a restart. Only the
// existence of the file counts, so that an operator can create an empty one. If the disk does not
// answer, this node joins the election: a pair must not lose its last master to a slow disk.
func (d *Director) loadMaintenance() {
	path := maintenancePath(d.StateDir)
	var err error
	d.maintenance, err = statefile.Within(statefile.ReadBound, func() (*api.Maintenance, error) { return readMaintenance(path) })
	if errors.Is(err, statefile.ErrStuck) {
		d.stuck = true
		err = fmt.Errorf("%s cannot be read: %w", path, err)
	}
	if err != nil {
		d.maintenanceProblem = err.Error()
		d.Log.Error("cannot find out whether this node is in maintenance", "error", err)
	}
	if d.maintenance != nil {
		d.Log.Warn("in maintenance: this node does not become master", "since", d.maintenance.Since, "by", d.maintenance.By.String(), "reason", d.maintenance.Reason)
	}
}

func readMaintenance(path string) (*api.Maintenance, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m := api.Maintenance{Since: info.ModTime()}
	if info.Size() > 0 {
		err = statefile.Load(path, &m)
		m.Reason = safetext.Line(m.Reason, api.MaxReason) // older versions saved any text
	}
	return &m, err
}

// Maintenance implements api.Backend.
func (d *Director) Maintenance(ctx context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
	if len(request.Reason) > api.MaxReason {
		return api.MaintenanceResult{}, fmt.Errorf("%w: the reason has %d octets, more than %d", api.ErrInvalid, len(request.Reason), api.MaxReason)
	}
	if request.For < 0 || !request.On && request.For != 0 {
		return api.MaintenanceResult{}, fmt.Errorf("%w: only a maintenance that is switched on can have a duration, which must be positive", api.ErrInvalid)
	}
	request.Reason = safetext.Line(request.Reason, api.MaxReason)
	if request.Node != "" && request.Node != d.ownName(ctx) {
		return d.orderMaintenance(ctx, request)
	}
	done, err := takeTurn(ctx, d.operations, "operation")
	if err != nil {
		return api.MaintenanceResult{}, err
	}
	defer done()
	if request.On {
		return d.maintenanceOn(ctx, request)
	}
	return d.maintenanceOff(ctx)
}

// maintenanceOn hands over all virtual routers, and then excludes this node from the election. The
// maintenance is saved only after the handover: if the director crashes before, the node stays in
// the election.
func (d *Director) maintenanceOn(ctx context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
	var result api.MaintenanceResult
	if !request.Force {
		if err := d.awaitElection(ctx); err != nil {
			return result, err
		}
	}
	next := &api.Maintenance{Since: time.Now(), By: api.CallerOf(ctx), Reason: request.Reason}
	if request.For > 0 {
		next.Until = next.Since.Add(request.For.Duration())
	}
	var masters []config.VRRP
	already := false
	err := d.doUnlessStopping(ctx, func() error {
		if d.maintenance != nil {
			already, next.Since = true, d.maintenance.Since // only the reason and the end change
		} else if !request.Force && slices.ContainsFunc(d.index().routers, d.isMaster) {
			masters, result.Refused, _ = d.mastersToHandOver(nil)
			if _, result.Handovers = d.withSuccessor(masters); len(result.Handovers) > 0 {
				result.Refused = errNeeded.Error()
			}
		}
		return nil
	})
	if err != nil || result.Refused != "" {
		return result, err
	}
	began := false
	err = statefile.Write(maintenancePath(d.StateDir), func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "\t")
		err := encoder.Encode(next)
		if err != nil || len(masters) == 0 {
			return err
		}
		began = true
		if result.Handovers, err = d.handOver(ctx, masters); err == nil && !allDone(result.Handovers) {
			err = errNeeded
		}
		return err
	})
	switch {
	case errors.Is(err, errNeeded):
		result.Refused = errNeeded.Error()
		return result, nil
	case err != nil && began:
		return result, fmt.Errorf("not in maintenance: %w", err)
	case err != nil:
		return result, fmt.Errorf("nothing was changed: %w", err)
	}
	// In the meantime, the other node may have entered maintenance as well, and handed over to this one.
	if !request.Force && !already {
		master, err := d.masterAgain(ctx)
		if err != nil || len(master) > 0 {
			return refuseMaintenance(result, master), errors.Join(err, statefile.Remove(maintenancePath(d.StateDir)))
		}
	}
	return d.enterMaintenance(ctx, next, result, request.Force)
}

// enterMaintenance takes this node out of the election. If this node has just become master and no other node takes over,
// the maintenance ends again, unless force is set.
func (d *Director) enterMaintenance(ctx context.Context, m *api.Maintenance, result api.MaintenanceResult, force bool) (api.MaintenanceResult, error) {
	if err := d.setMaintenance(ctx, m); err != nil {
		return result, err
	}
	result.Maintenance = m
	orphaned, err := d.awaitMaintenance(ctx, &result)
	if err != nil || force || len(orphaned) == 0 {
		return result, err
	}
	_, err = d.maintenanceOff(ctx)
	return refuseMaintenance(result, orphaned), err
}

// refuseMaintenance returns the result of a maintenance that is refused because of some virtual routers.
func refuseMaintenance(r api.MaintenanceResult, because []api.Handover) api.MaintenanceResult {
	return api.MaintenanceResult{Refused: errNeeded.Error(), Handovers: append(r.Handovers, because...)}
}

// masterAgain returns the virtual routers of which this node is master now, according to the speaker.
func (d *Director) masterAgain(ctx context.Context) ([]api.Handover, error) {
	state, err := d.fetchSpeakerState(ctx)
	if err != nil {
		return nil, fmt.Errorf("not in maintenance: %w", err)
	}
	var master []api.Handover
	for _, r := range state.Routers {
		if r.State == vrrp.Master {
			master = append(master, api.Handover{Router: r.Name, Problem: "this node became master in the meantime"})
		}
	}
	return master, nil
}

// errNeeded is the reason to refuse a maintenance if no other node can take over.
var errNeeded = errors.New("this node is still needed")

// awaitElection waits until the elections are over. Just after a start or a short link failure, this
// node may not be master yet, although no other node can be.
func (d *Director) awaitElection(ctx context.Context) error {
	for {
		open := false
		if err := d.doUnlessStopping(ctx, func() error { open = d.electing(time.Now()); return nil }); err != nil || !open {
			return err
		}
		if err := syncx.Sleep(ctx, electionEvery); err != nil {
			return fmt.Errorf("waiting for the end of the election: %w", err)
		}
	}
}

const (
	// electionEvery is how often awaitElection checks whether the elections are over.
	electionEvery = 50 * time.Millisecond
	// shortFailure is how long awaitElection waits for a failed link to come back. After that this node
	// cannot become master, so it is not needed.
	shortFailure = 3 * time.Second
)

// electing reports whether this node might still win an ongoing election of a virtual router.
func (d *Director) electing(now time.Time) bool {
	return d.maintenance == nil && slices.ContainsFunc(d.index().own, func(r vrrp.RouterConfig) bool {
		role := d.roles.of[r.Name]
		if role.State == vrrp.Init {
			return d.ineligible(r.Name) == "" && now.Sub(role.Since) < shortFailure
		}
		return role.State == vrrp.Backup && !role.Master.IsValid() && now.Before(role.ElectionEnd(d.roles.router(r.Name)))
	})
}

// setMaintenance starts a maintenance, or ends it if m is nil.
func (d *Director) setMaintenance(ctx context.Context, m *api.Maintenance) error {
	return d.doUnlessStopping(ctx, func() error {
		d.maintenance, d.maintenanceProblem = m, ""
		d.configureSpeaker(nil)
		now := time.Now()
		d.followRoles(now)
		by := api.CallerOf(ctx).String()
		record := api.Override{By: by, At: now, Ended: now}
		e := journal.Event{Kind: journal.KindOperator, Subject: "maintenance", To: "off", By: by}
		if m != nil {
			record.Reason, record.Until = m.Reason, m.Until
			e.To, e.Detail = "on", m.Reason
		}
		d.recordMaintenance(d.config.Node, m != nil, record)
		d.happened(e)
		d.Log.Warn("maintenance", "on", m != nil, "by", by)
		return nil
	})
}

// awaitMaintenance waits until no virtual router is in an election, and verifies that with the speaker. It returns the
// virtual routers that now have no master, because this node left them and no other node took over.
func (d *Director) awaitMaintenance(ctx context.Context, result *api.MaintenanceResult) (orphaned []api.Handover, err error) {
	bounded, cancel := context.WithTimeout(ctx, api.HandoverBound-operationSlack)
	defer cancel()
	began := time.Now()
	roles, err := d.awaitRoles(bounded, func(roles map[string]desired.Role) bool {
		return !anyRole(roles, func(r desired.Role) bool { return r.State != vrrp.Init || r.Release.Pending })
	})
	if err != nil {
		return nil, fmt.Errorf("in maintenance from now on, but waiting until all virtual routers have left the election: %w", err)
	}
	state, err := d.fetchSpeakerState(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading back the maintenance: %w", err)
	}
	result.Done = true
	for _, r := range state.Routers {
		result.Done = result.Done && r.State == vrrp.Init && r.Ineligible != ""
		if role := roles[r.Name]; role.Reason == vrrp.ReasonHandoverTimeout && role.Since.After(began) {
			orphaned = append(orphaned, api.Handover{Router: r.Name, Problem: "no other node took over"})
		}
	}
	return orphaned, nil
}

func (d *Director) maintenanceOff(ctx context.Context) (api.MaintenanceResult, error) {
	var result api.MaintenanceResult
	// A file that could not be read might exist, so maintenance might be on.
	err := d.doUnlessStopping(ctx, func() error { result.WasOff = d.maintenance == nil && d.maintenanceProblem == ""; return nil })
	if err != nil {
		return result, err
	}
	if err := statefile.Remove(maintenancePath(d.StateDir)); err != nil {
		return result, fmt.Errorf("nothing was changed: %w", err)
	}
	if err := d.setMaintenance(ctx, nil); err != nil {
		return result, err
	}
	state, err := d.fetchSpeakerState(ctx)
	if err != nil {
		return result, fmt.Errorf("reading back the end of the maintenance: %w", err)
	}
	result.Done = !slices.ContainsFunc(state.Routers, func(r vrrp.RouterStatus) bool { return r.Ineligible == vrrp.ReasonMaintenance })
	return result, nil
}

// endMaintenance ends a maintenance whose time is over, in the background. The loop calls it once a
// second, so a failed attempt is repeated.
func (d *Director) endMaintenance(now time.Time) {
	m := d.maintenance
	if m == nil || !reached(m.Until, now) || len(d.operations) > 0 {
		return
	}
	ctx := api.WithCaller(d.background, func() api.Caller { return api.Caller{User: "haldir, because its time is over"} })
	d.parts.Go(func() {
		if _, err := d.Maintenance(ctx, api.MaintenanceRequest{}); err != nil {
			d.Log.Error("cannot end the maintenance; retrying", "error", err)
		}
	})
}
