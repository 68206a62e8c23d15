package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// requests maps the number of each pending request to the channel that waits for the other process's answer.
type requests struct {
	speaker map[uint64]chan speaker.State
	checker map[uint64]chan checker.History
	last    uint64
}

// next returns the number of a new request.
func (r *requests) next() uint64 {
	r.last++
	return r.last
}

// Status implements api.Backend. It requests the roles and peers from the speaker, and reads the
// addresses and the IPVS table from the kernel.
func (d *Director) Status(ctx context.Context) (api.Status, error) {
	v := status.View{Path: d.Path, Release: d.Release}
	var paths []peer.Path
	err := d.do(ctx, func() {
		v.Pair, paths = d.pairNow(time.Now()), d.index().paths
		v.Roles, v.Pools = maps.Clone(v.Roles), maps.Clone(v.Pools)
		v.MaintenanceProblem, v.CleanupProblem, v.WebProblem = d.maintenanceProblem, d.cleanupProblem.Text(), d.web.problem.Text()
		v.Lost = append(slices.Clip(d.lost), d.sharing.uninstalled, d.unsaved.Text())
		v.Loaded, v.Children = d.loaded, d.children
		v.Overrides, v.Records, v.Removed = d.orders.overrides, d.orders.records, d.drains.removed // never changed, only replaced
		v.Health, v.Claims = maps.Clone(d.health.verdicts), maps.Clone(d.roles.claims)
		v.Probes = d.probes
		v.Tracking = d.viewTracking(time.Now())
		v.KeyProblem, v.Partners, v.Different = cmp.Or(d.advertKeyProblem(v.Pair.Now), d.sharing.problem.Text()), d.sharing.results, make(map[string][]string)
		v.Ignored = d.ignoredProblems(v.Pair.Now)
		_, remedy := d.otherKey(v.Pair.Now)
		v.KeyProblem, v.CopyKey = d.whereIsKey(v.KeyProblem), d.whereIsKey(remedy)
		for node, other := range d.sharing.different {
			v.Different[node] = other.differences
			v.OtherWaits = v.OtherWaits || other.waits
		}
		v.UndoneAt, v.RolledBack, v.Reload = d.rollback.Until, d.rollback.RolledBack, d.lastReload
	})
	if err != nil {
		return api.Status{}, fmt.Errorf("asking the director: %w", err)
	}
	if v.Config.NamedByHost {
		v.HostName, _ = load.ShortHostname() // without it, a different name is not reported
	}
	var fetching sync.WaitGroup
	fetching.Go(func() { v.Speaker = status.ResultOf(d.fetchSpeakerState(ctx)) })
	kernel, cancel := context.WithTimeout(ctx, kernelBound)
	defer cancel()
	v.Addresses = status.ResultOf(d.Host.Addresses(kernel))
	if slices.ContainsFunc(v.Config.VRRP, func(r config.VRRP) bool { return r.VMAC }) {
		v.Links = status.ResultOf(d.Host.Links(kernel))
	}
	if len(v.Config.Services) > 0 {
		v.Table = status.ResultOf(d.Host.IPVS().Read(kernel))
	}
	if v.Config.Sync != nil {
		v.SyncDaemons = status.ResultOf(d.Host.IPVS().SyncDaemons(kernel))
		v.SyncBacklog = status.ResultOf(d.Host.SyncBacklog(v.Config.Sync.Port))
		if v.SyncDaemons.Err == nil {
			v.SyncCounts = status.ResultOf(countLearned(kernel, d.Host))
		}
	}
	systemd, stop := context.WithTimeout(kernel, time.Second) // systemd might be busy, and haldir status waits for only 2 s
	v.Units = status.ResultOf(d.unitStates(systemd, unitNames(v.Config)))
	stop()
	if v.FirewallMatters() {
		v.OpenFirewall = status.ResultOf(d.openFirewall(kernel, paths, v.Firewall.Out && !v.Firewall.In))
	}
	v.Announced = status.ResultOf(d.Host.Announced(kernel))
	v.Applied, v.Ours = d.applier.Outcome(), d.applier.Owned()
	v.JournalProblem, v.EventsLost = d.journal.Trouble()
	fetching.Wait()
	v.Now = time.Now()
	s := v.Status()
	d.addDrills(&s)
	return s, nil
}

// errNoAnswer is the end of the error about a process that has not answered in time.
var errNoAnswer = errors.New("does not answer")

// await sends a request to another process and waits for its answer. It calls send on the loop.
func await[T any](ctx context.Context, d *Director, process string, waiting map[uint64]chan T, bound time.Duration, send func(id uint64)) (answer T, err error) {
	to := make(chan T, 1)
	var id uint64
	err = d.do(ctx, func() {
		id = d.requests.next()
		waiting[id] = to
		send(id)
	})
	if err != nil {
		return answer, fmt.Errorf("asking the director: %w", err)
	}
	select {
	case answer = <-to:
		return answer, nil
	case <-time.After(bound):
		// Remove the request even if the client has disconnected.
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), bound)
		defer cancel()
		_ = d.do(bounded, func() { delete(waiting, id) })
		return answer, fmt.Errorf("the %s %w", process, errNoAnswer)
	}
}

// fetchSpeakerState returns the state of the speaker's virtual routers.
func (d *Director) fetchSpeakerState(ctx context.Context) (speaker.State, error) {
	return await(ctx, d, "speaker", d.requests.speaker, speakerBound, d.requestSpeakerState)
}

// requestSpeakerState requests the state of the speaker. The answer carries the same id.
func (d *Director) requestSpeakerState(id uint64) {
	d.send(d.Speaker, speaker.KindStatusRequest, strconv.FormatUint(id, 10), speaker.StatusRequest{ID: id})
}

const (
	// speakerBound is how long a status waits for the speaker.
	speakerBound = time.Second
	// kernelBound is how long a status waits for the kernel.
	kernelBound = 3 * time.Second
)

// addDrills adds the drills of this node to a status.
func (d *Director) addDrills(s *api.Status) {
	h, err := history.Load(d.StateDir)
	if err == nil {
		s.Drill, err = h.Status(d.RunDir)
	}
	if err != nil {
		s.Unknown = append(s.Unknown, fmt.Sprintf("drills: %v", err))
	}
	if s.Drill == nil {
		return
	}
	if u := s.Drill.Underway; u != nil && u.Abandoned {
		s.Problems = append(s.Problems, fmt.Sprintf("the processes of the drill %q are dead, but its fault is still in effect: haldir drill restore undoes it", u.Fault))
	}
	if f := s.Drill.Failed; f != nil {
		s.Problems = append(s.Problems, fmt.Sprintf("the drill %q of %s has failed: haldir drill report shows it, haldir drill accept acknowledges it", f.Fault, f.At.Local().Format(time.DateTime)))
	}
}

// checkerBound is how long a request waits for an answer of the checker.
const checkerBound = 2 * time.Second

// Checks implements api.Backend. It gets the verdicts from the director, and the recent results from the checker.
func (d *Director) Checks(ctx context.Context, real string) (api.ChecksReport, error) {
	wanted, err := parseReal(real)
	if err != nil {
		return api.ChecksReport{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	var health map[string]healthcheck.Verdict
	var users map[string][]string
	var targets []healthcheck.Target
	err = d.do(ctx, func() {
		health, users = maps.Clone(d.health.verdicts), d.probes.Users
		targets = d.probes.TargetsOfAddress(d.roles.effective(d.config), wanted)
	})
	if err != nil {
		return api.ChecksReport{}, fmt.Errorf("asking the director: %w", err)
	}
	if len(targets) == 0 {
		return api.ChecksReport{}, fmt.Errorf("%w: no service checks a real server %s", api.ErrInvalid, real)
	}
	history, err := await(ctx, d, "checker", d.requests.checker, checkerBound, func(id uint64) {
		request := checker.HistoryRequest{ID: id, Targets: slicesx.Map(targets, func(t healthcheck.Target) string { return t.ID })}
		d.send(d.Checker, checker.KindHistoryRequest, strconv.FormatUint(id, 10), request)
	})
	report := api.ChecksReport{At: time.Now()}
	if errors.Is(err, errNoAnswer) {
		report.Unknown = err.Error()
	} else if err != nil {
		return api.ChecksReport{}, err
	}
	for _, t := range targets {
		records := append([]api.CheckRecord{}, slicesx.Map(history.Records[t.ID], checkRecord)...) // never null in JSON
		check := status.Check(t, health[t.ID], report.At)
		report.Checks = append(report.Checks, api.CheckReport{CheckStatus: check, Services: users[t.ID], History: records})
	}
	return report, nil
}

func checkRecord(r healthcheck.Record) api.CheckRecord {
	outcome := "could not be made"
	switch {
	case r.Passed:
		outcome = "passed"
	case r.Failed:
		outcome = "failed"
	}
	return api.CheckRecord{
		First: r.First, Last: r.Last, Count: r.Count, Outcome: outcome, Health: string(r.Status), Reason: string(r.Reason),
		Detail: r.Detail, Output: r.Output, Warning: r.Warning, Longest: api.Of(r.Longest),
	}
}

// parseReal reads an address, or an address with a port.
func parseReal(text string) (netip.AddrPort, error) {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at, nil
	}
	address, err := netip.ParseAddr(text)
	if err != nil {
		return netip.AddrPort{}, errors.New("real: not the address of a real server, with or without a port")
	}
	return netip.AddrPortFrom(address, 0), nil
}
