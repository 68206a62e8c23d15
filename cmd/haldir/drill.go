package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"os/user"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
)

// drillFlags are the flags that all faults share.
type drillFlags struct {
	lasts     time.Duration
	reason    string
	yes       bool
	dryRun    bool
	noProbe   bool
	ask       []string
	rate      int
	lasting   int
	maxOutage time.Duration
	maxLost   uint64
	between   string
	notOn     []string

	// given reports whether a flag was set.
	given func(name string) bool
}

func newDrill(s *settings) *cobra.Command {
	cmd := s.newFault(drill.Faults[0])
	cmd.Use = "drill"
	cmd.Short = "Rehearse a failure on this pair, and measure what clients notice"
	cmd.Long = `Cause a failure on a pair in service, and measure what clients notice. If you do not name
a fault, this node hands over and then takes its virtual routers back.

` + aboutDrills
	cmd.Example = "  haldir drill --dry-run\n  haldir drill\n  haldir drill node --max-outage 400ms"
	for _, f := range drill.Faults {
		cmd.AddCommand(s.newFault(f))
	}
	cmd.AddCommand(newDrillProbe(s), newDrillReport(s), newDrillAccept(s), newDrillRestore(s), newDrillGuard(s))
	return cmd
}

const aboutDrills = `A drill starts only if the pair is healthy, a probe measures from the side of the clients,
and you confirm. First it shows what clients may notice. A separate process ends the fault
when its time is over, even if this command dies or the terminal closes.

Exit status 0: passed. 1: failed. 2: refused, nothing was done. 3: not measured.`

func (s *settings) newFault(f drill.Fault) *cobra.Command {
	var flags drillFlags
	cmd := &cobra.Command{
		Use: strings.TrimSpace(f.Name + " " + f.Aim), Short: f.Short,
		Long:    f.What + "\n\n" + aboutDrills,
		Example: "  haldir drill " + f.Name + " --dry-run\n  haldir drill " + f.Name,
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.given = cmd.Flags().Changed
			return s.drill(cmd.Context(), f, args, flags)
		},
	}
	set := cmd.Flags()
	set.DurationVar(&flags.lasts, "for", 0, "end the fault after this time (default: some seconds, depending on the timers)")
	set.StringVar(&flags.reason, "reason", "", "reason to show in the report")
	set.BoolVarP(&flags.yes, "yes", "y", false, "start without asking for confirmation")
	set.BoolVar(&flags.dryRun, "dry-run", false, "show the plan without doing anything")
	set.BoolVar(&flags.noProbe, "no-probe", false, "do not measure; such a drill cannot pass")
	set.StringArrayVar(&flags.ask, "ask", nil, "send requests to this URL, such as http://192.0.2.100/up (default: to each service, like its health checks)")
	set.IntVar(&flags.rate, "rate", 200, fmt.Sprintf("requests per second to all services together, 1 to %d", probe.MaxRate))
	set.IntVar(&flags.lasting, "lasting", 5, "connections to keep open to each TCP service")
	set.DurationVar(&flags.maxOutage, "max-outage", 0, "fail if clients get no answer for longer than this (default: depends on the timers)")
	set.Uint64Var(&flags.maxLost, "max-lost", 0, "fail if more requests than this get no good answer (default: as many as are sent during the longest allowed outage)")
	set.StringVar(&flags.between, "between", "", "run only at this time of day, such as 10:00-16:00")
	set.StringSliceVar(&flags.notOn, "not-on", nil, "do not run on these days, such as 2030-12-24 or 2030-12-20..2031-01-06")
	return withFlags(cmd, s.addSocket, s.addStateDir, s.addJSON)
}

func (s *settings) drill(ctx context.Context, f drill.Fault, target []string, flags drillFlags) error {
	window, err := drill.ParseWindow(flags.between, flags.notOn)
	switch {
	case err != nil:
		return usage(err)
	case flags.given("for") && (flags.lasts < time.Second || flags.lasts > drill.LongestFault):
		return usagef("--for %v: must be between 1s and %v", flags.lasts, drill.LongestFault)
	case flags.rate < 1 || flags.rate > probe.MaxRate:
		return usagef("--rate %d: must be between 1 and %d", flags.rate, probe.MaxRate)
	case flags.maxOutage < 0:
		return usagef("--max-outage %v: must not be negative", flags.maxOutage)
	}
	if err := privileged(); err != nil {
		return usage(err)
	}
	if why := window.Closed(time.Now()); why != "" {
		fmt.Fprintf(s.stderr, "haldir: no drill: %s\n", why)
		return nil
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	d, err := s.planDrill(ctx, f, target, flags)
	if err != nil {
		return refusedDrill(err)
	}
	if flags.dryRun && s.json {
		return printJSON(s.stdout, d.Plan)
	}
	fmt.Fprint(s.stderr, describePlan(d.Plan, d.Budget, !flags.noProbe))
	if flags.dryRun {
		return nil
	}
	if !flags.yes && !term.IsTerminal(int(os.Stdin.Fd())) {
		return refusedDrill(errors.New("no terminal to ask for confirmation: use --yes, or --dry-run to see only the plan"))
	}
	if !flags.noProbe {
		door, err := s.awaitProbe(ctx, d.Status, flags.yes)
		if err != nil {
			return refusedDrill(err)
		}
		defer func() { _ = door.Close() }()
		d.Probe = door
	}
	if !flags.yes {
		if err := s.confirm(ctx, "Start?"); err != nil {
			return refusedDrill(err)
		}
	}
	// The pair may have changed in the meantime.
	now, err := s.planDrill(ctx, f, target, flags)
	if err != nil {
		return refusedDrill(err)
	}
	now.Probe = d.Probe
	return s.runDrill(ctx, now.Drill)
}

func refusedDrill(err error) error { return usagef("no drill: %w", err) }

// runDrill runs a drill, then saves and prints its report.
func (s *settings) runDrill(ctx context.Context, d drill.Drill) error {
	d.Keep = func(r report.Report) error { return history.Keep(s.stateDir, r) }
	d.Say, d.Guard = s.say, s.startGuard
	before, err := history.Load(s.stateDir)
	if err != nil {
		return refusedDrill(err)
	}
	d.Earlier = before.Earlier(d.Fault.Name, 5)
	r, err := d.Run(ctx)
	if err != nil {
		return refusedDrill(err)
	}
	err = s.print(r, r.Summary()+"\nFor the timeline and the measurements, run haldir drill report.\n", r.Result != report.Failed)
	if err == nil && r.Result != report.Passed {
		return &statusError{code: exitUnmeasured}
	}
	return err
}

// describePlan describes the drill to the operator who has to confirm it.
func describePlan(p drill.Plan, b report.Budget, measured bool) string {
	var text strings.Builder
	addf := func(format string, args ...any) { fmt.Fprintf(&text, "  "+format+"\n", args...) }
	fmt.Fprintf(&text, "Drill %s on %s, while %s can take over:\n", strings.Join(append([]string{p.Fault}, p.Target...), " "), p.Node, strings.Join(p.Peers, " or "))
	addf("%s", p.What)
	addf("What clients may notice: %s", p.Announced().Text)
	if measured {
		addf("It passes with an outage of at most %s and at most %s.", report.Duration(b.MaxOutage), count(int(b.MaxLost), "lost request"))
	} else {
		addf("Without a probe it cannot pass.")
	}
	if p.Restores {
		addf("The fault ends after %s, even if this command dies.", p.Lasts.Duration())
	}
	if len(p.Stays) > 0 {
		addf("Afterwards %s stays master of %s, as configured. To return it, run haldir failback there.", strings.Join(p.Peers, " or "), strings.Join(p.Stays, ", "))
	}
	return text.String()
}

// confirm asks a question on the terminal. It returns an error unless the answer is yes.
func (s *settings) confirm(ctx context.Context, question string) error {
	fmt.Fprintf(s.stderr, "%s [y/N] ", question)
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
		fmt.Fprintln(s.stderr)
	}
	return errors.New("not confirmed")
}

// operator returns the user who runs this command.
func operator() string {
	c := api.Caller{User: "root", Login: os.Getenv("SUDO_USER")}
	if u, err := user.Current(); err == nil {
		c.User = u.Username
	}
	return c.String()
}
