package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// probeCommand is haldir drill probe.
type probeCommand struct {
	output
	daemonFlags
	key, keyFile string
	target       probe.Target
	send, expect string
	duration     time.Duration
}

func newDrillProbe(out output) *cobra.Command {
	c := &probeCommand{output: out}
	cmd := &cobra.Command{
		Use:   "probe ADDRESS",
		Short: "Measure a drill or a service from a client's point of view",
		Long: `Measure a drill or a service from a client's point of view. The probe sends a steady
stream of requests and reports how many were answered, by which server, and how long
any outage lasted. Run it on a client or, failing that, on the backup.

To measure a drill, paste the command that haldir drill prints. ADDRESS is then the node
that runs the drill, and the drill decides what to send.

Without --key or --key-file, ADDRESS is the service to measure: 192.0.2.100:25 for TCP,
http://192.0.2.100/up or udp://192.0.2.100:53. Press Ctrl-C to stop early.

Exit status: 0 if the drill passed or, without a drill, if every request was answered
and no connection broke; 1 if not, or if nothing could be measured; 2 for a usage error.`,
		Example: `  haldir drill probe 192.0.2.2 --key k3v7-x2aa-m5qe-7tbn
  haldir drill probe http://192.0.2.100/ --rate 1000 --for 10s`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := interruptible(cmd.Context())
			defer stop()
			if c.key != "" || c.keyFile != "" {
				for _, name := range []string{"rate", "for", "lasting", "send", "expect", "host", "who"} {
					if cmd.Flags().Changed(name) {
						return usagef("--%s cannot be used with a drill key, because the drill decides what to send", name)
					}
				}
				return c.measureDrill(ctx, args[0])
			}
			return c.probeService(ctx, args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&c.key, "key", "", "drill key, as printed by haldir drill")
	flags.StringVar(&c.keyFile, "key-file", "", "read the drill key from this file, for scheduled drills")
	flags.IntVar(&c.target.Rate, "rate", 100, fmt.Sprintf("requests per second, 1 to %d", probe.MaxRate))
	flags.DurationVar(&c.duration, "for", 10*time.Second, fmt.Sprintf("how long to measure, at most %v", probe.MaxTime))
	flags.IntVar(&c.target.Lasting, "lasting", 0, "long-lived connections to hold open while measuring")
	flags.StringVar(&c.send, "send", "", `text to send over TCP or UDP; escapes such as \r, \n and \x00 work`)
	flags.StringVar(&c.expect, "expect", "", "text that every response must contain")
	flags.StringVar(&c.target.Host, "host", "", "Host header for HTTP (default: the address)")
	flags.StringVar(&c.target.Who, "who", "",
		`HTTP header that identifies the server, or "line" to use the first line of the response`)
	return withFlags(cmd, c.addSocket, c.addJSON)
}

// readKey returns the key of a drill.
func (c *probeCommand) readKey() (probe.Key, error) {
	if c.key != "" && c.keyFile != "" {
		return "", errors.New("--key and --key-file cannot be used together")
	}
	if c.keyFile == "" {
		return probe.ParseKey(c.key)
	}
	data, err := statefile.Read(c.keyFile, statefile.ReadTimeout)
	if err != nil {
		return "", fmt.Errorf("reading the drill key in %s: %w", c.keyFile, err)
	}
	key, err := probe.ParseKey(string(data))
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.keyFile, err)
	}
	return key, nil
}

// measureDrill measures a drill that runs on another machine.
func (c *probeCommand) measureDrill(ctx context.Context, address string) error {
	key, keyErr := c.readKey()
	at, addressErr := drillAddress(address)
	if err := cmp.Or(keyErr, addressErr); err != nil {
		return usage(err)
	}
	var conclusion probe.Conclusion
	visit := probe.Visit{
		Drill:     at,
		Key:       key,
		Standby:   c.standby(ctx),
		Say:       c.progressf,
		Concluded: func(received probe.Conclusion) { conclusion = received },
	}
	clients, err := visit.Run(ctx)
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted: the drill won't get this probe's results")
	}
	if err != nil {
		return err
	}
	if conclusion.Result == "" { // the drill has sent no conclusion
		return c.printMeasurements(clients)
	}
	reason := report.Explain(conclusion.Result, conclusion.Reason, &clients)
	result := fmt.Sprintf("Drill result: %s. %s", conclusion.Result, reason)
	text := clients.Text() + "\n" + report.Paragraph("", 0, result)
	passed := conclusion.Result == report.Passed
	return c.print(clients, text, passed)
}

// standby returns the VIPs that this machine may take over. There are none if no director process runs here.
func (c *probeCommand) standby(ctx context.Context) probe.Standby {
	status, err := c.client().Status(ctx)
	if err != nil {
		return nil
	}
	return probe.StandbyOf(status)
}

// drillAddress parses the address of the node that runs a drill, with or without a port.
func drillAddress(text string) (netip.AddrPort, error) {
	withoutBrackets := strings.Trim(text, "[]")
	if a, err := netip.ParseAddr(withoutBrackets); err == nil {
		return netip.AddrPortFrom(a, probe.Port), nil
	}
	at, err := netip.ParseAddrPort(text)
	if err != nil || at.Port() == 0 {
		return at, fmt.Errorf("%q: expected the address of a node, such as 192.0.2.2 or 192.0.2.2:%d", text, probe.Port)
	}
	return at, nil
}

// probeService measures one service.
func (c *probeCommand) probeService(ctx context.Context, address string) error {
	target, err := c.service(address)
	if err != nil {
		return usage(err)
	}
	options := probe.Options{Targets: []probe.Target{target}, Longest: c.duration}
	options, err = options.Checked()
	if err != nil {
		return usage(err)
	}
	p := probe.On(c.standby(ctx))
	if err := p.Start(ctx, options); err != nil {
		return err
	}
	_ = syncx.Sleep(ctx, c.duration) // an interrupt only ends the measurement early
	clients, _, err := p.Stop(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	return c.printMeasurements(clients)
}

// service returns the target that an address and the flags describe.
func (c *probeCommand) service(text string) (probe.Target, error) {
	t, err := c.target.At(text)
	if err != nil {
		return t, err
	}
	if t.Send, err = unescape(c.send); err != nil {
		return t, fmt.Errorf("--send: %w", err)
	}
	if t.Expect, err = unescape(c.expect); err != nil {
		return t, fmt.Errorf("--expect: %w", err)
	}
	return t, nil
}

// unescape interprets the escapes of a Go string.
func unescape(text string) ([]byte, error) {
	withoutQuotes := strings.ReplaceAll(text, `"`, `\x22`)
	plain, err := strconv.Unquote(`"` + withoutQuotes + `"`)
	if err != nil {
		return nil, fmt.Errorf(`%q: invalid escape (you can use \\, \r, \n, \t and \x00)`, text)
	}
	return []byte(plain), nil
}

// printMeasurements prints the measurements of a probe.
func (c *probeCommand) printMeasurements(r report.Clients) error {
	flawless := r.Lost() == 0 && len(r.Blind) == 0 && r.Broken() == 0
	return c.print(r, r.Text(), flawless)
}
