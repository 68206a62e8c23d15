package doctor

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestHealthyHostsHaveNoFindings(t *testing.T) {
	native(t)
	for _, tt := range []struct {
		name  string
		host  func(*testing.T, string) *ward
		modes []string
	}{
		{"real server", realServer, []string{"dr", "nat"}},
		{"director", director, []string{"dr", "nat", "tun", "gre", "gue"}},
		{"master", master, []string{"dr", "nat", "tun"}},
		{"backup of two boxes", twoBox, []string{"dr"}},
		{"master of two boxes", twoBoxMaster, []string{"dr"}},
		{"bystander", bystander, []string{"dr"}},
	} {
		for _, mode := range tt.modes {
			t.Run(tt.name+" by "+mode, func(t *testing.T) {
				t.Parallel()
				tt.host(t, mode).expect()
			})
		}
	}
}

func TestFaultsOfHostsAreFound(t *testing.T) {
	native(t)
	playAll(t, hostFaults)
}

var hostFaults = []fault{
	{
		"a director's interface that is down", director, "dr",
		func(w *ward) { w.link("eth0", netlink.LinkSetDown) },
		[]string{"interface-down", "real-unreachable", "real-unreachable"},
		"virtual router edge is on eth0, which is down", "without UP",
	},
	{
		"a director's interface that is gone", director, "dr",
		func(w *ward) { w.link("eth0", netlink.LinkDel) },
		[]string{"interface-down"}, "virtual router edge is on eth0, which does not exist", "",
	},
	{
		"the VIP on lo with the network's mask", realServer, "dr",
		func(w *ward) {
			w.without("lo", "192.0.2.100/32")
			w.address("lo", "192.0.2.100/24")
		},
		[]string{"vip-mask"}, "192.0.2.100/24 on lo must be a /32", "",
	},
	{
		"the VIP on a real server's interface", realServer, "dr",
		func(w *ward) {
			w.without("lo", "192.0.2.100/32")
			w.address("eth0", "192.0.2.100/32")
		},
		[]string{"vip-on-segment"}, "192.0.2.100 is on eth0, which answers ARP for it", "",
	},
	{
		"no VIP on a real server", realServer, "dr",
		func(w *ward) { w.without("lo", "192.0.2.100/32") },
		[]string{"vip-missing"}, "192.0.2.100 is not on this host", "",
	},
	{
		"a VIP that a dead haldir left", director, "dr",
		func(w *ward) {
			w.status = nil
			w.hold(netip.MustParsePrefix("192.0.2.100/24"))
		},
		[]string{"vip-left-behind"}, "192.0.2.100 is left on eth0 from a haldir that no longer runs", "",
	},
	{
		"a VIP that another program added", director, "dr",
		func(w *ward) { w.address("eth0", "192.0.2.100/24") },
		[]string{"vip-foreign"}, "192.0.2.100 is on eth0, but haldir did not add it", "",
	},
	{
		"a real server's address that another host has", realServer, "dr", (*ward).collide,
		[]string{"dad-failed"}, "another host had 2001:db8::11 when it was added to eth0", "with the flag dadfailed",
	},
	{
		"arp_ignore off", realServer, "dr",
		func(w *ward) { w.sysctl("net/ipv4/conf/all/arp_ignore", "0") },
		[]string{"arp-ignore"}, "arp_ignore is 0 on eth0, so it answers for 192.0.2.100 on lo", "",
	},
	{
		"arp_ignore only for scope host", realServer, "dr",
		func(w *ward) { w.sysctl("net/ipv4/conf/eth0/arp_ignore", "3") },
		[]string{"arp-ignore"},
		"arp_ignore is 3 on eth0, which hides only addresses of scope host, but 192.0.2.100 has another scope", "",
	},
	{
		"arp_ignore for everything", realServer, "dr",
		func(w *ward) { w.sysctl("net/ipv4/conf/eth0/arp_ignore", "8") },
		[]string{"arp-ignore-deaf"}, "arp_ignore is 8 on eth0, so it answers no ARP request", "",
	},
	{
		"arp_announce off", realServer, "dr",
		func(w *ward) { w.sysctl("net/ipv4/conf/all/arp_announce", "1") },
		[]string{"arp-announce"}, "arp_announce is 1 on eth0, so ARP requests can have 192.0.2.100 as sender", "",
	},
	{
		"two interfaces in one segment", director, "dr",
		func(w *ward) { w.cable("eth1", "192.0.2.3/24") },
		[]string{"arp-flux"}, "eth0 and eth1 are in the same segment, and each answers ARP for the other", "",
	},
	{
		"a director without ARP", director, "dr",
		func(w *ward) { w.link("eth0", netlink.LinkSetARPOff) },
		[]string{"director-silent"}, "ARP is off on eth0, which has 192.0.2.100 while this host is master", "",
	},
	{
		"a director without ARP where an address is", director, "dr",
		func(w *ward) {
			w.cable("eth1", "198.51.100.2/24")
			w.link("eth1", netlink.LinkSetARPOff)
			v := &w.cfg.VRRP[0]
			v.Attributes = []config.ExtraAddress{{Prefix: v.Addresses[0], Interface: "eth1"}}
		},
		[]string{"director-silent"}, "ARP is off on eth1, which has 192.0.2.100 while this host is master", "",
	},
	{
		"a director that answers no ARP", director, "dr",
		func(w *ward) { w.sysctl("net/ipv4/conf/all/arp_ignore", "8") },
		[]string{"director-silent"}, "arp_ignore is 8 on eth0, so it does not answer for 192.0.2.100/24", "",
	},
	{
		"NAT without forwarding", director, "nat",
		func(w *ward) { w.sysctl("net/ipv4/conf/eth0/forwarding", "0") },
		[]string{"forwarding-off"}, "packets received on eth0 are not forwarded, but NAT services need that", "",
	},
	{
		"NAT without forwarding of IPv6", director, "nat", set("net/ipv6/conf/all/forwarding", "0"),
		[]string{"forwarding-off"},
		"IPv6 packets are not forwarded, but NAT services need that", "net.ipv6.conf.all.forwarding = 0",
	},
	{
		"DR with forwarding of IPv6", director, "dr", set("net/ipv6/conf/all/forwarding", "1"),
		[]string{"forwarding-needless"},
		"this director routes IPv6, but no service needs that", "net.ipv6.conf.all.forwarding = 1",
	},
	{
		"forwarding that makes a host deaf to routers", director, "nat",
		func(w *ward) {
			w.noRoute6()
			w.sysctl("net/ipv6/conf/eth0/accept_ra", "1")
		},
		[]string{"ra-ignored"}, "eth0 ignores Router Advertisements",
		"net.ipv6.conf.eth0.accept_ra = 1, net.ipv6.conf.all.forwarding = 1",
	},
	{
		"forwarding, and a router that was learned", director, "nat",
		func(w *ward) { w.sysctl("net/ipv6/conf/eth0/accept_ra", "1") }, nil, "", "",
	},
	{
		"a NAT real server that believes redirects of IPv6", realServer, "nat",
		set("net/ipv6/conf/eth0/accept_redirects", "1"),
		[]string{"accept-redirects"}, "this real server of NAT service web accepts redirects on eth0",
		"net.ipv6.conf.eth0.accept_redirects = 1",
	},
	{
		"NAT replies over IPv6 past the director", realServer, "nat",
		func(w *ward) { w.route("2001:db8::1", "eth0") },
		[]string{"nat-bypass"}, "replies of NAT service web bypass the director", "via 2001:db8::1 on eth0",
	},
	{
		"no way back over IPv6", realServer, "dr", (*ward).noRoute6,
		[]string{"no-way-back"}, "this real server of web has no default route for IPv6",
		"route for replies from 2001:db8::100: none",
	},
	{
		"no VIP of IPv6 on a real server", realServer, "dr",
		func(w *ward) { w.without("lo", "2001:db8::100/128") },
		[]string{"vip-missing"}, "2001:db8::100 is not on this host", "no interface has 2001:db8::100",
	},
	{
		"a real server with only IPv4", realServer, "dr",
		func(w *ward) {
			w.without("lo", "2001:db8::100/128")
			w.without("eth0", "2001:db8::11/64")
			w.noRoute6()
		}, nil, "", "",
	},
	{
		"the VIP of IPv6 on a real server's interface", realServer, "dr",
		func(w *ward) { w.address("eth0", "2001:db8::100/128") },
		[]string{"vip-on-segment"}, "2001:db8::100 is on eth0, which answers ARP for it", "",
	},
	{
		"the VIP of IPv6 on lo with the network's mask", realServer, "dr",
		func(w *ward) {
			w.without("lo", "2001:db8::100/128")
			w.address("lo", "2001:db8::100/64")
		},
		[]string{"vip-mask"}, "2001:db8::100/64 on lo must be a /128", "",
	},
	{
		"DR over IPv6 across a router", director, "dr",
		func(w *ward) {
			w.without("eth0", "2001:db8::2/64")
			w.address("eth0", "2001:db8:1::2/64")
			w.route("2001:db8:1::1", "eth0")
		},
		[]string{"dr-across-router"},
		"real server 2001:db8::11 of web is behind a router, but the service forwards by dr",
		"via 2001:db8:1::1 on eth0",
	},
	{
		"DR with forwarding", director, "dr",
		func(w *ward) { w.sysctl("net/ipv4/ip_forward", "1") },
		[]string{"forwarding-needless"}, "this director routes IPv4, but no service needs that", "",
	},
	{
		"a director that sends redirects", director, "dr",
		func(w *ward) { w.sysctl("net/ipv4/conf/eth0/send_redirects", "1") },
		[]string{"send-redirects"}, "this director sends redirects on eth0", "",
	},
	{
		"a NAT real server that believes redirects", realServer, "nat",
		func(w *ward) { w.sysctl("net/ipv4/conf/all/accept_redirects", "1") },
		[]string{"accept-redirects"}, "this real server of NAT service web accepts redirects on eth0", "",
	},
	{
		"a strict reverse path filter where replies leave by another interface", realServer, "dr",
		func(w *ward) {
			w.cable("eth1", "198.51.100.11/24")
			w.route("198.51.100.1", "eth1")
			w.sysctl("net/ipv4/conf/eth0/rp_filter", "1")
		},
		[]string{"rp-filter-path"}, "rp_filter is strict on eth0, but the default route leaves by eth1", "",
	},
	{
		"a strict reverse path filter on a pair without services", director, "dr",
		func(w *ward) {
			w.cfg.Services = nil
			w.cable("eth1", "198.51.100.2/24")
			w.route("198.51.100.1", "eth1")
			w.sysctl("net/ipv4/conf/eth0/rp_filter", "1")
		},
		[]string{"rp-filter-address"}, "rp_filter is strict on eth0, but the default route leaves by eth1", "",
	},
	{
		"a strict reverse path filter towards the real servers", director, "nat",
		func(w *ward) {
			twoArmed := strings.Replace(text("nat"),
				`"2001:db8::100/64"]`, `"2001:db8::100/64", "10.1.0.1/24 dev eth1"]`, 1)
			w.cfg = load(w.t, "d1", twoArmed)
			w.cable("eth1", "10.1.0.2/24")
			w.sysctl("net/ipv4/conf/all/rp_filter", "1")
		}, nil, "", "",
	},
	{
		"the interface is the port of a bridge", director, "dr",
		func(w *ward) {
			bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "vmbr0"}}
			w.link("eth0", func(l netlink.Link) error {
				return errors.Join(netlink.LinkAdd(bridge), netlink.LinkSetMaster(l, bridge))
			})
		},
		[]string{"interface-is-port"}, "eth0 is a port of the bridge vmbr0", "with master vmbr0",
	},
	{
		"another service at the address that a real server has", realServer, "dr",
		func(w *ward) {
			w.cfg = load(w.t, "rs1", text("dr")+
				"[[service]]\nname = \"db\"\nlisten = [\"192.0.2.100:5432\"]\nreal = [{ address = \"192.0.2.21\" }]\n")
		},
		[]string{"vip-is-local"}, "this host cannot be a client of service db at 192.0.2.100", "as a server of service web",
	},
	{
		"a real server of source NAT without any setup", realServer, "snat",
		set("net/ipv4/conf/all/accept_redirects", "1"),
		nil, "", "",
	},
	{
		"NAT replies past a director that masquerades", realServer, "nat",
		func(w *ward) {
			w.route("192.0.2.1", "eth0")
			w.sysctl("net/ipv4/conf/all/accept_redirects", "1")
			w.station("192.0.2.100/24")
			w.far.Do(w.t, func() { // stands for the service, which answers this host only if the source is replaced
				service, err := net.Listen("tcp", "192.0.2.100:80")
				testenv.Must(w.t, err)
				w.t.Cleanup(func() { _ = service.Close() })
			})
			w.look = w.connect
		}, nil, "", "",
	},
	{
		"NAT replies past a director that does not answer this host", realServer, "nat",
		func(w *ward) {
			w.route("192.0.2.1", "eth0")
			w.station("192.0.2.100/24")
			w.look = w.connect
		},
		[]string{"nat-bypass"}, "replies of NAT service web bypass the director", "",
	},
	{
		"NAT replies past the director", realServer, "nat",
		func(w *ward) { w.route("192.0.2.1", "eth0") },
		[]string{"nat-bypass"}, "replies of NAT service web bypass the director", "",
	},
	{
		"DR replies to the director", realServer, "dr",
		func(w *ward) { w.route("192.0.2.100", "eth0") },
		[]string{"reply-by-director"}, "replies of service web, which forwards by dr, are sent to the director",
		"route for replies from 192.0.2.100: via 192.0.2.100 on eth0",
	},
	{
		"no way back", realServer, "dr",
		(*ward).noRoute,
		[]string{"no-way-back"}, "this real server of web has no default route for IPv4", "",
	},
	{
		"DR across a router", director, "dr",
		func(w *ward) {
			w.without("eth0", "192.0.2.2/24")
			w.address("eth0", "198.51.100.2/24")
			w.route("198.51.100.1", "eth0")
		},
		[]string{"dr-across-router"}, "real server 192.0.2.11 of web is behind a router, but the service forwards by dr", "",
	},
	{
		"no route to a real server", director, "dr",
		func(w *ward) { w.without("eth0", "192.0.2.2/24") },
		[]string{"real-unreachable"}, "there is no route to real server 192.0.2.11 of web", "",
	},
	{
		"systemd-networkd on the interface", director, "dr",
		func(w *ward) {
			w.file("run/systemd/netif/links/"+w.index("eth0"),
				"ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/lan.network\n")
			w.file("etc/systemd/network/lan.network", "[Network]\nDHCP=no\n")
		},
		[]string{"networkd-drops"}, "systemd-networkd manages eth0, which gets virtual addresses", "",
	},
	{
		"systemd-networkd that keeps the settings of other programs", director, "dr",
		func(w *ward) {
			w.file("run/systemd/netif/links/"+w.index("eth0"),
				"ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/lan.network\n")
			w.file("etc/systemd/network/lan.network", "[Network]\nKeepConfiguration=yes\n")
		},
		nil, "", "",
	},
	{
		"NetworkManager on the interface", director, "dr",
		func(w *ward) {
			w.file("run/NetworkManager/devices/"+w.index("eth0"), "[device]\nmanaged=true\n")
		},
		[]string{"networkmanager-drops"}, "NetworkManager manages eth0, which gets virtual addresses", "",
	},
	{
		"TUN without a tunnel", realServer, "tun",
		func(w *ward) { w.mss(1440) },
		[]string{"tunnel-missing"}, "this real server of TUN service web has no tunnel", "",
	},
	{
		"TUN without a tunnel, and segments clamped", realServer, "tun",
		func(w *ward) {
			fits := []netif.Clamp{{Address: netip.MustParseAddr("192.0.2.100"), Port: 80, MSS: 1440}}
			w.do(func() error { return new(netif.RealServer).SetClamps(w.t.Context(), fits) })
		},
		[]string{"tunnel-missing"}, "this real server of TUN service web has no tunnel", "",
	},
	{
		"segments too large for the tunnel", realServer, "tun",
		func(*ward) {},
		[]string{"tunnel-missing", "tunnel-mtu"}, "this real server of TUN service web has no tunnel", "",
	},
	{
		"a server that listens only on its own address", realServer, "dr",
		func(w *ward) {
			w.deaf()
			w.listen("192.0.2.11:80")
			w.listen("[2001:db8::100]:80")
		},
		[]string{"no-listener"}, "nothing listens on tcp 192.0.2.100:80 for service web", "port 80: 192.0.2.11",
	},
	{
		"a server that listens only on IPv4", realServer, "dr",
		func(w *ward) {
			w.deaf()
			w.listen("0.0.0.0:80")
		},
		[]string{"no-listener"}, "nothing listens on tcp [2001:db8::100]:80 for service web", "port 80: 0.0.0.0",
	},
	{
		"keepalived beside haldir", director, "dr", func(w *ward) { w.runAs("keepalived") },
		[]string{"other-director"}, "keepalived also runs on this director", "running in this network namespace: keepalived",
	},
	{"keepalived on a host of no part", bystander, "dr", func(w *ward) { w.runAs("keepalived") }, nil, "", ""},
	{
		"TUN of both families without tunnels", realServer, "tun6", func(w *ward) { w.mss(1440) },
		[]string{"tunnel-missing", "tunnel-missing", "tunnel-mtu"},
		"this real server of TUN service web has no tunnel", "no interface of type ipip is up",
	},
	{
		"no socket for GUE", realServer, "gue", func(w *ward) { w.mss(1400) },
		[]string{"tunnel-missing", "tunnel-missing"},
		"this real server of TUN service web has no tunnel", "no interface of type ipip is up",
	},
	{
		"segments too large for GRE", realServer, "gre", func(w *ward) { w.mss(1437) },
		[]string{"tunnel-missing", "tunnel-mtu"},
		"this real server of TUN service web has no tunnel", "no interface of type gre is up",
	},
	{
		"segments that fit into GRE", realServer, "gre", func(w *ward) { w.mss(1436) },
		[]string{"tunnel-missing"}, "this real server of TUN service web has no tunnel", "",
	},
}

// connect only makes the connections that the doctor wants.
func (w *ward) connect(want facts.Look) (seen *facts.Segment) {
	w.ns.Do(w.t, func() { seen = facts.LookAround(w.t.Context(), facts.Look{Connect: want.Connect}) })
	return &facts.Segment{Answers: seen.Answers}
}
