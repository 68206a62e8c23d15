package director

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// checkerTimeout is how long an API request waits for the checker to answer.
const checkerTimeout = 2 * time.Second

// Checks implements api.Backend. It reports on the health checks of one real server, given as a name or as an address
// with an optional port. The current verdicts come from the loop, and the recent results from the checker.
func (b backend) Checks(ctx context.Context, real string) (api.ChecksReport, error) {
	d := b.d
	var wanted []netip.AddrPort
	for _, address := range d.reloader.State().Config.ResolveReals("", real) {
		at, err := parseReal(address)
		if err != nil {
			return api.ChecksReport{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
		}
		wanted = append(wanted, at...)
	}
	var health map[string]healthcheck.Verdict
	var users map[string][]string
	var targets []healthcheck.Target
	err := d.do(ctx, func() {
		health = maps.Clone(d.health.verdicts)
		users = d.health.probes.Users
		for _, at := range wanted {
			targets = slicesx.Include(targets, d.health.probes.TargetsOfAddress(d.roles.effective(), at)...)
		}
	})
	if err != nil {
		return api.ChecksReport{}, fmt.Errorf("asking the director process: %w", err)
	}
	if len(targets) == 0 {
		return api.ChecksReport{}, fmt.Errorf("%w: no service checks a real server %s", api.ErrInvalid, real)
	}
	requestHistory := func() uint64 {
		id := d.checker.requests.newID()
		ids := slicesx.Map(targets, func(t healthcheck.Target) string { return t.ID })
		request := checker.HistoryRequest{ID: id, Targets: ids}
		send(d.Checker, d.Log, checker.KindHistoryRequest, strconv.FormatUint(id, 10), request)
		return id
	}
	history, err := d.checker.requests.await(ctx, &d.eventLoop, "checker", checkerTimeout, requestHistory)
	report := api.ChecksReport{At: time.Now()}
	if errors.Is(err, errNoAnswer) {
		report.Unknown = err.Error()
	} else if err != nil {
		return api.ChecksReport{}, err
	}
	for _, t := range targets {
		records := []api.CheckRecord{} // never null in JSON
		for _, r := range history.Records[t.ID] {
			records = append(records, checkRecord(r))
		}
		check := status.Check(t, health[t.ID], report.At)
		report.Checks = append(report.Checks, api.CheckReport{
			CheckStatus: check,
			Services:    users[t.ID],
			History:     records,
		})
	}
	return report, nil
}

// checkRecord converts an entry in a health check's history to its API form.
func checkRecord(r healthcheck.Record) api.CheckRecord {
	outcome := "could not be made"
	switch {
	case r.Passed:
		outcome = "passed"
	case r.Failed:
		outcome = "failed"
	}
	return api.CheckRecord{
		First:   r.First,
		Last:    r.Last,
		Count:   r.Count,
		Outcome: outcome,
		Health:  api.Health(r.Status),
		Reason:  string(r.Reason),
		Detail:  r.Detail,
		Output:  r.Output,
		Warning: r.Warning,
		Longest: api.MillisecondsOf(r.Longest),
	}
}

// parseReal parses a real server's address with an optional port. The port is 0 if text has none. It returns both
// loopback addresses for config.Local.
func parseReal(text string) ([]netip.AddrPort, error) {
	if text == config.Local {
		const ipv4, ipv6 = false, true
		return []netip.AddrPort{
			netip.AddrPortFrom(config.Loopback(ipv4), 0), netip.AddrPortFrom(config.Loopback(ipv6), 0),
		}, nil
	}
	if at, err := netip.ParseAddrPort(text); err == nil {
		return []netip.AddrPort{at}, nil
	}
	address, err := netip.ParseAddr(text)
	if err != nil {
		return nil, errors.New("real: not the name or address of a real server, with or without a port")
	}
	return []netip.AddrPort{netip.AddrPortFrom(address, 0)}, nil
}
