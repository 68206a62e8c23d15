package cli

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/report"
)

func newDrillReport(out output) *cobra.Command {
	c := &drillStateCommand{output: out}
	var htmlFile string
	cmd := &cobra.Command{
		Use:   "report [ID]",
		Short: "Show a drill's result, timeline and measurements",
		Long: `Show a drill's result, timeline and measurements. You get this node's latest drill,
unless you pass the ID that an earlier drill printed.`,
		Example: "  haldir drill report\n  haldir drill report --html drill.html",
		RunE: func(_ *cobra.Command, args []string) error {
			r, err := history.Report(c.stateDir, optionalArgument(args))
			if err != nil {
				return usage(err)
			}
			awaited, err := history.Awaited(c.runDir, r)
			if err != nil {
				return err
			}
			if awaited {
				return usage(errors.New("a drill is running: its report will be ready when it finishes"))
			}
			if htmlFile != "" {
				return writePage(htmlFile, r)
			}
			const success = true // even if the drill has failed
			return c.print(r, r.Text(), success)
		},
	}
	cmd.Flags().StringVar(&htmlFile, "html", "", "write the report to this file as an HTML page")
	withFlags(cmd, c.addRunDir, c.addStateDir, c.addJSON)
	cmd.MarkFlagsMutuallyExclusive("html", "json")
	return cmd
}

// writePage writes a report as a web page.
func writePage(path string, r report.Report) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	err = r.HTML(f)
	return errors.Join(err, f.Close())
}

func newDrillAccept(out output) *cobra.Command {
	c := &drillStateCommand{output: out}
	cmd := &cobra.Command{
		Use:   "accept",
		Short: "Acknowledge a failed drill so that new ones can run",
		Long: `Acknowledge a failed drill once you've looked into it. Until you do, this node refuses
to run new drills and haldir status lists the failure as a problem.

haldir events shows who acknowledged it.`,
		Example: "  haldir drill report\n  haldir drill accept",
		RunE: func(cmd *cobra.Command, _ []string) error {
			h, err := history.Load(c.stateDir)
			if err != nil {
				return err
			}
			failed := h.Failed()
			if failed == nil {
				fmt.Fprintln(c.stdout, "there is no failed drill to accept")
				return nil
			}
			if err := history.Accept(c.stateDir, operator(), time.Now()); err != nil {
				return err
			}
			at := failed.At.Local().Format(time.DateTime)
			fmt.Fprintf(c.stdout, "accepted the failed %s drill from %s\n", failed.Fault, at)
			err = c.client().NoteDrill(cmd.Context(), api.DrillNote{Fault: failed.Fault, What: "accepted"})
			if errors.Is(err, api.ErrNotRunning) {
				return nil // without a daemon there is no journal
			}
			return err
		},
	}
	return withFlags(cmd, c.addSocket, c.addStateDir)
}
