package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// watchEvery is how often status --watch redraws.
const watchEvery = time.Second

// statusBound is how long status waits for the director. In an outage the operator needs an answer soon.
const statusBound = 2 * time.Second

func newStatus(s *settings) *cobra.Command {
	var watch, all, check bool
	var real string
	cmd := &cobra.Command{
		Use:   "status [NAME]...",
		Short: "Show whether the pair is healthy, and the state of this node",
		Long: `Show whether clients are served, by which node, and whether another node could take
over now. Then list the problems, and each virtual router, service and other
director. The state is read from the kernel and the running processes each time.

With names or --all, show every detail: trackers, addresses, announcements, and
real servers with their health and connections.

Exit status 0: there is no problem. 1: there is one, or the daemon does not run.
It is 0 too if only the state of the other node is unknown.

--check prints the verdict and the problems for a monitoring system such as Icinga or
Nagios, and uses the exit statuses of their plugins. 0: the pair is healthy. 1: it serves,
but something is wrong or unknown. 2: no node serves, or too few real servers answer.
3: unknown, because haldir does not answer or hears no other node.`,
		Example: "  haldir status\n  haldir status --watch\n  haldir status web edge\n  haldir status --json\n  haldir status --real 192.0.2.11",
		RunE: func(cmd *cobra.Command, names []string) error {
			switch v := (view{all, names}); {
			case real != "":
				return s.checks(cmd.Context(), real)
			case check:
				return s.monitor(cmd.Context())
			case watch:
				return s.watch(cmd.Context(), v)
			default:
				return s.status(cmd.Context(), v)
			}
		},
	}
	withFlags(cmd, s.addSocket, s.addJSON)
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "redraw every second until interrupted")
	cmd.Flags().BoolVarP(&all, "all", "a", false, "show every detail")
	cmd.Flags().StringVar(&real, "real", "", "show the checks of one real server (address with or without port) and their recent results")
	cmd.Flags().BoolVar(&check, "check", false, "print only what is wrong, with the exit statuses of monitoring plugins")
	for _, other := range []string{"watch", "all", "json", "real"} {
		cmd.MarkFlagsMutuallyExclusive("check", other)
	}
	cmd.MarkFlagsMutuallyExclusive("watch", "json")
	cmd.MarkFlagsMutuallyExclusive("watch", "real")
	cmd.MarkFlagsMutuallyExclusive("all", "json")
	return cmd
}

// view selects what a status shows: every detail of all objects, every detail of the named objects, or an overview.
type view struct {
	all   bool
	names []string
}

// render formats a status as text. It fails if the status lacks one of the names.
func (v view) render(s api.Status, p paint) (string, error) {
	if len(v.names) > 0 {
		var unknown []string
		if s, unknown = only(s, v.names); len(unknown) > 0 {
			return "", usagef("no virtual router, service, sync group or director is called %q", unknown[0])
		}
	} else if !v.all {
		return renderOverview(s, p), nil
	}
	return renderStatus(s, p), nil
}

// fetchStatus asks the director for its status. If the director does not answer, the error names the
// virtual addresses that the kernel has.
func (s *settings) fetchStatus(ctx context.Context) (api.Status, error) {
	bounded, cancel := context.WithTimeout(ctx, statusBound)
	defer cancel()
	status, err := s.client().Status(bounded)
	if errors.Is(err, api.ErrNotRunning) {
		if ours, _ := s.heldAddresses(ctx); len(ours) > 0 {
			return status, fmt.Errorf("%w, but this host still has %s (remedy: start haldir, or run haldir cleanup)", err, safetext.List(ours))
		}
		return status, explainNotRunning(err)
	}
	silent := errors.Is(err, api.ErrNoDirector)
	if err == nil || ctx.Err() != nil || bounded.Err() == nil && !silent {
		return status, err
	}
	why := fmt.Sprintf("the director did not answer within %v", statusBound)
	if silent {
		why = api.ErrNoDirector.Error()
	}
	has := "this host has no virtual address"
	switch ours, err := s.heldAddresses(ctx); {
	case err != nil:
		has = err.Error()
	case len(ours) > 0:
		has = "this host has " + safetext.List(ours)
	}
	return status, fmt.Errorf("unknown whether the pair is healthy: %s; %s", why, has)
}

// heldAddresses reads from the kernel which virtual addresses this host has.
func (s *settings) heldAddresses(ctx context.Context) (ours []string, err error) {
	bounded, cancel := context.WithTimeout(ctx, statusBound)
	defer cancel()
	host := apply.NewKernel(s.runDir, slog.New(slog.DiscardHandler))
	defer host.Close()
	present, err := host.Addresses(bounded)
	for _, a := range present {
		if a.Ours && a.Interface != "lo" { // lo has the addresses of a real server
			ours = append(ours, fmt.Sprintf("%s on %s", a.Prefix, a.Interface))
		}
	}
	return ours, err
}

func (s *settings) status(ctx context.Context, v view) error {
	status, err := s.fetchStatus(ctx)
	if err != nil {
		return err
	}
	text, err := v.render(status, s.paint())
	if err != nil && !s.json {
		return err
	}
	return s.print(status, text+outdated(status.Release), len(status.Problems)+len(status.Unknown) == 0)
}

// Exit statuses of monitoring plugins.
const (
	pluginOK = iota
	pluginWarning
	pluginCritical
	pluginUnknown
)

// monitor prints the verdict and the problems to stdout, where monitoring systems read them.
func (s *settings) monitor(ctx context.Context) error {
	status, err := s.fetchStatus(ctx)
	var b strings.Builder
	code := pluginUnknown
	if err != nil {
		fmt.Fprintln(&b, "Unknown:", err)
	} else {
		renderVerdict(&b, status, false)
		switch state := verdict.State(status.Pair.State); {
		case state == verdict.CutOff:
		case !status.Pair.Served:
			code = pluginCritical
		case state == verdict.OK && len(status.Problems)+len(status.Unknown) == 0:
			code = pluginOK
		default:
			code = pluginWarning
		}
	}
	if _, err := io.WriteString(s.stdout, strings.TrimRight(b.String(), "\n")+"\n"); err != nil || code != pluginOK {
		return &statusError{code: code}
	}
	return nil
}

// outdated returns a hint if the daemon runs a different version than this program.
func outdated(running string) string {
	if running == release() {
		return ""
	}
	return fmt.Sprintf("\nthis program is haldir %s: run haldir upgrade to switch the daemon to it\n", release())
}

func (s *settings) watch(ctx context.Context, v view) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	for ctx.Err() == nil {
		next := time.Now().Add(watchEvery)
		status, err := s.fetchStatus(ctx)
		text := ""
		if err == nil {
			text, err = v.render(status, s.paint())
		}
		if err != nil {
			text = s.paint().bad(err.Error()) + "\n"
		}
		if _, err := io.WriteString(s.stdout, redraw(text, lines(s.stdout))); err != nil {
			return err
		}
		_ = syncx.Sleep(ctx, time.Until(next))
	}
	return nil
}

// redraw cuts the text to the height of the terminal, and adds the control sequences that draw it over the previous
// text without flicker. The parameter lines is that height, or 0 if the output is not a terminal.
func redraw(text string, lines int) string {
	if lines == 0 {
		return text
	}
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if more := len(all) - (lines - 1); more > 0 {
		all = append(all[:lines-2:lines-2], fmt.Sprintf("… and %d more lines", more+1))
	}
	return "\x1b[H" + strings.Join(all, "\x1b[K\n") + "\x1b[K\n\x1b[J"
}

// renderStatus shows every detail of a status.
func renderStatus(s api.Status, p paint) string {
	var b strings.Builder
	renderVerdict(&b, s, p)
	fmt.Fprintf(&b, "%s  %s\n", p.head(s.Node), p.faint(fmt.Sprintf("haldir %s, %s, configuration %.8s of %s",
		s.Release, s.At.Format(time.RFC3339), s.Config.Digest, s.Config.Loaded.Format(time.RFC3339))))
	if m := s.Maintenance; m != nil {
		fmt.Fprintf(&b, "%s %s: this node will not become master\n", p.middle("MAINTENANCE"), describeMaintenance(*m, s.At))
	}
	for _, r := range s.Routers {
		renderRouter(&b, r, s.At, p)
	}
	for _, i := range s.Interfaces {
		renderInterface(&b, i, p)
	}
	for _, g := range s.Groups {
		fmt.Fprintf(&b, "\n%s %s\n", p.head(g.Name), p.faint("sync group of "+strings.Join(g.Members, ", ")))
		renderNotified(&b, g.Notified, s.At, p)
	}
	for _, service := range s.Services {
		renderService(&b, service, s.At, p)
	}
	for _, d := range s.Directors {
		renderDirector(&b, d, p)
	}
	renderSync(&b, s.Sync, p)
	renderDrift(&b, s.Drift, p)
	for _, removed := range s.Removed {
		fmt.Fprintf(&b, "\nservice %s %s\n", removed.Service, p.middle("is no longer configured"))
		renderLeaving(&b, removed.Leaving, s.At, p)
	}
	for _, key := range s.Foreign {
		fmt.Fprintf(&b, "\nservice %s %s\n", key, p.faint("does not belong to haldir and is left unchanged"))
	}
	b.WriteByte('\n')
	for _, process := range s.Processes {
		renderProcess(&b, process, s.At, p)
	}
	return b.String()
}

// renderVerdict shows the verdict on the pair, then the problems.
func renderVerdict(b *strings.Builder, s api.Status, p paint) {
	for i, line := range s.Pair.Lines {
		if i == 0 {
			line += ifSet(" Remedy: %s", s.Pair.Remedy)
		}
		switch {
		case s.Pair.Well():
			line = p.good(line)
		case s.Pair.State == string(verdict.Unknown):
			line = p.middle(line)
		case i == 0:
			line = p.bad(line)
		}
		fmt.Fprintln(b, line)
	}
	for _, line := range s.Problems {
		if !slices.Contains(s.Pair.Lines, line) {
			fmt.Fprintf(b, "%s %s\n", p.bad("problem"), line)
		}
	}
	printLines(b, p.middle("unknown")+" ", s.Unknown...)
	if b.Len() > 0 {
		b.WriteByte('\n')
	}
}

func renderRouter(b *strings.Builder, r api.RouterStatus, now time.Time, p paint) {
	state := strings.ToUpper(r.State)
	switch r.State {
	case "master":
		state = p.good(state)
	case "backup":
		state = p.middle(state)
	default:
		state = p.bad(state)
	}
	fmt.Fprintf(b, "\n%s %s for %s%s  %s\n", p.head(r.Name), state, age(r.Since, now), inParentheses(r.Reason),
		p.faint(fmt.Sprintf("%s vrid %d, %s, advert every %s", r.Interface, r.VRID, priorityOf(r), r.Interval.Duration())))
	if r.Ceded {
		fmt.Fprintf(b, "  %s\n", p.middle("handed over on request: takes over again only if the master fails or hands back"))
	}
	if peer := r.Peer; peer != nil {
		fmt.Fprintf(b, "  peer %s, priority %d, last advert %s ago%s\n", peer.Address, peer.Priority, short(peer.Age.Duration()), ifSet(", checksum %s", peer.Checksum))
	} else {
		fmt.Fprintf(b, "  %s\n", p.faint("no advert from a peer yet"))
	}
	if m := r.VirtualMAC; m != nil {
		state := describeFact(m.Up, p.good("up"), p.faint("down, silent"), p.middle("unknown"))
		if m.Up != nil && m.MAC == "" {
			state = p.bad("missing")
		}
		fmt.Fprintf(b, "  virtual MAC %s on %s %s\n", cmp.Or(m.MAC, "-"), m.Interface, state)
	}
	for _, a := range r.Addresses {
		here, elsewhere := p.good("here"), ""
		if !a.Ours {
			here = p.middle("here, added by another program")
		}
		switch {
		case a.Extra:
			elsewhere = " on " + a.Interface + ", not advertised"
		case a.Interface != r.Interface && r.VirtualMAC == nil:
			elsewhere = " on " + a.Interface
		}
		fmt.Fprintf(b, "  %-22s %s%s", a.Address, describeFact(a.Present, here, p.faint("not here"), p.middle("unknown")), p.faint(elsewhere))
		if a.Present != nil && *a.Present {
			b.WriteString(p.faint(ifSet(", announced %s ago", elapsed(a.Announced, now))))
		}
		b.WriteByte('\n')
	}
	renderMoved(b, r.Moved, now, p)
	for _, u := range r.Units {
		fmt.Fprintf(b, "  %-22s %s\n", u.Name, paintUnit(u, r, p)(cmp.Or(u.State, "unknown")))
	}
	for _, t := range r.Trackers {
		renderTracker(b, t, now, p)
	}
	renderNotified(b, r.Notified, now, p)
}

// priorityOf returns the effective priority, with the configured one if it differs.
func priorityOf(r api.RouterStatus) string {
	if r.BasePriority == 0 || r.BasePriority == r.Priority {
		return fmt.Sprintf("priority %d", r.Priority)
	}
	return fmt.Sprintf("priority %d of %d (%s)", r.Priority, r.BasePriority, cmp.Or(r.PriorityReason, "reason unknown"))
}

func renderService(b *strings.Builder, s api.ServiceStatus, now time.Time, p paint) {
	loaded := describeFact(s.Loaded, p.good("loaded"), p.faint("not loaded"), p.middle("unknown whether loaded"))
	fmt.Fprintf(b, "\n%s %s %s %s, %s, %s", p.head(s.Name), s.Protocol, s.Listen, s.Forward, s.Scheduler, loaded)
	if s.Stats != nil {
		fmt.Fprintf(b, "%s", p.faint(fmt.Sprintf(", %d connections so far", s.Stats.Connections)))
	}
	b.WriteByte('\n')
	switch pool := s.Pool; pool.State {
	case "ok", "undecided", "":
	default:
		fmt.Fprintf(b, "  %s %s\n", p.bad(pool.State), p.faint(fmt.Sprintf("weight %v of %v is up, quorum %d", pool.Up, pool.All, pool.Quorum)))
	}
	for _, r := range s.Real {
		renderReal(b, r, now, p)
	}
	if s.Sorry != nil {
		sorry := *s.Sorry
		sorry.Health = "sorry"
		renderReal(b, sorry, now, p)
	}
	renderLeaving(b, s.Leaving, now, p)
	renderNotified(b, s.Notified, now, p)
}

func renderReal(b *strings.Builder, r api.RealStatus, now time.Time, p paint) {
	weight := "-"
	if r.Weight != nil {
		weight = fmt.Sprint(*r.Weight)
	}
	fmt.Fprintf(b, "  %-21s %s weight %-5s active %-6d inactive ", r.Address, p.health(r.Health, fmt.Sprintf("%-9s", r.Health)), weight, r.Active)
	notes := slicesx.Map(r.Overrides, func(o api.Override) string { return renderOverride(o, now) })
	notes = append(notes, ifSet("rising to weight %d", r.Rising), describeChecked(r.Checked))
	if r.Health == "down" {
		notes = append(notes, r.Reason, r.Detail, "since "+age(r.HealthSince, now))
	} else if r.Warning {
		notes = append(notes, r.Reason, r.Detail)
	}
	if r.Stale {
		notes = append(notes, "stale")
	}
	if r.Notified != nil {
		notes = append(notes, ifSet("notification failed: %s", r.Notified.Problem))
	}
	if text := listed(notes...); text != "" {
		fmt.Fprintf(b, "%-6d %s\n", r.Inactive, p.faint(text))
	} else {
		fmt.Fprintf(b, "%d\n", r.Inactive)
	}
}

func renderProcess(b *strings.Builder, c api.ProcessStatus, now time.Time, p paint) {
	state := p.good(fmt.Sprintf("pid %d", c.PID))
	if c.PID == 0 {
		state = p.bad("not running")
	}
	fmt.Fprintf(b, "%-10s %s for %s", c.Role, state, age(c.Since, now))
	if c.Restarts > 0 || c.LastExit != "" {
		fmt.Fprintf(b, ", restarted %s (last exit: %s", times(c.Restarts), c.LastExit)
		if c.Down > 0 {
			fmt.Fprintf(b, ", was down for %s", short(c.Down.Duration()))
		}
		b.WriteByte(')')
	}
	if c.PID != 0 {
		b.WriteString(ifSet("  %s", p.faint(c.Scheduling)))
	}
	b.WriteByte('\n')
}

// describeChecked returns how long ago the last check ended, or an empty string before the first check.
func describeChecked(ago *api.Milliseconds) string {
	if ago == nil {
		return ""
	}
	return "checked " + short(ago.Duration()) + " ago"
}
