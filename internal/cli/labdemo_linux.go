package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/lab"
	"github.com/haldir-lb/haldir/lab/guest"
)

// guestInterval is the default advert interval of a demonstration in a guest, which can pause for longer than a backup
// waits at 100 ms.
const guestInterval = 500 * time.Millisecond

// labDemoCommand is haldir lab demo.
type labDemoCommand struct {
	output
	host labHost
}

func newLabDemo(out output) *cobra.Command {
	c := &labDemoCommand{output: out, host: thisLabHost()}
	var forward, htmlFile string
	interval := lab.DefaultSpec(lab.ForwardNone).Lab.Interval
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show failovers, and what a client notices",
		Long: `Show two machines with one address: an election, the death of a process, the crash and
the return of the master, and a planned stop. Then show a pair that balances to two real
servers. A client sends a thousand requests per second, or fewer on a slow machine, and
a table shows the results.

If this kernel has no ip_vs, the second part runs in a guest kernel, which boots during
the first part. If no guest can be installed, the demonstration ends after the first
part. Without the rights for network namespaces, or on a kernel that cannot relay open
connections, both parts run in the guest.

With --forward, show only that mode.`,
		Example: `  haldir lab demo
  haldir lab demo --forward none --html demo.html
  haldir lab demo --forward nat --interval 1s`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			modes := []string{lab.ForwardNone, lab.ForwardDR}
			if forward != "" {
				modes = []string{forward}
			}
			var specs []lab.Spec
			for _, mode := range modes {
				spec := lab.DefaultSpec(mode)
				spec.Lab.Interval = interval
				if !cmd.Flags().Changed("interval") && c.host.tryDemo(cmd.Context(), spec) != nil {
					spec.Lab.Interval = guestInterval
				}
				if err := spec.Validate(); err != nil {
					return usage(err)
				}
				specs = append(specs, spec)
			}
			if _, err := os.Stat(filepath.Dir(htmlFile)); err != nil {
				return usagef("writing the report: %w", err)
			}

			withReport := htmlFile != ""
			reports, demoErr := c.labDemo(cmd.Context(), specs, withReport)
			if withReport && len(reports) > 0 {
				err := c.writeDemo(htmlFile, reports) // a failed demonstration has reports too
				if err != nil && demoErr == nil {
					return fmt.Errorf("writing the report: %w", err)
				}
			}
			return demoErr
		},
	}
	cmd.Flags().StringVar(&forward, "forward", "", "show only this mode: none (no balancing), dr, tun, nat or snat")
	cmd.Flags().DurationVar(&interval, "interval", interval,
		"VRRP advertisement interval; unless it is set, a guest uses "+guestInterval.String())
	cmd.Flags().StringVar(&htmlFile, "html", "", "write the report to this file as a web page")
	return cmd
}

// writeDemo writes the reports as a web page. In a guest it writes them as JSON, for the host to read.
func (c *labDemoCommand) writeDemo(file string, reports []report.Report) error {
	var out bytes.Buffer
	if _, inside := guest.Inside(); inside {
		if err := json.NewEncoder(&out).Encode(reports); err != nil {
			return err
		}
		return os.WriteFile(file, out.Bytes(), 0o644)
	}
	if err := report.HTML(&out, reports...); err != nil {
		return err
	}
	if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
		return err
	}
	fmt.Fprintf(c.stdout, "\n  The report as a web page: %s\n", file)
	return nil
}

// labDemo shows the parts in order, and returns their reports. If the last parts need a guest, the guest boots while
// the earlier parts run. There are reports only if withReport is set.
func (c *labDemoCommand) labDemo(
	ctx context.Context, parts []lab.Spec, withReport bool,
) (reports []report.Report, err error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	var inGuest *guestDemo
	needsGuest := func(spec lab.Spec) bool { return c.host.tryDemo(ctx, spec) != nil }
	if first := slices.IndexFunc(parts, needsGuest); first >= 0 {
		background := first > 0
		inGuest = c.bootDemo(ctx, parts[first:], withReport, background)
		defer func() {
			stop() // ends the guest if an earlier part has failed
			_ = inGuest.running.Wait()
		}()
		parts = parts[:first]
	}

	for i, spec := range parts {
		if i > 0 {
			fmt.Println()
		}
		options := lab.DemoOptions{Spec: spec, Out: os.Stdout, Kernel: kernelRelease()}
		if _, inside := guest.Inside(); inside {
			options.Kernel += " (an emulated guest, which is slow)"
		}
		if withReport {
			options.Report = new(report.Report)
		}
		err := lab.Demo(ctx, options)
		if withReport && options.Report.Result != "" { // there may be a report despite an error
			reports = append(reports, *options.Report)
		}
		if err != nil {
			return reports, err
		}
	}

	if inGuest == nil {
		return reports, nil
	}
	more, err := inGuest.show()
	if errors.Is(err, guest.ErrUnprepared) && len(parts) > 0 {
		withoutDetails, _, _ := strings.Cut(err.Error(), "\n")
		fmt.Fprintf(c.stdout, "\n  Not shown: balancing, because %v (%s).\n  To see it: %s\n",
			inGuest.lab.reason, withoutDetails, guestRemedy(os.Args[0], "lab", "demo", "--forward", lab.ForwardDR))
		return reports, nil
	}
	return append(reports, more...), err
}

// guestDemo is a demonstration in a guest.
type guestDemo struct {
	lab     guestLab
	begin   chan struct{} // closed to start a demonstration in the background
	shown   atomic.Bool   // true once the guest's progress is to be printed
	running errgroup.Group
	report  bytes.Buffer
}

// lingerModules are the kernel modules of the first linger. An emulated processor needs a second to load them, which
// would delay that handover.
var lingerModules = []string{"nft_dup_netdev", "nft_dup_ipv4", "tcp_diag"}

// bootDemo boots a guest for one part of the demonstration, or for both. If background is set, the guest boots while
// another part is shown, and starts its own when the method show is called.
func (c *labDemoCommand) bootDemo(ctx context.Context, parts []lab.Spec, withReport, background bool) *guestDemo {
	d := &guestDemo{begin: make(chan struct{})}
	d.lab = guestLab{
		reason:   c.host.tryDemo(ctx, parts[0]),
		args:     []string{"lab", "demo", "--interval", parts[0].Lab.Interval.String()},
		files:    guest.Files{},
		modules:  lingerModules,
		ownClock: true,
		stdout:   os.Stdout,
		progress: func(step string) {
			if d.shown.Load() {
				guest.ShowProgress(step)
			}
		},
	}
	if len(parts) == 1 {
		d.lab.args = append(d.lab.args, "--forward", parts[0].Lab.Forward)
	}
	d.shown.Store(!background)
	if background {
		d.lab.begin = d.begin
	}
	if withReport {
		d.lab.args = append(d.lab.args, "--html", labReport)
		d.lab.report = &d.report
	}
	d.running.Go(func() error { return d.lab.run(ctx) })
	return d
}

// show shows the demonstration as soon as the guest has booted, and returns its reports.
func (d *guestDemo) show() (reports []report.Report, err error) {
	d.shown.Store(true)
	fmt.Println()
	close(d.begin)
	err = d.running.Wait()
	if d.report.Len() == 0 {
		return nil, err
	}
	decodeErr := json.Unmarshal(d.report.Bytes(), &reports)
	if err == nil && decodeErr != nil {
		err = fmt.Errorf("reading the report of the guest: %w", decodeErr)
	}
	return reports, err
}
