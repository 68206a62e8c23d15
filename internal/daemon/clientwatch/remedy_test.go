package clientwatch

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestRemedyNamesBothReadings(t *testing.T) {
	tests := map[Symptom]string{
		OnlyNew:     ", or these clients ignore the replies, because open connections",
		Undelivered: ", or these clients ignore the replies",
		Abandoned:   ", or a monitoring probe ignores the replies",
		Unreplied:   ", or these datagrams need no reply",
	}
	for symptom, harmless := range tests {
		got := Remedy(config.Service{Forward: "nat"}, Outcome{Symptom: symptom}, servers[0].Address)
		if !strings.Contains(got, "; either ") || !strings.Contains(got, harmless) {
			t.Errorf("got %q, want a fault%s", got, harmless)
		}
	}
}

// The doctor on a real server cannot find that cause.
func TestRemedyNamesARouterThatDropsDirectAnswers(t *testing.T) {
	for mode, want := range map[forwarding.Mode]bool{forwarding.DR: true, forwarding.TUN: true, forwarding.NAT: false} {
		got := Remedy(config.Service{Forward: mode}, Outcome{}, servers[0].Address)
		if strings.Contains(got, "a router drops the replies as spoofed") != want {
			t.Errorf("the remedy for %s is %q", mode, got)
		}
	}
}

func TestRemedyNamesClientsInTheNetworkOfTheServers(t *testing.T) {
	neighbour := netip.MustParseAddr("192.0.2.7")
	tests := map[string]struct {
		clients  []netip.Addr
		wantSNAT bool
	}{
		"only they fail":  {[]netip.Addr{neighbour}, true},
		"others fail too": {[]netip.Addr{neighbour, alice}, false},
	}
	for name, test := range tests {
		play(t, name, translated, func(t *testing.T, k *kernel) {
			for _, client := range test.clients {
				k.every(often, func() { k.open(client).giveUp() })
			}
			k.run(20)
			got := Remedy(config.Service{Forward: "nat"}, k.last.Outcome, k.last.Suspects...)
			if !k.last.Outage || strings.HasPrefix(got, `use forward = "snat"`) != test.wantSNAT {
				t.Errorf("the remedy for %+v is %q", k.last, got)
			}
		})
	}
}

func TestRemedyNamesRouterBeforeFailingServer(t *testing.T) {
	far, near, working := servers[0], servers[1], ipvsctl.DestKey{Address: alice}
	k := Kernel{RouteTo: func(_ context.Context, to netip.Addr) (route netif.Route, err error) {
		if to == working.Address {
			t.Error("looked up the route to a server that works")
		}
		if to == far.Address {
			route.Gateway = bob
		}
		return route, nil
	}}
	failing := Outcome{Failed: minFailures}
	onlyFar, mixed := ipvsctl.ServiceKey{FWMark: 1}, ipvsctl.ServiceKey{FWMark: 2}
	services := map[ipvsctl.ServiceKey]Service{
		onlyFar: {Outcome: failing, Suspects: []netip.Addr{far.Address}},
		mixed: {
			Outcome:  failing,
			Suspects: []netip.Addr{far.Address, near.Address},
			Servers:  map[ipvsctl.DestKey]Outcome{far: failing, near: failing, working: {Completed: epoch}},
		},
	}
	k.addRoutes(t.Context(), services)
	namesRouter := func(forward forwarding.Mode, o Outcome) bool {
		return strings.Contains(Remedy(config.Service{Forward: forward}, o, far.Address), "a router in between")
	}
	if !namesRouter("dr", services[onlyFar].Outcome) || !namesRouter("dr", services[mixed].Servers[far]) {
		t.Errorf("the router is not named: %+v", services)
	}
	if namesRouter("dr", services[mixed].Outcome) || namesRouter("dr", services[mixed].Servers[near]) {
		t.Errorf("the router is named for a server in the segment: %+v", services)
	}
	if namesRouter("tun", services[onlyFar].Outcome) {
		t.Error("the router is named for a tunnel")
	}
}
