package vrrp_test

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// A Speaker runs the virtual routers of a node and reports each change of state. This example
// uses a LAN in memory; a program that runs on Linux passes vrrpsock.Network{} instead.
func ExampleSpeaker() {
	address := netip.MustParseAddr("192.0.2.1")
	network := vrrptest.NewLAN().Host("lvs1", "eth0", address)

	master := make(chan struct{})
	onTransition := func(t vrrp.Transition) {
		fmt.Printf("%s: %s to %s: %s\n", t.Router, t.From, t.To, t.Reason)
		if t.To == vrrp.Master {
			close(master) // add the virtual address to eth0 and announce it
		}
	}
	speaker := vrrp.NewSpeaker(network, onTransition, nil) // logs to slog.Default()

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- speaker.Run(ctx) }()

	edge := vrrp.RouterConfig{
		Name:      "edge",
		Interface: "eth0",
		VRID:      51,
		Priority:  150,
		Interval:  10 * time.Millisecond,
		Preempt:   true,
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")},
	}
	speaker.Set([]vrrp.RouterConfig{edge}, nil)
	<-master

	// Hand over, and wait for the successor. There is none on this LAN.
	if err := speaker.Shutdown(ctx); err != nil {
		fmt.Println(err)
	}
	stop()
	if err := <-ended; err != nil {
		fmt.Println(err)
	}
	// Output:
	// edge: init to backup: start
	// edge: backup to master: master silent
	// edge: master to leaving: shutdown
	// edge: leaving to init: no successor heard
}

// A Machine is the state machine of one virtual router. It uses neither a clock nor sockets:
// the caller passes events and the time, and carries out the returned actions.
func ExampleMachine() {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	edge := vrrp.RouterConfig{
		Name:      "edge",
		Interface: "eth0",
		VRID:      51,
		Priority:  150,
		Interval:  time.Second,
		Preempt:   true,
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")},
	}
	source := netip.MustParseAddr("192.0.2.1")
	router := vrrp.NewMachine(edge, source, now)

	show := func(actions []vrrp.Action) {
		for _, a := range actions {
			switch a.Kind {
			case vrrp.ActionSend:
				fmt.Println("send an advert of", len(a.Message), "octets")
			case vrrp.ActionTransition:
				fmt.Printf("%s to %s: %s\n", a.Transition.From, a.Transition.To, a.Transition.Reason)
			}
		}
	}
	start := vrrp.Event{Kind: vrrp.EventStart, Reason: vrrp.ReasonStart}
	show(router.Step(now, start))
	deadline, _ := router.Deadline()
	fmt.Println("no advert for", deadline.Sub(now))
	show(router.Advance(deadline))
	// Output:
	// init to backup: start
	// no advert for 3.4140625s
	// send an advert of 12 octets
	// backup to master: master silent
}
