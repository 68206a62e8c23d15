package netif

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// crowdedHost returns a host with the routes of a router, and the links, addresses and rules of a Kubernetes node.
func crowdedHost(b *testing.B) *testenv.Netns {
	var batch strings.Builder
	for i := range 250 {
		fmt.Fprintf(&batch, "link add a%d type veth peer name b%d\n", i, i)
	}
	batch.WriteString("link set a0 up\nlink set b0 up\naddress add 192.0.2.1/24 dev a0\n")
	for network := range 20 {
		for host := 1; host <= 250; host++ {
			fmt.Fprintf(&batch, "address add 10.96.%d.%d/32 dev a1\n", network, host)
		}
	}
	for i := range 1000 {
		fmt.Fprintf(&batch, "rule add fwmark %d lookup 100 priority %d\n", i+1, i+1)
	}
	for i := range 200_000 {
		network := netip.AddrFrom4([4]byte{11 + byte(i>>16), byte(i >> 8), byte(i), 0}) // counts up from 11.0.0.0
		fmt.Fprintf(&batch, "route add %s/24 via 192.0.2.9 proto bird\n", network)
	}
	host := testenv.NewNetns(b)
	host.Do(b, func() {
		ip := exec.Command("ip", "-batch", "-")
		ip.Stdin = strings.NewReader(batch.String())
		if output, err := ip.CombinedOutput(); err != nil {
			b.Errorf("ip: %v: %s", err, output)
		}
	})
	return host
}

// BenchmarkCrowdedHost reads a host that has many objects of other programs.
func BenchmarkCrowdedHost(b *testing.B) {
	host := crowdedHost(b)
	ctx := b.Context()
	measure := func(name string, read func() (any, error)) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			host.Do(b, func() {
				for b.Loop() {
					if _, err := read(); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
	ours := VirtualRoute{Destination: netip.MustParsePrefix("203.0.113.0/24"), Interface: "a0"}
	measure("add a route at a takeover", func() (any, error) {
		NewDirector().AddRouting(ctx, Routing{Routes: []VirtualRoute{ours}})
		return nil, hostRouting{}.removeRoute(ours.withDefaults())
	})
	measure("our routes", func() (any, error) { return hostRouting{}.readRoutes(ctx, nil) })
	measure("default routes", func() (any, error) { return DefaultRoutes(ctx) })
	measure("rules", func() (any, error) { return hostRouting{}.readRules(ctx) })
	measure("links", func() (any, error) { return Links(ctx) })
	measure("links and addresses", func() (any, error) { return NewAddresses().Read(ctx) })
	measure("one link and its addresses", func() (any, error) {
		link, err := rawip.Interface("a0")
		if err != nil {
			return nil, err
		}
		return nldump.Addresses(link.Index)
	})
}
