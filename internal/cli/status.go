package cli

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
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// watchInterval is how often status --watch redraws.
const watchInterval = time.Second

// statusTimeout is how long status waits for the director. In an outage the operator needs an answer soon.
const statusTimeout = 2 * time.Second

// statusCommand is haldir status.
type statusCommand struct {
	output
	daemonFlags
	config  source.File // read only if no daemon runs
	release string      // the version of this program
	view    view
	watches bool   // --watch
	check   bool   // --check
	real    string // --real
}

func newStatus(out output, release string) *cobra.Command {
	c := &statusCommand{output: out, release: release, config: source.File{Path: defaultConfig}}
	cmd := &cobra.Command{
		Use:   "status [NAME]...",
		Short: "Show whether the pair is healthy",
		Long: `Show whether the pair is healthy. The first line is the verdict: whether clients are being
served, by which node, and whether another node could take over right now. Any problems come
next, followed by the nodes and real servers.

The state is read live from the kernel and the running processes. Large pools only list the
servers that need attention. Give a name or --all for every detail, including trackers, VIPs
and their announcements. On a real server, you'll see that host's setup instead.

Exit status:
  0  no problems, though the other node's state may be unknown
  1  there's a problem, or haldir isn't running

With --check, it exits like a Nagios or Icinga plugin: 0 if healthy, 1 for a warning, 2 if
clients aren't being served or there are two masters, and 3 if haldir doesn't answer or this
node is cut off. See docs/reference/status.md for all the verdicts.`,
		Example: `  haldir status
  haldir status web                # one virtual router or service in detail
  haldir status --real 192.0.2.11  # one real server's health checks`,
		RunE: func(cmd *cobra.Command, names []string) error {
			c.view.names = names
			switch {
			case c.real != "":
				return c.checks(cmd.Context())
			case c.check:
				return c.monitor(cmd.Context())
			case c.watches:
				return c.watch(cmd.Context())
			default:
				return c.status(cmd.Context())
			}
		},
	}
	withFlags(cmd, c.addSocket, c.addJSON)
	cmd.Flags().BoolVarP(&c.watches, "watch", "w", false, "refresh every second until you press Ctrl-C")
	cmd.Flags().BoolVarP(&c.view.all, "all", "a", false, "show everything in detail")
	cmd.Flags().StringVar(&c.real, "real", "", "show recent health checks for the server with this name or `IP[:PORT]`")
	cmd.Flags().BoolVar(&c.check, "check", false, "print only the verdict and problems, for monitoring")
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

// format returns a status as text. It fails if a name on the command line matches nothing in the status.
func (c *statusCommand) format(s api.Status) (string, error) {
	p := c.paint()
	if len(c.view.names) > 0 {
		selected, unknown := filterByName(s, c.view.names)
		if len(unknown) > 0 {
			return "", usagef("no virtual router, service, sync group or node is called %q", unknown[0])
		}
		return render.Status(selected, p), nil
	}
	if c.view.all {
		return render.Status(s, p), nil
	}
	if isTerminal(c.stdout) {
		s.Problems = render.FoldProblems(s)
	}
	return render.Overview(s, p), nil
}

// fetchStatus asks the director for its status. If the director does not answer, the error names the VIPs that the
// kernel has.
func (c *statusCommand) fetchStatus(ctx context.Context) (api.Status, error) {
	bounded, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := c.client().Status(bounded)
	if errors.Is(err, api.ErrNotRunning) {
		if ours, _ := c.heldAddresses(ctx); len(ours) > 0 {
			return status, fmt.Errorf("%w, but this host still has %s%s",
				err, safetext.List(ours), phrase.Remedy("start haldir, or run haldir cleanup"))
		}
		return status, c.explainRefusal(err)
	}
	if err == nil {
		return status, nil
	}
	if ctx.Err() != nil { // interrupted
		return status, err
	}
	timedOut := bounded.Err() != nil
	noDirector := errors.Is(err, api.ErrNoDirector)
	if !timedOut && !noDirector {
		return status, err
	}

	why := fmt.Sprintf("the director process did not answer within %v", statusTimeout)
	if noDirector {
		why = api.ErrNoDirector.Error()
	}
	held := "this host holds no VIPs"
	ours, err := c.heldAddresses(ctx)
	switch {
	case err != nil:
		held = err.Error()
	case len(ours) > 0:
		held = "this host holds " + safetext.List(ours)
	}
	return status, fmt.Errorf("cannot tell whether the pair is healthy: %s; %s", why, held)
}

// heldAddresses reads from the kernel which VIPs this host holds.
func (c *statusCommand) heldAddresses(ctx context.Context) (ours []string, err error) {
	bounded, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	host := apply.NewKernel(c.runDir, slog.New(slog.DiscardHandler))
	defer host.Close()
	present, err := host.Addresses(bounded)
	if err != nil {
		return nil, err
	}
	for _, a := range present {
		if a.Ours && a.Interface != "lo" { // lo has the VIPs of a real server
			ours = append(ours, fmt.Sprintf("%s on %s", a.Prefix, a.Interface))
		}
	}
	return ours, nil
}

func (c *statusCommand) status(ctx context.Context) error {
	status, err := c.fetchStatus(ctx)
	if errors.Is(err, api.ErrNotRunning) && !c.json {
		if notANode := c.realServerStatus(ctx); notANode != nil {
			return notANode
		}
	}
	if err != nil {
		return err
	}
	text, err := c.format(status)
	if err != nil && !c.json { // JSON has the whole status, whatever the names are
		return err
	}
	text += render.Outdated(status.Release, c.release)
	return c.print(status, text, hasNoProblems(status))
}

// hasNoProblems reports whether a status lists no problem and nothing unknown.
func hasNoProblems(s api.Status) bool { return len(s.Problems) == 0 && len(s.Unknown) == 0 }

// realServerStatus prints the state of a host that is a real server but not a node. Its error, which is nil on any
// other host, names the nodes that know the status of the pair.
func (c *statusCommand) realServerStatus(ctx context.Context) error {
	cfg, err := c.config.Load()
	if err != nil || cfg.Elects() {
		return nil
	}
	names := slicesx.Map(servedHere(cfg), func(s config.Service) string { return s.Name })
	if len(names) == 0 {
		return nil
	}
	server := &realserverCommand{
		output:      c.output,
		configFlags: configFlags{config: c.config},
		daemonFlags: c.daemonFlags,
	}
	_ = server.status(ctx) // with source NAT there is no setup to show
	role := "not a node"
	if cfg.Directs() {
		role = "and haldir run is not running here"
	}
	nodes := strings.Join(cfg.Nodes(), " or ")
	return fmt.Errorf("this host is a real server of %s, %s%s", safetext.List(names), role,
		phrase.Remedyf("run haldir status on %s; to test this host, run haldir realserver status or haldir doctor",
			cmp.Or(nodes, "a node")))
}

// Exit statuses of monitoring plugins.
const (
	pluginOK = iota
	pluginWarning
	pluginCritical
	pluginUnknown
)

// pluginStatus returns the exit status of a monitoring plugin for the status of a node.
func pluginStatus(status api.Status) int {
	state := status.Pair.State
	switch {
	case state == api.PairCutOff:
		return pluginUnknown
	case status.Pair.Critical():
		return pluginCritical
	case state == api.PairOK && hasNoProblems(status):
		return pluginOK
	}
	return pluginWarning
}

// monitor prints the verdict and the problems to stdout, where monitoring systems read them.
func (c *statusCommand) monitor(ctx context.Context) error {
	status, err := c.fetchStatus(ctx)
	var text string
	code := pluginUnknown
	if err != nil {
		text = fmt.Sprintf("Unknown: %v", err)
	} else {
		text = render.Verdict(status, terminalWidth(c.stdout))
		code = pluginStatus(status)
	}
	text = strings.TrimRight(text, "\n") + "\n"
	_, err = io.WriteString(c.stdout, text)
	if err != nil || code != pluginOK {
		return &statusError{code: code}
	}
	return nil
}

func (c *statusCommand) watch(ctx context.Context) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	for ctx.Err() == nil {
		next := time.Now().Add(watchInterval)
		status, err := c.fetchStatus(ctx)
		text := ""
		if err == nil {
			text, err = c.format(status)
		}
		if err != nil {
			text = render.Error(err, c.paint())
		}
		if width := terminalWidth(c.stdout); width > 0 {
			text = render.Fit(text, width)
		}
		text = render.Redraw(text, terminalHeight(c.stdout))
		if _, err := io.WriteString(render.Raw(c.stdout), text); err != nil {
			return err
		}
		_ = syncx.Sleep(ctx, time.Until(next))
	}
	return nil
}

// checks prints the checks of one real server with their recent results. The command fails if one of
// them is not up.
func (c *statusCommand) checks(ctx context.Context) error {
	report, err := c.client().Checks(ctx, c.real)
	if err != nil {
		return explainNotRunning(err)
	}
	bad := func(r api.CheckReport) bool { return r.Health != api.HealthUp || r.Stale }
	success := report.Unknown == "" && !slices.ContainsFunc(report.Checks, bad)
	return c.print(report, render.Checks(report, c.paint()), success)
}

// filterByName reduces a status to the objects with the given names. A virtual router with IPv4 and IPv6 addresses has
// two entries, such as "edge" and "edge/ipv6", and the first name selects both. The name of this node selects all its
// objects, unless one of them has that name too. The second result lists the names that match nothing.
func filterByName(s api.Status, names []string) (api.Status, []string) {
	whole := s
	found := map[string]bool{}
	// wanted also records in found which name has matched.
	wanted := func(name string) bool {
		blockName, _, _ := strings.Cut(name, "/")
		for _, n := range names {
			if n == name || n == blockName {
				found[n] = true
				return true
			}
		}
		return false
	}
	s.Routers = slicesx.Filter(s.Routers, func(r api.RouterStatus) bool { return wanted(r.Name) })
	s.Anycast = slicesx.Filter(s.Anycast, func(a api.AnycastStatus) bool { return wanted(a.Name) })
	s.Services = slicesx.Filter(s.Services, func(v api.ServiceStatus) bool { return wanted(v.Name) })
	s.Directors = slicesx.Filter(s.Directors, func(d api.DirectorStatus) bool { return wanted(d.Node) })
	s.Groups = slicesx.Filter(s.Groups, func(g api.GroupStatus) bool { return wanted(g.Name) })
	s.Interfaces = nil
	s.Processes = nil
	s.Removed = nil
	s.Foreign = nil
	s.Sync = nil
	s.ConnectionTable = nil
	s.Drift = nil
	if slices.Contains(names, s.Node) && !found[s.Node] {
		whole.Directors = s.Directors
		s = whole
	}

	// Of a node that was never heard, the verdict has all that is known.
	unknown := slicesx.Filter(names, func(n string) bool {
		return !found[n] && n != s.Node && !slices.Contains(s.Pair.Nodes, n)
	})
	return s, unknown
}
