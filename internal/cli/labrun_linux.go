package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
)

func newLabRun(out output) *cobra.Command {
	asHTML := false
	cmd := &cobra.Command{
		Use:   "run FILE",
		Short: "Run your own failure scenario from a file",
		Long: `Run your own failure scenario. FILE is a TOML file that describes a cluster and a list
of steps, such as crashing the master. A client sends requests throughout, and for each
step you see which servers answered, how many requests failed, and the longest outage.

See docs/lab.md for a sample file.

Exit status: 0 if every step ran, 1 if a step failed, 2 if FILE is invalid.`,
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
					progress: showVMProgress,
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
	cmd.Flags().BoolVar(&asHTML, "html", false, "print the report as an HTML page")
	cmd.MarkFlagsMutuallyExclusive("json", "html")
	return cmd
}
