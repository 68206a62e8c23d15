package stories

import (
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/trace"
	"github.com/haldir-lb/haldir/internal/lab"
)

// checkTrace runs haldir trace for a connection on the master, and compares the result with the real server
// that answered and the captured packets.
func (p *pair) checkTrace() {
	p.t.Helper()
	for _, vip := range p.Spec.VIPs() {
		target := netip.AddrPortFrom(vip, lab.ServicePort)
		client := netip.AddrPortFrom(p.clientOf(target), 40000)
		awaitFrames := p.capture(p.d1, client, target)
		name, err := p.request(p.Node(lab.Client), client, target)
		p.must(err)
		frames := awaitFrames()

		output, err := p.d1.Haldir(timeoutContext(p.t, patience), "trace",
			"-c", p.ConfigPath, "--node", p.d1.Name, "--run-dir", p.d1.RunDir(),
			"--json", client.String(), target.String())
		p.must(err)
		var j trace.Journey
		if err := json.Unmarshal([]byte(output), &j); err != nil {
			p.t.Fatalf("%v: %s", err, output)
		}
		switch {
		case !j.Here:
			p.t.Fatalf("the trace does not pass d1: %s", output)
		case j.Service == nil || j.Service.From != "the kernel":
			p.t.Fatalf("the trace lacks the service of the kernel: %s", output)
		case j.Choice == nil || len(j.Choice.Candidates) != 2:
			p.t.Fatalf("the trace lacks the choice between two real servers: %s", output)
		case j.Ends != "" || len(j.Hops) < 2:
			p.t.Fatalf("the trace ends early, although %s answered: %s", name, output)
		}
		real := p.realAddress(name, vip)
		if j.Choice.By != "connection" || j.Choice.Real.Addr() != real {
			p.t.Errorf("trace reports %s by the %s, but %s answered, %s", j.Choice.Real, j.Choice.By, name, real)
		}
		for i, f := range frames {
			was := trace.Hop{
				SourceMAC:      f.SourceMAC,
				DestinationMAC: f.DestinationMAC,
				Outer:          f.Outer,
				Source:         f.Source,
				Destination:    f.Destination,
			}
			if j.Hops[i].SourceMAC == "" {
				was.SourceMAC = "" // the director does not know the router's MAC address if it never sends to it
			}
			addresses := cmpopts.EquateComparable(netip.AddrPort{}, netip.Addr{})
			ignored := cmpopts.IgnoreFields(trace.Hop{}, "From", "To", "Note")
			if d := cmp.Diff(was, j.Hops[i], addresses, ignored); d != "" {
				p.t.Errorf("hop %d (-captured +traced):\n%s", i+1, d)
			}
		}
	}
}

// realAddress returns the address of a real server in the given IP family.
func (p *pair) realAddress(name string, family netip.Addr) netip.Addr {
	i := slices.Index(p.Nodes(lab.KindReal), p.Node(name))
	if family.Is6() {
		return lab.Host(lab.IPv6.Segment, lab.HostReal+i)
	}
	return lab.Host(lab.IPv4.Segment, lab.HostReal+i)
}

// capture starts to capture packets on a node, like haldir trace --live. The returned function waits for
// two frames of the client: the first that the node receives, and the first that it forwards.
func (p *pair) capture(n *lab.Node, client, target netip.AddrPort) func() []trace.Frame {
	p.t.Helper()
	w := trace.Watch{
		Interfaces: []string{lab.Interface},
		Client:     client,
		Ends:       []netip.AddrPort{target},
		Protocol:   unix.IPPROTO_TCP,
	}
	if p.Spec.Lab.Forward == lab.ForwardSNAT {
		w.Source = target.Addr()
	}
	for _, real := range p.Nodes(lab.KindReal) {
		address := p.realAddress(real.Name, target.Addr())
		w.Ends = append(w.Ends, netip.AddrPortFrom(address, lab.MappedPort))
	}
	ctx := timeoutContext(p.t, patience)
	var frames []trace.Frame
	ready := make(chan struct{})
	ended := make(chan error, 1)
	onReady := func() { close(ready) }
	onFrame := func(f trace.Frame) (more bool) {
		translated := f.Source == netip.AddrPortFrom(w.Source, client.Port())
		fromClient := f.Source.Addr() == client.Addr() || translated
		wantOut := len(frames) == 1 // the received frame is first
		if fromClient && f.Out == wantOut {
			frames = append(frames, f)
		}
		return len(frames) < 2
	}
	go func() {
		ended <- n.Do(func() error {
			return trace.Capture(ctx, w, &doctor.Directory{}, onReady, onFrame)
		})
	}()
	select {
	case <-ready: // the capture runs
	case err := <-ended:
		p.t.Fatal(err)
	}
	return func() []trace.Frame {
		p.t.Helper()
		p.must(<-ended)
		if len(frames) != 2 {
			p.t.Fatalf("%s captured %+v from %s to %s, want a received and a forwarded frame", n.Name, frames, client, target)
		}
		return frames
	}
}
