package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/lab"
	"github.com/haldir-lb/haldir/lab/guest"
)

func newLabRun(out output) *cobra.Command {
	asHTML := false
	cmd := &cobra.Command{
		Use:   "run FILE",
		Short: "Run the cluster and the faults that a file describes",
		Long: `Build the cluster that a TOML file describes, and run the steps in the file while a
client sends requests. For each step the output shows how many requests each server
answered, how many were lost or reset, and the longest time without an answer.
docs/lab.md describes the file.

Exit status 0: every step was done. 1: a step failed. 2: the file is invalid.`,
		Example: "  haldir lab run failover.toml\n  haldir lab run failover.toml --html > report.html",
		RunE: func(cmd *cobra.Command, args []string) error {
			spec, err := lab.LoadSpec(args[0])
			if err != nil {
				return usage(err)
			}
			ctx, stop := interruptible(cmd.Context())
			defer stop()
			if reason := thisLabHost().tryLab(ctx, spec); reason != nil {
				inGuest := guestLab{
					reason:   reason,
					args:     labArguments(args[0]),
					files:    guest.Files{labFile: args[0]},
					progress: guest.ShowProgress,
					stdout:   out.stdout,
					stderr:   os.Stderr,
				}
				inGuest.announce(os.Stderr)
				return inGuest.run(ctx)
			}
			return lab.Play(ctx, lab.PlayOptions{Spec: spec, Out: out.stdout, JSON: out.json, HTML: asHTML})
		},
	}
	out.addJSON(cmd)
	cmd.Flags().BoolVar(&asHTML, "html", false, "print the report as a web page")
	cmd.MarkFlagsMutuallyExclusive("json", "html")
	return cmd
}
