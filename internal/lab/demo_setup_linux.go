package lab

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// introduce prints the title, and what the cluster is for.
func (d *demo) introduce(kernel string) {
	d.say("== %s ==", d.Spec.title())
	d.say("Nodes d1 and d2 run haldir%s.", phrase.IfSet(" on %s", kernel))
	if d.Spec.Balances() {
		d.say("The master (d1) holds the virtual IP (VIP), %s, and spreads its", d.Spec.VIP())
		d.say("traffic over the backends, which are called real servers.")
	} else {
		d.say("Both run a stand-in proxy, but only the master (d1) holds the VIP, %s.", d.Spec.VIP())
	}
}

// start starts all machines, and waits until d1 serves and the pair is healthy.
func (d *demo) start(ctx context.Context) error {
	if !d.inGuest {
		for _, n := range d.Nodes(KindDirector) {
			n.favour()
		}
	}
	if err := d.Start(ctx); err != nil {
		return err
	}
	if err := d.Node("d1").AwaitServing(ctx); err != nil {
		return err
	}
	return d.AwaitWell(ctx)
}

// favour raises the priority of the programs that the node starts, if that is permitted. A real node does not share
// its processors with whatever else keeps this machine busy.
func (n *Node) favour() {
	const thisThread, nice = 0, -15
	_ = n.Do(func() error { return syscall.Setpriority(syscall.PRIO_PROCESS, thisThread, nice) })
}

// realServerSetups describes the real servers in each forwarding mode.
var realServerSetups = map[string]string{
	ForwardDR:   `"haldir realserver apply" has set them up to reply directly to the client.`,
	ForwardTUN:  `"haldir realserver apply" has set up a tunnel on each of them.`,
	ForwardNAT:  `"haldir realserver apply" has set them up to use the pair as their gateway.`,
	ForwardSNAT: "They need no setup, because they send their replies to the VIP.",
}

// showBalancing prints the setup of the real servers and the master's IPVS table, if the cluster balances.
func (d *demo) showBalancing(ctx context.Context) error {
	if !d.Spec.Balances() {
		return nil
	}
	kernel, err := ipvsnl.OpenNetNS(int(d.Node("d1").NS.FD))
	if err != nil {
		return fmt.Errorf("opening the IPVS table of d1: %w", err)
	}
	defer kernel.Close()
	services, err := kernel.Read(ctx)
	if err != nil {
		return fmt.Errorf("reading the IPVS table of d1: %w", err)
	}
	d.say("%s", realServerSetups[d.Spec.Lab.Forward])
	d.say("They've passed their health checks, so d1's kernel now forwards like this:")
	for _, s := range services {
		servers := slicesx.Map(s.Dests, func(dest ipvsctl.LiveDest) string { return dest.Key.String() })
		d.say("    %s  ->  %s", s.Key, strings.Join(servers, ", "))
	}
	return nil
}

// startTraffic starts the client and the report.
func (d *demo) startTraffic(ctx context.Context) (err error) {
	d.recorder.begin(ctx)
	if d.client, err = d.StartClient(ctx, d.recorder.tick); err != nil {
		return err
	}
	d.say("A client sends %s per second and starts %d downloads per step.\n",
		phrase.Count(d.Spec.Client.UDP, "UDP request"), demoDownloads)
	return d.client.Until(ctx, "udp", "an answer", func(t traffic.Tick) bool { return t.Good() > 0 })
}
