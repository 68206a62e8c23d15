package lab

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/lab/traffic"
)

// introduce prints the title, and what the cluster is for.
func (d *demo) introduce(kernel string) {
	d.say("== %s ==", d.Spec.title())
	d.say("Each machine is a network namespace%s.", phrase.IfSet(" on %s", kernel))
	if d.Spec.balances() {
		d.say("The directors d1 and d2 share %s. The master balances its traffic.", d.Spec.VIP())
	} else {
		d.say("d1 and d2 run a server and haldir. The master, now d1, has %s.", d.Spec.VIP())
	}
	d.say("The backup takes over if the master is silent for %s.", formatOutage(d.Spec.MasterDown()))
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
	if err := d.Node("d1").awaitServing(ctx); err != nil {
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
	ForwardDR:   `"haldir realserver apply" has set up the real servers: they reply directly.`,
	ForwardTUN:  `"haldir realserver apply" has set up the real servers: each has a tunnel.`,
	ForwardNAT:  `"haldir realserver apply" has set up the real servers: the pair is the gateway.`,
	ForwardSNAT: "The real servers need no setup, because they reply to the virtual address.",
}

// showBalancing prints the setup of the real servers and the master's IPVS table, if the cluster balances.
func (d *demo) showBalancing(ctx context.Context) error {
	if !d.Spec.balances() {
		return nil
	}
	kernel, err := ipvsnl.OpenNetNS(int(d.Node("d1").ns.fd))
	if err != nil {
		return fmt.Errorf("opening the IPVS table of d1: %w", err)
	}
	defer kernel.Close()
	services, err := kernel.Read(ctx)
	if err != nil {
		return fmt.Errorf("reading the IPVS table of d1: %w", err)
	}
	d.say("%s", realServerSetups[d.Spec.Lab.Forward])
	d.say("They have passed their health checks, so the IPVS table in d1's kernel has:")
	for _, s := range services {
		servers := slicesx.Map(s.Dests, func(dest ipvsctl.LiveDest) string { return dest.Key.String() })
		d.say("    %s  %s  ->  %s", s.Key, s.Scheduler, strings.Join(servers, ", "))
	}
	return nil
}

// startTraffic starts the client and the report.
func (d *demo) startTraffic(ctx context.Context) (err error) {
	d.recorder.begin(ctx)
	if d.client, err = d.StartClient(ctx, d.recorder.tick); err != nil {
		return err
	}
	d.say("A client sends %s a second, and starts %d downloads per scene.\n",
		phrase.Count(d.Spec.Client.UDP, "UDP request"), demoDownloads)
	return d.client.Until(ctx, "udp", "an answer", func(t traffic.Tick) bool { return t.Good() > 0 })
}
