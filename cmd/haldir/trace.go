package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/doctor/trace"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

type traceFlags struct {
	protocol string
	live     bool
	count    int
	wait     time.Duration
}

const (
	// ownerWait is how long to wait for stations that have the address.
	ownerWait = 500 * time.Millisecond
	// tableBound limits how long reading the connection table may take.
	tableBound = 10 * time.Second
)

func newTrace(s *settings) *cobra.Command {
	f := traceFlags{}
	cmd := &cobra.Command{
		Use:   "trace CLIENT ADDRESS:PORT",
		Short: "Show the path of a client's packet, or capture it",
		Long: `Show the path of a packet from a client to a virtual address: the director that receives
it, the matching service, the real server and why it is chosen, the MAC and IP addresses
at each hop, what the real server needs, and the way of the reply. Run this on the
master, whose kernel decides. CLIENT is an address for a new connection, or an address
and port for a connection that may exist.

With --live the command captures the client's frames on this host's interfaces instead.

Exit status 0: the packet arrives, or frames were captured. 1: it does not arrive, or
none were captured.`,
		Example: "  haldir trace 198.51.100.7 192.0.2.100:80\n  haldir trace 198.51.100.7:40123 192.0.2.100:80\n  haldir trace 198.51.100.7 192.0.2.100:80 --live",
		RunE:    func(cmd *cobra.Command, args []string) error { return s.trace(cmd, args[0], args[1], f) },
	}
	cmd.Flags().StringVar(&f.protocol, "protocol", "tcp", "tcp, udp or sctp")
	cmd.Flags().BoolVar(&f.live, "live", false, "capture the client's next frames on this host's interfaces")
	cmd.Flags().IntVar(&f.count, "count", 10, "with --live: end after this many frames, 1 to 10000")
	cmd.Flags().DurationVar(&f.wait, "timeout", 30*time.Second, "with --live: end after this time, 1s to 1h")
	return withFlags(cmd, s.addConfig, s.addSocket, s.addJSON)
}

func (s *settings) trace(cmd *cobra.Command, client, target string, f traceFlags) error {
	in, err := parseTrace(client, target, f)
	if err != nil {
		return usage(err)
	}
	ctx, stop := interruptible(cmd.Context())
	defer stop()
	var unknown []facts.Unknown
	in.Input, unknown, err = s.readHost(ctx, cmd.Flags().Changed("config"), in.Client.Addr(), in.Target.Addr())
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
	if f.live {
		return s.traceLive(ctx, in, journey, f)
	}
	return s.print(journey, renderJourney(journey, s.paint()), journey.Ends == "")
}

func parseTrace(client, target string, f traceFlags) (in trace.Input, err error) {
	protocol, badProtocol := ipvsctl.ParseProtocol(f.protocol)
	from, badClient := parseEndpoint(client)
	to, badTarget := netip.ParseAddrPort(target)
	from, to = netip.AddrPortFrom(from.Addr().Unmap(), from.Port()), netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	switch err = cmp.Or(badProtocol, badClient); {
	case err != nil:
	case badTarget != nil || to.Port() == 0:
		err = fmt.Errorf(`%q: expected an address and port, such as "192.0.2.100:80"`, target)
	case from.Addr().Is4() != to.Addr().Is4():
		err = fmt.Errorf("%s and %s must both be IPv4 or both IPv6", from.Addr(), to.Addr())
	case f.count < 1 || f.count > 10000:
		err = fmt.Errorf("--count %d: must be between 1 and 10000", f.count)
	case f.wait < time.Second || f.wait > time.Hour:
		err = fmt.Errorf("--timeout %s: must be between 1s and 1h", f.wait)
	}
	return trace.Input{Client: from, Target: to, Protocol: protocol}, err
}

// lookForOwner looks for the station that has the virtual address, unless this host has the address itself.
func lookForOwner(ctx context.Context, in *trace.Input) []facts.Unknown {
	for _, a := range in.Host.Has(in.Target.Addr()) {
		if link, ok := in.Host.Link(a.Interface); ok && !link.Loopback && !link.NoARP {
			return nil
		}
	}
	name, err := segmentOf(in.Host, in.Target.Addr(), "")
	if err != nil {
		return []facts.Unknown{{What: "the station that has " + in.Target.Addr().String(), Reason: err.Error()}}
	}
	a := ownerQuery{directory: in.Directory, question: arp.Question{Interface: name, Address: in.Target.Addr(), Wait: ownerWait}}
	a.findMachines(ctx)
	in.Segment = facts.LookAround(ctx, facts.Look{Ask: []facts.Question{{Interface: name, Address: in.Target.Addr()}}, For: ownerWait})
	return in.Segment.Unknown
}

// connectionsOf reads the connections of the client to the target, and the persistence templates of the
// target.
func connectionsOf(ctx context.Context, in trace.Input) ([]ipvsctl.Connection, error) {
	if !in.Host.HasIPVS {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tableBound)
	defer cancel()
	var list []ipvsctl.Connection
	err := ipvsnl.Connections(ctx, func(c ipvsctl.Connection) bool {
		if c.Virtual.Addr() == in.Target.Addr() && (c.Template() || c.Client.Addr() == in.Client.Addr()) {
			list = append(list, c)
		}
		return true
	})
	return list, err
}

// traceLive prints the client's frames as they are captured.
func (s *settings) traceLive(ctx context.Context, in trace.Input, journey trace.Journey, f traceFlags) error {
	w := trace.Watch{Client: in.Client, Ends: []netip.AddrPort{in.Target}, Protocol: uint8(in.Protocol)}
	if journey.Choice != nil {
		for _, c := range journey.Choice.Candidates {
			w.Ends = append(w.Ends, c.Real)
		}
	}
	for _, l := range in.Host.Links {
		if l.Up && !l.Loopback && len(l.MAC) == 6 && l.Master == 0 {
			w.Interfaces = append(w.Interfaces, l.Name)
		}
	}
	if len(w.Interfaces) == 0 {
		return errors.New("this host has no interface to capture on")
	}
	ctx, cancel := context.WithTimeout(ctx, f.wait)
	defer cancel()
	seen := 0
	var failure error
	ready := func() {
		if !s.json {
			fmt.Fprintf(s.stderr, "capturing on %s\n", strings.Join(w.Interfaces, ", "))
		}
	}
	err := trace.Capture(ctx, w, in.Directory, ready, func(frame trace.Frame) bool {
		seen++
		failure = s.printItem(frame, renderFrame(frame, s.paint()))
		return failure == nil && seen < f.count
	})
	if err == nil && seen == 0 {
		return fmt.Errorf("no frame from %s to %s was captured", in.Client.Addr(), in.Target)
	}
	return errors.Join(err, failure)
}

// renderFrame formats a frame as one line.
func renderFrame(f trace.Frame, p paint) string {
	direction := "in "
	if f.Out {
		direction = "out"
	}
	line := fmt.Sprintf("%s %s %s  %s -> %s  ", f.At.Format("15:04:05.000000"), f.Interface, direction,
		station{MAC: f.SourceMAC, Name: f.From}.named(), station{MAC: f.DestinationMAC, Name: f.To}.named())
	if f.Outer != nil {
		line += fmt.Sprintf("[%s %s -> %s] ", f.Outer.Type, f.Outer.Source, f.Outer.Destination)
	}
	line += p.head(fmt.Sprintf("%s -> %s", f.Source, f.Destination)) + ifSet("  %s", f.Flags)
	return line + "  " + p.faint(fmt.Sprintf("%d bytes", f.Length)) + "\n"
}

// parseEndpoint parses an address with an optional port. Without one, the port is 0.
func parseEndpoint(text string) (netip.AddrPort, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.AddrPortFrom(addr, 0), nil
	}
	at, err := netip.ParseAddrPort(text)
	if err != nil {
		return at, fmt.Errorf("%q: expected an address with or without port", text)
	}
	return at, nil
}

// endpoint formats an address, with its port unless that is 0.
func endpoint(a netip.AddrPort) string {
	if a.Port() == 0 {
		return a.Addr().String()
	}
	return a.String()
}

// renderJourney formats the predicted path.
func renderJourney(j trace.Journey, p paint) string {
	var b strings.Builder
	field := func(head string, lines ...string) { printLines(&b, fmt.Sprintf("%-12s ", head), lines...) }
	line := func(head, format string, args ...any) { field(head, fmt.Sprintf(format, args...)) }
	fmt.Fprintf(&b, "%s\n\n", p.head(fmt.Sprintf("%s %s -> %s", j.Protocol, endpoint(j.Client), j.Target)))
	if j.Director != "" {
		line("director", "%s answers for %s", j.Director, j.Target.Addr())
	}
	if s := j.Service; s != nil {
		line("service", "%s%s, %s, according to %s", s.Match, inParentheses(s.Name), s.Scheduler, s.From)
	}
	if c := j.Choice; c != nil {
		chosen := "unknown"
		if c.Real.IsValid() {
			chosen = p.good(c.Real.String())
		}
		line("real server", "%s, chosen by the %s: %s", chosen, c.By, c.Why)
		for _, candidate := range c.Candidates {
			text := fmt.Sprintf("%-21s %s  weight %d  active %d  inactive %d", candidate.Real, candidate.Forward, candidate.Weight, candidate.Active, candidate.Inactive)
			if candidate.Out != "" {
				text = p.faint(text + "  excluded: " + candidate.Out)
			}
			field("", text)
		}
	}
	if len(j.Hops) > 0 {
		b.WriteByte('\n')
	}
	for i, hop := range j.Hops {
		line(fmt.Sprintf("hop %d", i+1), "%s -> %s", hop.From, hop.To)
		line("", "MAC %s -> %s", cmp.Or(hop.SourceMAC, "unknown"), cmp.Or(hop.DestinationMAC, "unknown"))
		if hop.Outer != nil {
			line("", "in %s, outer IP %s -> %s", hop.Outer.Type, hop.Outer.Source, hop.Outer.Destination)
		}
		line("", "IP %s -> %s", endpoint(hop.Source), endpoint(hop.Destination))
		field("", p.faint(hop.Note))
	}
	if len(j.Hops) > 0 {
		b.WriteByte('\n')
	}
	field("reply", j.Reply)
	if len(j.Needs) > 0 {
		field("needs", j.Needs[0])
		field("", j.Needs[1:]...)
	}
	field(p.middle("unknown"), j.Unknown...)
	field(p.bad("ends"), j.Ends)
	return b.String()
}
