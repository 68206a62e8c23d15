package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// probeFlags are the flags of haldir drill probe.
type probeFlags struct {
	key, keyFile string
	target       probe.Target
	send, expect string
	lasts        time.Duration
}

func newDrillProbe(s *settings) *cobra.Command {
	var f probeFlags
	cmd := &cobra.Command{
		Use:   "probe ADDRESS",
		Short: "Measure a drill, or a service, from the side of the clients",
		Long: `Send requests to services at an even pace and record what became of each: answered by which
server, lost, refused, reset or wrong. Run the probe on a client machine, or on the other
director if you have none. There it sets accept_local on the interface while it runs, so
that it also measures what that director itself serves after a takeover.

With a key, ADDRESS is the director on which you run haldir drill, which shows the key. The
probe waits for the drill, sends requests to the services in its configuration, and returns
the results. It contacts no other machine.

Without a key, ADDRESS is a service, such as 192.0.2.100:25 for TCP, http://192.0.2.100/up,
or udp://192.0.2.100:53. The probe runs until its time is over or you press Ctrl-C.

Exit status 0: every request was answered and no connection broke. 1: a request was not
answered, a connection broke, or nothing could be measured. 2: wrong usage.`,
		Example: `  haldir drill probe 192.0.2.2 --key k3v7-x2aa-m5qe-7tbn
  haldir drill probe http://192.0.2.100/ --rate 1000 --for 10s`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := interruptible(cmd.Context())
			defer stop()
			if f.key != "" || f.keyFile != "" {
				for _, name := range []string{"rate", "for", "lasting", "send", "expect", "host", "who"} {
					if cmd.Flags().Changed(name) {
						return usagef("--%s cannot be used with a key, because the drill decides what to send", name)
					}
				}
				return s.visitDrill(ctx, args[0], f)
			}
			return s.probeService(ctx, args[0], f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.key, "key", "", "key that haldir drill shows")
	flags.StringVar(&f.keyFile, "key-file", "", "file with the key, for unattended drills")
	flags.IntVar(&f.target.Rate, "rate", 100, fmt.Sprintf("requests per second, 1 to %d", probe.MaxRate))
	flags.DurationVar(&f.lasts, "for", 10*time.Second, fmt.Sprintf("how long to send, at most %v", probe.MaxTime))
	flags.IntVar(&f.target.Lasting, "lasting", 0, "connections to open at the start and keep until the end")
	flags.StringVar(&f.send, "send", "", `text to send by TCP or UDP, with escapes such as \r, \n and \x00`)
	flags.StringVar(&f.expect, "expect", "", "text that every answer must contain")
	flags.StringVar(&f.target.Host, "host", "", "Host header for HTTP (default: the address)")
	flags.StringVar(&f.target.Who, "who", "", `HTTP header that names the server that answered, or "line" if the first line does`)
	return withFlags(cmd, s.addSocket, s.addJSON)
}

// readKey returns the key of a drill.
func (f probeFlags) readKey() (probe.Key, error) {
	if f.key != "" && f.keyFile != "" {
		return "", errors.New("--key and --key-file cannot be used together")
	}
	if f.keyFile == "" {
		return probe.ParseKey(f.key)
	}
	data, err := statefile.Read(f.keyFile, statefile.ReadBound)
	if err != nil {
		return "", fmt.Errorf("reading the key in %s: %w", f.keyFile, err)
	}
	key, err := probe.ParseKey(string(data))
	if err != nil {
		return "", fmt.Errorf("%s: %w", f.keyFile, err)
	}
	return key, nil
}

// visitDrill measures a drill that runs on another machine.
func (s *settings) visitDrill(ctx context.Context, where string, f probeFlags) error {
	key, badKey := f.readKey()
	at, badAddress := drillAddress(where)
	if err := cmp.Or(badKey, badAddress); err != nil {
		return usage(err)
	}
	visit := probe.Visit{Drill: at, Key: key, Standby: s.standby(ctx), Say: s.say}
	clients, err := visit.Run(ctx)
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted: the drill gets no results from this probe")
	}
	return s.probed(clients, err)
}

// standby returns the addresses that this machine may take over. There are none if no director runs here.
func (s *settings) standby(ctx context.Context) probe.Standby {
	status, err := s.client().Status(ctx)
	if err != nil {
		return nil
	}
	return probe.StandbyOf(status)
}

// drillAddress parses the address of the director that runs a drill, with or without a port.
func drillAddress(text string) (netip.AddrPort, error) {
	if a, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return netip.AddrPortFrom(a, probe.Port), nil
	}
	at, err := netip.ParseAddrPort(text)
	if err != nil || at.Port() == 0 {
		return at, fmt.Errorf("%q: expected the address of a director, such as 192.0.2.2 or 192.0.2.2:%d", text, probe.Port)
	}
	return at, nil
}

// probeService measures one service.
func (s *settings) probeService(ctx context.Context, where string, f probeFlags) error {
	target, err := f.service(where)
	if err != nil {
		return usage(err)
	}
	options, err := probe.Options{Targets: []probe.Target{target}, Longest: f.lasts}.Checked()
	if err != nil {
		return usage(err)
	}
	p := probe.On(s.standby(ctx))
	if err := p.Start(ctx, options); err != nil {
		return err
	}
	_ = syncx.Sleep(ctx, f.lasts) // an interrupt only ends the measurement early
	clients, _, err := p.Stop(context.WithoutCancel(ctx))
	return s.probed(clients, err)
}

// service returns the target that an address and the flags describe.
func (f probeFlags) service(text string) (probe.Target, error) {
	t := f.target
	bad := fmt.Errorf("%q: expected the address of a service, such as 192.0.2.100:25, tcp://192.0.2.100:25, udp://192.0.2.100:53 or http://192.0.2.100/path", text)
	if _, err := netip.ParseAddr(text); err == nil {
		bad = fmt.Errorf("%w; to measure a drill of that director, use --key", bad)
	}
	if !strings.Contains(text, "://") {
		text = "tcp://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Fragment != "" || u.Scheme != "http" && u.RequestURI() != "/" {
		return t, bad
	}
	port := u.Port()
	if port == "" && u.Scheme == "http" {
		port = "80"
	}
	if t.Address, err = netip.ParseAddrPort(net.JoinHostPort(u.Hostname(), port)); err != nil {
		return t, bad
	}
	if t.Protocol = u.Scheme; t.Protocol == "http" {
		t.Path = u.RequestURI()
	}
	if t.Send, err = unescape(f.send); err != nil {
		return t, fmt.Errorf("--send: %w", err)
	}
	if t.Expect, err = unescape(f.expect); err != nil {
		return t, fmt.Errorf("--expect: %w", err)
	}
	return t, nil
}

// unescape interprets the escapes of a Go string.
func unescape(text string) ([]byte, error) {
	plain, err := strconv.Unquote(`"` + strings.ReplaceAll(text, `"`, `\x22`) + `"`)
	if err != nil {
		return nil, fmt.Errorf(`%q: invalid escape (valid are \\, \r, \n, \t and \x00)`, text)
	}
	return []byte(plain), nil
}

// probed prints the measurements of a probe.
func (s *settings) probed(c report.Clients, err error) error {
	if err != nil {
		return err
	}
	return s.print(c, c.Text(), c.Lost() == 0 && len(c.Blind) == 0 && c.Broken() == 0)
}
