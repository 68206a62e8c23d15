package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// guestRate is the number of requests per second in a guest, where each one takes long to emulate.
const guestRate = 50

// labDemoCommand is haldir lab demo.
type labDemoCommand struct {
	output
	host labHost
	// screen is the standard output while the parts run.
	screen *progressWriter
}

func newLabDemo(out output) *cobra.Command {
	c := &labDemoCommand{output: out, host: thisLabHost()}
	var forward, htmlFile string
	interval := lab.DefaultSpec(lab.ForwardNone).Lab.Interval
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch a pair fail over, and see what a client notices",
		Long: `Watch a pair fail over on this machine, and see what a client notices at each step.

In the first part, two nodes share a virtual IP (VIP). The master hands it over, freezes,
crashes and loses its proxy. In the second part, the pair balances traffic over two real
servers. One of them dies, and then the master crashes.

Run the demo as root. Any part that this kernel can't run moves to a QEMU VM, which is
slower. See docs/lab.md for what to expect.`,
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
				if c.host.isGuest {
					spec.Client.UDP = guestRate
				}
				if err := spec.Validate(); err != nil {
					return usage(err)
				}
				specs = append(specs, spec)
			}
			if _, err := os.Stat(filepath.Dir(htmlFile)); err != nil {
				return usagef("writing the report: %w", err)
			}

			if !c.reportsToHost(htmlFile) {
				fmt.Fprint(c.stdout, demoIntroduction)
			}
			reports, demoErr := c.labDemo(cmd.Context(), specs)
			if len(reports) == 0 { // a failed demonstration may have reports too
				return demoErr
			}
			if err := c.conclude(reports, htmlFile); err != nil {
				return cmp.Or(demoErr, fmt.Errorf("writing the report: %w", err))
			}
			return demoErr
		},
	}
	cmd.Flags().StringVar(&forward, "forward", "", "run just one part: none for failover only, or dr, tun, nat or snat for load balancing")
	cmd.Flags().DurationVar(&interval, "interval", interval, "time between VRRP adverts")
	cmd.Flags().StringVar(&htmlFile, "html", "", "also write an HTML report to this file")
	return cmd
}

const demoIntroduction = `This demo builds a small cluster out of network namespaces, breaks it on purpose
and shows what a client notices. After each step, you'll also see the first line
of "haldir status".

`

// reportsToHost reports whether this is the demo inside the VM, whose host prints the introduction and the summary.
func (c *labDemoCommand) reportsToHost(file string) bool { return c.host.isGuest && file == labReport }

// conclude prints the table and the next step, and writes the web page if there is a file for it. A guest only leaves
// the reports for its host.
func (c *labDemoCommand) conclude(reports []report.Report, file string) error {
	var content bytes.Buffer
	if c.reportsToHost(file) {
		if err := gob.NewEncoder(&content).Encode(reports); err != nil {
			return err
		}
		return os.WriteFile(file, content.Bytes(), 0o644)
	}
	fmt.Fprintf(c.stdout, "\n== Summary: what each step cost the client ==\n%s\n", lab.DemoTable(reports...))
	if file != "" {
		if err := report.HTML(&content, reports...); err != nil {
			return err
		}
		if err := os.WriteFile(file, content.Bytes(), 0o644); err != nil {
			return err
		}
	}
	if file == "" {
		fmt.Fprintln(c.stdout, "For a report with charts and a timeline, run the demo with --html FILE.")
	} else {
		fmt.Fprintln(c.stdout, "For charts and a timeline, open", file)
	}
	fmt.Fprintln(c.stdout, `Next: follow the "Quick start" in README.md to set up your own pair.`)
	return nil
}

// labDemo shows the parts in order, and returns their reports. If the last parts need a guest, the guest boots while
// the earlier parts run.
func (c *labDemoCommand) labDemo(ctx context.Context, parts []lab.Spec) (reports []report.Report, err error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	c.screen = &progressWriter{
		out:      wrapIfTerminal(c.stdout),
		show:     func(text string) { showProgress(c.stdout, text) },
		activity: "measuring",
	}
	stopProgress := c.screen.start()
	defer stopProgress()

	var inGuest *guestDemo
	needsGuest := func(spec lab.Spec) bool { return c.host.tryDemo(ctx, spec) != nil }
	if first := slices.IndexFunc(parts, needsGuest); first >= 0 {
		background := first > 0
		inGuest = c.newGuestDemo(ctx, parts[first:], background)
		inGuest.running.Go(func() error { return inGuest.lab.run(ctx) })
		defer func() {
			stop() // ends the guest if an earlier part has failed
			_ = inGuest.running.Wait()
		}()
		parts = parts[:first]
	}

	for i, spec := range parts {
		if i > 0 {
			fmt.Fprintln(c.screen)
		}
		var result report.Report
		err := lab.Demo(ctx, lab.DemoOptions{
			Spec:      spec,
			Out:       c.screen,
			Kernel:    "Linux " + kernelRelease(),
			Report:    &result,
			OmitTable: true,
		})
		if result.Result != "" { // there may be a report despite an error
			reports = append(reports, result)
		}
		if err != nil {
			return reports, err
		}
	}

	if inGuest == nil {
		return reports, nil
	}
	if len(parts) > 0 {
		fmt.Fprintln(c.screen)
	}
	more, err := inGuest.show()
	if errors.Is(err, guest.ErrUnprepared) && len(parts) > 0 {
		withoutDetails, _, _ := strings.Cut(err.Error(), "\n")
		fmt.Fprintf(c.screen, "Not shown: load balancing (%s)%s\n",
			withoutDetails, phrase.Remedy(guestRemedy(os.Args[0], "lab", "demo", "--forward", lab.ForwardDR)))
		return reports, nil
	}
	return append(reports, more...), err
}

// guestDemo is a demonstration in a guest.
type guestDemo struct {
	lab     guestLab
	begin   chan struct{} // closed to start a demonstration in the background
	running errgroup.Group
	report  bytes.Buffer

	progress guest.Progress
	mu       sync.Mutex
	step     string // the latest step of the preparation
	shown    bool   // true once the steps are passed on to progress
}

// lingerModules are the kernel modules of the first linger. An emulated processor needs a second to load them, which
// would delay that handover.
var lingerModules = []string{"nft_dup_netdev", "nft_dup_ipv4", "tcp_diag"}

// newGuestDemo describes a guest for one part of the demonstration, or for both. If background is set, the guest can
// boot while another part is shown, and starts its own when the method show is called.
func (c *labDemoCommand) newGuestDemo(ctx context.Context, parts []lab.Spec, background bool) *guestDemo {
	d := &guestDemo{begin: make(chan struct{}), progress: showVMProgress}
	d.lab = guestLab{
		reason:   c.host.tryDemo(ctx, parts[0]),
		args:     []string{"lab", "demo", "--interval", parts[0].Lab.Interval.String(), "--html", labReport},
		files:    guest.Files{},
		modules:  lingerModules,
		ownClock: true,
		progress: d.prepare,
		stdout:   c.screen,
		stderr:   c.stderr,
		report:   &d.report,
		onStart: func() {
			c.screen.setActivity("measuring in the VM")
			fmt.Fprint(c.screen, "The times below use the VM's own clock, so your CPU's speed doesn't affect them.\n\n")
		},
	}
	if isTerminal(c.stdout) {
		d.progress = c.screen.setActivity
		if isTerminal(c.stderr) {
			d.lab.stderr = c.screen // an error must not continue the line of progress
		}
	}
	if len(parts) == 1 {
		d.lab.args = append(d.lab.args, "--forward", parts[0].Lab.Forward)
	}
	if background {
		d.lab.begin = d.begin
	}
	return d
}

// prepare records a step of the guest's preparation, and shows it unless another part still runs.
func (d *guestDemo) prepare(step string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.step = step
	if d.shown {
		d.progress(step)
	}
}

// showPreparation shows the current step of the preparation, and all later ones.
func (d *guestDemo) showPreparation() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shown = true
	if d.step != "" {
		d.progress(d.step)
	}
}

// show shows the demonstration as soon as the guest has booted, and returns its reports.
func (d *guestDemo) show() (reports []report.Report, err error) {
	d.lab.announce(d.lab.stdout)
	d.showPreparation()
	close(d.begin)
	err = d.running.Wait()
	if d.report.Len() == 0 {
		return nil, err
	}
	decodeErr := gob.NewDecoder(&d.report).Decode(&reports)
	if err == nil && decodeErr != nil {
		err = fmt.Errorf("reading the VM's report: %w", decodeErr)
	}
	return reports, err
}
