package vrrpbench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// forgetEvery is how often the client's router invalidates its ARP entry of the virtual address.
const forgetEvery = 4 * time.Millisecond

// BenchmarkAsked measures the failback to the preferred node while a neighbour keeps sending ARP
// requests for the virtual address. A request during the failback must not leave the neighbour
// with the MAC address of the previous master.
func BenchmarkAsked(b *testing.B) {
	for b.Loop() {
		clean := map[string]int{}
		lost := map[string]uint64{}
		n := drills(50)
		withEachProgram(b, func(haldir, keepalived string) {
			p := newPair(b, 100*time.Millisecond, withPreemption, haldir, keepalived)
			end := p.keepForgettingVIP()
			for i := range n {
				p.handOverAndBack(i)
			}
			end()
			for _, r := range p.stopClient() {
				if !strings.HasPrefix(r.Phase, "return") {
					continue
				}
				lost[p.programName()] += r.Failed()
				if r.Failed() == 0 {
					clean[p.programName()]++
				}
			}
		})
		result := func(program string) string {
			return fmt.Sprintf("%d of %d; %d", clean[program], n, lost[program])
		}
		title := fmt.Sprintf("return of a better master while a neighbour asks every %v: without loss; lost", forgetEvery)
		record(title, "", result("haldir"), result("keepalived"), "-")
	}
}

// keepForgettingVIP makes the client's router resolve the virtual address again and again, until end is
// called.
func (p *pair) keepForgettingVIP() (end func()) {
	p.Helper()
	stop := make(chan struct{})
	ended := make(chan error)
	vip := p.Spec.VIP().AsSlice()
	forgetUntilStopped := func() error {
		routes, err := netlink.RouteGet(vip)
		if err != nil {
			return err
		}
		for {
			select {
			case <-stop:
				return nil
			case <-time.After(forgetEvery):
			}
			// Deleting the entry would lose requests that are using it.
			invalid := &netlink.Neigh{LinkIndex: routes[0].LinkIndex, IP: vip, State: netlink.NUD_NONE}
			if err := netlink.NeighSet(invalid); err != nil {
				return err
			}
		}
	}
	go func() { ended <- p.Node("router").Do(forgetUntilStopped) }()
	return func() {
		close(stop)
		p.must(<-ended)
	}
}
