package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// drillCommand is haldir drill with one fault.
type drillCommand struct {
	output
	daemonFlags
	// Most flags are stored directly in request. The other fields hold the remaining flags.
	request   drill.Request
	yes       bool
	dryRun    bool
	maxOutage time.Duration
	maxLost   uint64
	between   string
	notOn     []string
}

func newDrill(out output, release string) *cobra.Command {
	cmd := newFault(out, release, drill.Faults[0])
	cmd.Use = "drill"
	cmd.Short = "Rehearse a failure and measure what clients notice"
	cmd.Long = `Rehearse a failure on a live pair and measure what clients notice. If you don't name a
fault, this node hands its VIPs over to the other node and then takes them back.

` + aboutDrills
	cmd.Example = `  haldir drill --ask http://192.0.2.100/ --dry-run
  haldir drill --ask http://192.0.2.100/
  haldir drill node --max-outage 400ms`
	for _, f := range drill.Faults {
		cmd.AddCommand(newFault(out, release, f))
	}
	cmd.AddCommand(newDrillProbe(out), newDrillReport(out), newDrillAccept(out), newDrillRestore(out), newDrillGuard(out))
	return cmd
}

const aboutDrills = `A drill only runs on a healthy pair. It shows you the plan, asks you to start a probe
on a client, and waits for your confirmation. The fault ends on time even if this
command is killed or you lose your session. See docs/drills.md for a walkthrough.

Exit status: 0 if the drill passed, 1 if it failed, 2 if it was refused and nothing
happened, 3 if it couldn't be measured.`

func newFault(out output, release string, f drill.Fault) *cobra.Command {
	c := &drillCommand{
		output:  out,
		request: drill.Request{Fault: f, Release: release, Routers: desired.Routers},
	}
	cmd := &cobra.Command{
		Use:     strings.TrimSpace(f.Name + " " + f.Aim),
		Short:   f.Short,
		Long:    f.Help + "\n\n" + aboutDrills,
		Example: "  haldir drill " + f.Name + " --dry-run\n  haldir drill " + f.Name,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.request.Target = args
			c.request.By = operator()
			c.request.Reason = safetext.Line(c.request.Reason, api.MaxReason)
			if cmd.Flags().Changed("max-outage") {
				c.request.MaxOutage = &c.maxOutage
			}
			if cmd.Flags().Changed("max-lost") {
				c.request.MaxLost = &c.maxLost
			}
			return c.run(cmd.Context(), cmd.Flags().Changed("for"))
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&c.request.Lasts, "for", 0,
		"how long the fault lasts (default: 5s plus twice the failover time)")
	flags.StringVar(&c.request.Reason, "reason", "", "why you're running the drill, for the report")
	flags.BoolVarP(&c.yes, "yes", "y", false, "don't ask for confirmation")
	flags.BoolVar(&c.dryRun, "dry-run", false, "only show the plan")
	flags.BoolVar(&c.request.NoProbe, "no-probe", false, "run without a probe; nothing is measured, so the drill can't pass")
	flags.StringArrayVar(&c.request.Ask, "ask", nil,
		"URL for the probe to request, such as http://192.0.2.100/up (default: each service, as in its health check)")
	flags.IntVar(&c.request.Rate, "rate", 200,
		fmt.Sprintf("total requests per second, 1 to %d", probe.MaxRate))
	flags.IntVar(&c.request.Lasting, "lasting", 5, "long-lived connections to hold open to each TCP service")
	flags.DurationVar(&c.maxOutage, "max-outage", 0,
		"fail if an outage lasts longer than this (default: based on the timers)")
	flags.Uint64Var(&c.maxLost, "max-lost", 0,
		"fail if more requests than this are lost (default: as many as are sent during --max-outage)")
	flags.StringVar(&c.between, "between", "", "only run during these hours, such as 10:00-16:00")
	flags.StringSliceVar(&c.notOn, "not-on", nil,
		"skip the drill on these days, such as 2030-12-24 or 2030-12-20..2031-01-06")
	return withFlags(cmd, c.addSocket, c.addStateDir, c.addJSON)
}

// run plans the drill, and runs it after the confirmation. The parameter hasFor is set if --for was given.
func (c *drillCommand) run(ctx context.Context, hasFor bool) error {
	window, err := drill.ParseWindow(c.between, c.notOn)
	if err != nil {
		return usage(err)
	}
	lastsInRange := c.request.Lasts >= time.Second && c.request.Lasts <= drill.LongestFault
	switch {
	case hasFor && !lastsInRange:
		return usagef("--for %v: must be between 1s and %v", c.request.Lasts, drill.LongestFault)
	case c.request.Rate < 1 || c.request.Rate > probe.MaxRate:
		return usagef("--rate %d: must be between 1 and %d", c.request.Rate, probe.MaxRate)
	case c.maxOutage < 0:
		return usagef("--max-outage %v: must not be negative", c.maxOutage)
	}
	if err := privilege.Check(); err != nil {
		return usage(err)
	}
	if why := window.Closed(time.Now()); why != "" {
		fmt.Fprintf(c.stderr, "haldir: drill skipped: %s\n", why)
		return nil
	}

	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	planned, err := c.drillNode().Prepare(ctx, c.request)
	if err != nil {
		return refusedDrill(err)
	}
	if c.dryRun && c.json {
		return render.PrintJSON(c.stdout, planned.Plan)
	}
	measured := !c.request.NoProbe
	fmt.Fprint(c.stderr, render.DrillPlan(planned.Plan, planned.Budget, measured))
	if c.dryRun {
		return nil
	}

	if !c.yes && !isTerminalFile(os.Stdin) {
		return refusedDrill(errors.New("can't ask for confirmation without a terminal: use --yes, or --dry-run for the plan"))
	}
	if measured {
		server, err := c.awaitProbe(ctx, planned.Status, c.yes)
		if err != nil {
			return refusedDrill(err)
		}
		defer func() { _ = server.Close() }()
		planned.Probe = server
	}
	if !c.yes {
		if err := c.confirm(ctx, "Start the drill?"); err != nil {
			return refusedDrill(err)
		}
	}

	// The pair may have changed in the meantime.
	current, err := c.drillNode().Prepare(ctx, c.request)
	if err != nil {
		return refusedDrill(err)
	}
	current.Probe = planned.Probe
	return c.runDrill(ctx, current.Drill)
}

func refusedDrill(err error) error { return usagef("drill not started: %w", err) }

// runDrill runs a drill, then saves and prints its report.
func (c *drillCommand) runDrill(ctx context.Context, d drill.Drill) error {
	d.Keep = func(r report.Report) error { return history.Keep(c.stateDir, r) }
	d.Say = c.progressf
	d.Guard = c.startGuard
	pastDrills, err := history.Load(c.stateDir)
	if err != nil {
		return refusedDrill(err)
	}
	const maxEarlier = 5
	d.Earlier = pastDrills.Earlier(d.Fault.Name, maxEarlier)

	r, err := d.Run(ctx)
	if err != nil {
		return refusedDrill(err)
	}
	if server, remote := d.Probe.(*probe.Server); remote {
		server.Conclude(context.WithoutCancel(ctx), probe.Conclusion{Result: r.Result, Reason: r.Reason})
	}

	fmt.Fprintln(c.stderr) // sets the result off from the progress lines
	text := r.Summary() + "\nRun haldir drill report for the timeline and all measurements.\n"
	failed := r.Result == report.Failed
	if err := c.print(r, text, !failed); err != nil {
		return err
	}
	if r.Result != report.Passed {
		return &statusError{code: exitUnmeasured}
	}
	return nil
}

// confirm asks a question on the terminal. It returns an error unless the answer is yes.
func (c *drillCommand) confirm(ctx context.Context, question string) error {
	fmt.Fprintf(c.stderr, "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case reply := <-answer:
		if reply == "y" || reply == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(c.stderr)
	}
	return errors.New("you didn't confirm it")
}

// operator returns the user who runs this command.
func operator() string {
	c := api.Caller{User: "root", Login: os.Getenv("SUDO_USER")}
	if u, err := user.Current(); err == nil {
		c.User = u.Username
	}
	return c.String()
}

// arrivalTimeout is how long an unattended drill waits for its probe.
const arrivalTimeout = time.Minute

// awaitProbe waits until a probe on another machine connects. The result is the drill's end of that connection. An
// unattended drill waits at most arrivalTimeout.
func (c *drillCommand) awaitProbe(ctx context.Context, status api.Status, unattended bool) (*probe.Server, error) {
	key, err := c.drillKey()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", ":"+strconv.Itoa(probe.Port))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("another drill is running on this node: wait until it ends (TCP port %d is in use)",
			probe.Port)
	}
	if err != nil {
		return nil, fmt.Errorf("waiting for a probe: %w", err)
	}
	server, err := probe.Open(listener, key)
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}

	// The source address of any adverts is an address of this node.
	router, _ := slicesx.Find(status.Routers, func(r api.RouterStatus) bool { return r.Source != "" })
	address := cmp.Or(router.Source, "ADDRESS")
	runDir := "" // a probe on the other node needs this to ask its daemon which VIPs that node might take over
	if c.runDir != defaultRunDir {
		runDir = " --run-dir " + c.runDir
	}
	fmt.Fprint(c.stderr, "\nA probe measures what clients notice. Run it on a client or, failing that, on\n"+
		"the other node:\n\n")
	fmt.Fprintf(render.Raw(c.stderr), "    haldir drill probe %s --key %s%s\n\n", address, key, runDir)

	if unattended {
		var cancel context.CancelFunc
		noProbe := fmt.Errorf("no probe connected within %v%s",
			arrivalTimeout, phrase.Remedyf("start it, and open TCP port %d in this node's firewall", probe.Port))
		ctx, cancel = context.WithTimeoutCause(ctx, arrivalTimeout, noProbe)
		defer cancel()
	}
	node, err := server.Arrived(ctx)
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	fmt.Fprintf(c.stderr, "The probe on %s has connected.\n", node)
	return server, nil
}

// drillKey returns the key of this node's drills. The first drill creates the key. It never changes, so
// that a probe can wait for unattended drills.
func (c *drillCommand) drillKey() (probe.Key, error) {
	path := filepath.Join(c.stateDir, "drill.key")
	text, err := statefile.Read(path, statefile.ReadTimeout)
	if err == nil {
		return probe.ParseKey(string(text))
	}
	key := probe.NewKey()
	err = statefile.Write(path, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, key)
		return err
	})
	return key, err
}
