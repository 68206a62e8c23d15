package doctor

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestFaultsOfIPv6AreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, ipv6Faults)
}

var ipv6Faults = []fault{
	{
		name:     "NAT without forwarding of IPv6",
		host:     director,
		mode:     "nat",
		make:     setSysctl("net/ipv6/conf/all/forwarding", "0"),
		want:     []string{"forwarding-off"},
		title:    "IPv6 packets are not forwarded, but NAT services need that",
		evidence: "net.ipv6.conf.all.forwarding = 0",
	},
	{
		name:     "DR with forwarding of IPv6",
		host:     director,
		mode:     "dr",
		make:     setSysctl("net/ipv6/conf/all/forwarding", "1"),
		want:     []string{"forwarding-needless"},
		title:    "this director routes IPv6, but no service needs that",
		evidence: "net.ipv6.conf.all.forwarding = 1",
	},
	{
		name: "forwarding that makes a host deaf to routers",
		host: director,
		mode: "nat",
		make: func(w *ward) {
			w.removeGateway6()
			w.sysctl("net/ipv6/conf/eth0/accept_ra", "1")
		},
		want:     []string{"ra-ignored"},
		title:    "eth0 ignores Router Advertisements",
		evidence: "net.ipv6.conf.eth0.accept_ra = 1, net.ipv6.conf.all.forwarding = 1",
	},
	{
		name: "forwarding, and a router that was learned",
		host: director,
		mode: "nat",
		make: func(w *ward) { w.sysctl("net/ipv6/conf/eth0/accept_ra", "1") },
		want: nil,
	},
	{
		name:     "a NAT real server that believes redirects of IPv6",
		host:     realServer,
		mode:     "nat",
		make:     setSysctl("net/ipv6/conf/eth0/accept_redirects", "1"),
		want:     []string{"accept-redirects"},
		title:    "this real server of NAT service web accepts redirects on eth0",
		evidence: "net.ipv6.conf.eth0.accept_redirects = 1",
	},
	{
		name:     "NAT replies over IPv6 past the director",
		host:     realServer,
		mode:     "nat",
		make:     func(w *ward) { w.setGateway("2001:db8::1", "eth0") },
		want:     []string{"nat-bypass"},
		title:    "replies of NAT service web bypass the director",
		evidence: "via 2001:db8::1 on eth0",
	},
	{
		name:     "no way back over IPv6",
		host:     realServer,
		mode:     "dr",
		make:     (*ward).removeGateway6,
		want:     []string{"no-way-back"},
		title:    "this real server of web has no default route for IPv6",
		evidence: "route for replies from 2001:db8::100: none",
	},
	{
		name:     "no VIP of IPv6 on a real server",
		host:     realServer,
		mode:     "dr",
		make:     func(w *ward) { w.removeAddress("lo", "2001:db8::100/128") },
		want:     []string{"vip-missing"},
		title:    "2001:db8::100 is not on this host",
		evidence: "no interface has 2001:db8::100",
	},
	{
		name: "a real server with only IPv4",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.removeAddress("lo", "2001:db8::100/128")
			w.removeAddress("eth0", "2001:db8::11/64")
			w.removeGateway6()
		},
		want: nil,
	},
	{
		name:  "the VIP of IPv6 on a real server's interface",
		host:  realServer,
		mode:  "dr",
		make:  func(w *ward) { w.addAddress("eth0", "2001:db8::100/128") },
		want:  []string{"vip-on-segment"},
		title: "2001:db8::100 is on eth0, which answers ARP for it",
	},
	{
		name: "the VIP of IPv6 on lo with the network's mask",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.removeAddress("lo", "2001:db8::100/128")
			w.addAddress("lo", "2001:db8::100/64")
		},
		want:  []string{"vip-mask"},
		title: "2001:db8::100/64 on lo must be a /128",
	},
	{
		name: "DR over IPv6 across a router",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.removeAddress("eth0", "2001:db8::2/64")
			w.addAddress("eth0", "2001:db8:1::2/64")
			w.setGateway("2001:db8:1::1", "eth0")
		},
		want:     []string{"dr-across-router"},
		title:    "real server 2001:db8::11 of web is behind a router, but the service forwards by dr",
		evidence: "via 2001:db8:1::1 on eth0",
	},
}
