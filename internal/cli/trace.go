package cli

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/doctor/trace"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// traceCommand is haldir trace.
type traceCommand struct {
	output
	hostFlags
	protocol string
	live     bool
	count    int
	wait     time.Duration
}

const (
	// ownerWait is how long to wait for an answer from hosts that hold the VIP.
	ownerWait = 500 * time.Millisecond
	// tableTimeout limits how long reading the connection table may take.
	tableTimeout = 10 * time.Second
)

func newTrace(out output) *cobra.Command {
	c := &traceCommand{output: out}
	cmd := &cobra.Command{
		Use:   "trace CLIENT ADDRESS:PORT",
		Short: "Show the path a client's packet takes, or capture it",
		Long: `Show the path that a client's packet takes to a VIP: which director, service and real server
handle it, why that server is chosen, and how the reply gets back. Run it on the master,
since that's the kernel that decides.

The output includes the MAC and IP addresses at each hop, and the setup that the real server
needs. To trace an existing connection instead of a new one, add the client's port.

Exit status:
  0  the packet would arrive or, with --live, frames were captured
  1  it wouldn't arrive, or nothing was captured`,
		Example: `  haldir trace 198.51.100.7 192.0.2.100:80
  haldir trace 198.51.100.7:40123 192.0.2.100:80
  haldir trace 198.51.100.7 192.0.2.100:80 --live`,
		RunE: func(cmd *cobra.Command, args []string) error { return c.run(cmd, args[0], args[1]) },
	}
	cmd.Flags().StringVar(&c.protocol, "protocol", "tcp", "protocol `NAME`: tcp, udp or sctp")
	cmd.Flags().BoolVar(&c.live, "live", false, "capture the client's frames on this host instead")
	cmd.Flags().IntVar(&c.count, "count", 10, "stop --live after `N` frames, 1 to 10000")
	cmd.Flags().DurationVar(&c.wait, "timeout", 30*time.Second, "stop --live after this long, 1s to 1h")
	return withFlags(cmd, c.addConfig, c.addSocket, c.addJSON)
}

func (c *traceCommand) run(cmd *cobra.Command, client, target string) error {
	in, err := c.parse(client, target)
	if err != nil {
		return usage(err)
	}
	ctx, stop := interruptible(cmd.Context())
	defer stop()

	var unknown []facts.Unknown
	configRequired := cmd.Flags().Changed("config")
	in.Input, unknown, err = c.readHost(ctx, configRequired, in.Client.Addr(), in.Target.Addr())
	if err != nil {
		return usage(err)
	}
	in.Directory = doctor.NewDirectory(in.Input)
	unknown = append(unknown, lookForOwner(ctx, &in)...)
	if in.Connections, err = connectionsOf(ctx, in); err != nil {
		unknown = append(unknown, facts.Unknown{What: "the connection table", Reason: err.Error()})
	}

	journey := trace.Predict(in)
	for _, u := range slices.Concat(unknown, in.Host.Unknown) {
		journey.Unknown = append(journey.Unknown, u.What+": "+u.Reason)
	}
	if c.live {
		return c.traceLive(ctx, in, journey)
	}
	arrives := journey.Ends == ""
	return c.print(journey, render.Journey(journey, c.paint()), arrives)
}

func (c *traceCommand) parse(client, target string) (trace.Input, error) {
	protocol, err := ipvsctl.ParseProtocol(c.protocol)
	if err != nil {
		return trace.Input{}, err
	}
	from, err := parseEndpoint(client)
	if err != nil {
		return trace.Input{}, err
	}
	to, err := netip.ParseAddrPort(target)
	if err != nil || to.Port() == 0 {
		return trace.Input{}, fmt.Errorf(`%q: expected an address and port, such as "192.0.2.100:80"`, target)
	}
	from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
	to = netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	switch {
	case from.Addr().Is4() != to.Addr().Is4():
		err = fmt.Errorf("%s and %s must both be IPv4 or both IPv6", from.Addr(), to.Addr())
	case c.count < 1 || c.count > 10000:
		err = fmt.Errorf("--count %d: must be between 1 and 10000", c.count)
	case c.wait < time.Second || c.wait > time.Hour:
		err = fmt.Errorf("--timeout %s: must be between 1s and 1h", c.wait)
	}
	return trace.Input{Client: from, Target: to, Protocol: protocol}, err
}

// lookForOwner looks for the host that holds the VIP, unless this host holds it itself.
func lookForOwner(ctx context.Context, in *trace.Input) []facts.Unknown {
	vip := in.Target.Addr()
	for _, a := range in.Host.Has(vip) {
		link, ok := in.Host.Link(a.Interface)
		usesARP := ok && !link.Loopback && !link.NoARP
		if usesARP {
			return nil
		}
	}
	name, err := segmentOf(in.Host, vip, "")
	if err != nil {
		return []facts.Unknown{{What: "the host that has " + vip.String(), Reason: err.Error()}}
	}
	query := ownerQuery{
		directory: in.Directory,
		question:  arp.Question{Interface: name, Address: vip, Wait: ownerWait},
	}
	query.findMachines(ctx)
	in.Segment = facts.LookAround(ctx, facts.Look{
		Ask: []facts.Question{{Interface: name, Address: vip}},
		For: ownerWait,
	})
	return in.Segment.Unknown
}

// connectionsOf reads the connections of the client to the target, and the persistence templates of the
// target.
func connectionsOf(ctx context.Context, in trace.Input) ([]ipvsctl.Connection, error) {
	if !in.Host.HasIPVS {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	var list []ipvsctl.Connection
	err := ipvsnl.Connections(ctx, func(c ipvsctl.Connection) bool {
		if c.Virtual.Addr() != in.Target.Addr() {
			return true
		}
		if c.Template() || c.Client.Addr() == in.Client.Addr() {
			list = append(list, c)
		}
		return true
	})
	return list, err
}

// traceLive prints the client's frames as they are captured.
func (c *traceCommand) traceLive(ctx context.Context, in trace.Input, journey trace.Journey) error {
	w := trace.Watch{
		Client:   in.Client,
		Source:   in.ReplacedSource(),
		Ends:     []netip.AddrPort{in.Target},
		Protocol: uint8(in.Protocol),
	}
	if journey.Choice != nil {
		for _, candidate := range journey.Choice.Candidates {
			w.Ends = append(w.Ends, candidate.Real)
		}
	}
	const macLength = 6
	for _, l := range in.Host.Links {
		isEthernet := !l.Loopback && len(l.MAC) == macLength
		hasMaster := l.Master != 0 // such as a bridge or a bond
		if l.Up && isEthernet && !hasMaster {
			w.Interfaces = append(w.Interfaces, l.Name)
		}
	}
	if len(w.Interfaces) == 0 {
		return errors.New("this host has no interface to capture on")
	}

	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	seen := 0
	var printErr error
	ready := func() {
		if !c.json {
			fmt.Fprintf(c.stderr, "capturing on %s\n", strings.Join(w.Interfaces, ", "))
		}
	}
	err := trace.Capture(ctx, w, in.Directory, ready, func(frame trace.Frame) bool {
		seen++
		printErr = c.printItem(frame, render.Frame(frame, c.paint()))
		wantsMore := printErr == nil && seen < c.count
		return wantsMore
	})
	if err == nil && seen == 0 {
		return fmt.Errorf("no frame from %s to %s was captured", in.Client.Addr(), in.Target)
	}
	return errors.Join(err, printErr)
}
