package doctor

import (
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
	testenv.HostOnly(t)
	tests := []struct {
		name  string
		host  hostMaker
		modes []string
	}{
		{"real server", realServer, []string{"dr", "nat"}},
		{"director", director, []string{"dr", "nat", "tun", "gre", "gue"}},
		{"master", master, []string{"dr", "nat", "tun"}},
		{"backup of two boxes", twoBox, []string{"dr"}},
		{"master of two boxes", twoBoxMaster, []string{"dr"}},
		{"bystander", bystander, []string{"dr"}},
	}
	for _, tt := range tests {
		for _, mode := range tt.modes {
			t.Run(tt.name+" by "+mode, func(t *testing.T) {
				t.Parallel()
				w := tt.host(t, mode)
				w.expectFindings() // no IDs, so no findings
			})
		}
	}
}

func TestFaultsOfHostsAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, hostFaults)
}

var hostFaults = []fault{
	{
		name:     "a director's interface that is down",
		host:     director,
		mode:     "dr",
		make:     func(w *ward) { w.changeLink("eth0", netlink.LinkSetDown) },
		want:     []string{"interface-down", "real-unreachable", "real-unreachable"},
		title:    "virtual router edge is on eth0, which is down",
		evidence: "without UP",
	},
	{
		name:  "a director's interface that is gone",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.changeLink("eth0", netlink.LinkDel) },
		want:  []string{"interface-down"},
		title: "virtual router edge is on eth0, which does not exist",
	},
	{
		name: "the VIP on lo with the network's mask",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.removeAddress("lo", "192.0.2.100/32")
			w.addAddress("lo", "192.0.2.100/24")
		},
		want:  []string{"vip-mask"},
		title: "192.0.2.100/24 on lo must be a /32",
	},
	{
		name: "the VIP on a real server's interface",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.removeAddress("lo", "192.0.2.100/32")
			w.addAddress("eth0", "192.0.2.100/32")
		},
		want:     []string{"vip-on-segment"},
		title:    "192.0.2.100 is on eth0, which answers ARP for it",
		evidence: unlessARPFiltered,
	},
	{
		name: "the VIP on lo of a backup",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.addAddress("lo", "192.0.2.100/32")
			w.addCable("eth1", "10.1.0.2/24") // no client asks there
		},
		want:  []string{"arp-ignore", "arp-announce"},
		title: "arp_ignore is 0 on eth0, so it answers for 192.0.2.100 on lo",
	},
	{
		name:     "no VIP on a real server",
		host:     realServer,
		mode:     "dr",
		make:     func(w *ward) { w.removeAddress("lo", "192.0.2.100/32") },
		want:     []string{"vip-missing"},
		title:    "192.0.2.100 is not on this host",
		evidence: unlessRedirected,
	},
	{
		name: "a VIP that a dead haldir left",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.status = nil
			w.holdVIPs(netip.MustParsePrefix("192.0.2.100/24"))
		},
		want:  []string{"vip-left-behind"},
		title: "192.0.2.100 is left on eth0 from a haldir that no longer runs",
	},
	{
		name:  "a VIP that another program added",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.addAddress("eth0", "192.0.2.100/24") },
		want:  []string{"vip-foreign"},
		title: "192.0.2.100 is on eth0, but haldir did not add it",
	},
	{
		name:     "a real server's address that another host has",
		host:     realServer,
		mode:     "dr",
		make:     (*ward).causeDuplicate,
		want:     []string{"dad-failed"},
		title:    "another host had 2001:db8::11 when it was added to eth0",
		evidence: "with the flag dadfailed",
	},
	{
		name:  "arp_ignore off",
		host:  realServer,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/all/arp_ignore", "0") },
		want:  []string{"arp-ignore"},
		title: "arp_ignore is 0 on eth0, so it answers for 192.0.2.100 on lo",
	},
	{
		name:  "arp_ignore only for scope host",
		host:  realServer,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/eth0/arp_ignore", "3") },
		want:  []string{"arp-ignore"},
		title: "arp_ignore is 3 on eth0, which hides only addresses of scope host, but 192.0.2.100 has another scope",
	},
	{
		name:  "arp_ignore for everything",
		host:  realServer,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/eth0/arp_ignore", "8") },
		want:  []string{"arp-ignore-deaf"},
		title: "arp_ignore is 8 on eth0, so it answers no ARP request",
	},
	{
		name:  "arp_announce off",
		host:  realServer,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/all/arp_announce", "1") },
		want:  []string{"arp-announce"},
		title: "arp_announce is 1 on eth0, so ARP requests can have 192.0.2.100 as sender",
	},
	{
		name:  "two interfaces in one segment",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.addCable("eth1", "192.0.2.3/24") },
		want:  []string{"arp-flux"},
		title: "eth0 and eth1 are in the same segment, and each answers ARP for the other",
	},
	{
		name:  "a director without ARP",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.changeLink("eth0", netlink.LinkSetARPOff) },
		want:  []string{"director-silent"},
		title: "ARP is off on eth0, which has 192.0.2.100 while this host is master",
	},
	{
		name: "a director without ARP where an address is",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.addCable("eth1", "198.51.100.2/24")
			w.changeLink("eth1", netlink.LinkSetARPOff)
			v := &w.cfg.VRRP[0]
			v.Attributes = []config.ExtraAddress{{Prefix: v.Addresses[0], Interface: "eth1"}}
		},
		want:  []string{"director-silent"},
		title: "ARP is off on eth1, which has 192.0.2.100 while this host is master",
	},
	{
		name:  "a director that answers no ARP",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/all/arp_ignore", "8") },
		want:  []string{"director-silent"},
		title: "arp_ignore is 8 on eth0, so it does not answer for 192.0.2.100/24",
	},
	{
		name:  "NAT without forwarding",
		host:  director,
		mode:  "nat",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/eth0/forwarding", "0") },
		want:  []string{"forwarding-off"},
		title: "packets received on eth0 are not forwarded, but NAT services need that",
	},
	{
		name:  "DR with forwarding",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/ip_forward", "1") },
		want:  []string{"forwarding-needless"},
		title: "this director routes IPv4, but no service needs that",
	},
	{
		name:  "a director that sends redirects",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/eth0/send_redirects", "1") },
		want:  []string{"send-redirects"},
		title: "this director sends redirects on eth0",
	},
	{
		name:  "a NAT real server that believes redirects",
		host:  realServer,
		mode:  "nat",
		make:  func(w *ward) { w.sysctl("net/ipv4/conf/all/accept_redirects", "1") },
		want:  []string{"accept-redirects"},
		title: "this real server of NAT service web accepts redirects on eth0",
	},
	{
		name: "a strict reverse path filter where replies leave by another interface",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.addCable("eth1", "198.51.100.11/24")
			w.setGateway("198.51.100.1", "eth1")
			w.sysctl("net/ipv4/conf/eth0/rp_filter", "1")
		},
		want:  []string{"rp-filter-path"},
		title: "rp_filter is strict on eth0, but the default route leaves by eth1",
	},
	{
		name: "a strict reverse path filter on a pair without services",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.cfg.Services = nil
			w.addCable("eth1", "198.51.100.2/24")
			w.setGateway("198.51.100.1", "eth1")
			w.sysctl("net/ipv4/conf/eth0/rp_filter", "1")
		},
		want:  []string{"rp-filter-address"},
		title: "rp_filter is strict on eth0, but the default route leaves by eth1",
	},
	{
		name: "a strict reverse path filter towards the real servers",
		host: director,
		mode: "nat",
		make: func(w *ward) {
			twoArmed := strings.Replace(configText("nat"),
				`"2001:db8::100/64"]`, `"2001:db8::100/64", "10.1.0.1/24 dev eth1"]`, 1)
			w.cfg = loadConfig(w.t, "d1", twoArmed)
			w.addCable("eth1", "10.1.0.2/24")
			w.sysctl("net/ipv4/conf/all/rp_filter", "1")
		},
		want: nil,
	},
	{
		name: "the interface is the port of a bridge",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			bridge := &netlink.Bridge{Name: "vmbr0"}
			w.changeLink("eth0", func(l netlink.Link) error {
				if err := netlink.LinkAdd(bridge); err != nil {
					return err
				}
				return netlink.LinkSetMaster(l, bridge)
			})
		},
		want:     []string{"interface-is-port"},
		title:    "eth0 is a port of the bridge vmbr0",
		evidence: "with master vmbr0",
	},
	{
		name: "another service at the address that a real server has",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			const otherService = `[[service]]
name = "db"
listen = ["192.0.2.100:5432"]
real = [{ address = "192.0.2.21" }]
`
			w.cfg = loadConfig(w.t, "rs1", configText("dr")+otherService)
		},
		want:     []string{"vip-is-local"},
		title:    "this host cannot be a client of service db at 192.0.2.100",
		evidence: "as a server of service web",
	},
	{
		name: "a real server of source NAT without any setup",
		host: realServer,
		mode: "snat",
		make: setSysctl("net/ipv4/conf/all/accept_redirects", "1"),
		want: nil,
	},
	{
		name: "NAT replies past a director that masquerades",
		host: realServer,
		mode: "nat",
		make: func(w *ward) {
			w.setGateway("192.0.2.1", "eth0")
			w.sysctl("net/ipv4/conf/all/accept_redirects", "1")
			w.addToStation("192.0.2.100/24")
			w.far.Do(w.t, func() { // stands for the service, which answers this host only if the source is replaced
				service, err := net.Listen("tcp", "192.0.2.100:80")
				testenv.Must(w.t, err)
				w.t.Cleanup(func() { _ = service.Close() })
			})
			w.look = w.connect
		},
		want: nil,
	},
	{
		name: "NAT replies past a director that does not answer this host",
		host: realServer,
		mode: "nat",
		make: func(w *ward) {
			w.setGateway("192.0.2.1", "eth0")
			w.addToStation("192.0.2.100/24")
			w.look = w.connect
		},
		want:  []string{"nat-bypass"},
		title: "replies of NAT service web bypass the director",
	},
	{
		name:  "NAT replies past the director",
		host:  realServer,
		mode:  "nat",
		make:  func(w *ward) { w.setGateway("192.0.2.1", "eth0") },
		want:  []string{"nat-bypass"},
		title: "replies of NAT service web bypass the director",
	},
	{
		name:     "DR replies to the director",
		host:     realServer,
		mode:     "dr",
		make:     func(w *ward) { w.setGateway("192.0.2.100", "eth0") },
		want:     []string{"reply-by-director"},
		title:    "replies of service web, which forwards by dr, are sent to the director",
		evidence: "route for replies from 192.0.2.100: via 192.0.2.100 on eth0",
	},
	{
		name:  "no way back",
		host:  realServer,
		mode:  "dr",
		make:  (*ward).removeGateway,
		want:  []string{"no-way-back"},
		title: "this real server of web has no default route for IPv4",
	},
	{
		name: "the virtual address is the first one of its network",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.sysctl("net/ipv4/conf/all/promote_secondaries", "0")
			w.sysctl("net/ipv4/conf/eth0/promote_secondaries", "0")
			w.removeAddress("eth0", "192.0.2.2/24")
			w.addAddress("eth0", "192.0.2.100/24")
			w.addAddress("eth0", "192.0.2.2/24")
			w.setGateway("192.0.2.1", "eth0")
		},
		want:  []string{"vip-foreign"},
		title: "192.0.2.100 is on eth0, but haldir did not add it",
	},
	{
		name: "NAT replies by an IPv6 route with the metric of a network manager",
		host: realServer,
		mode: "nat",
		make: func(w *ward) {
			w.do(func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP("2001:db8::1"), Priority: 100}) })
		},
		want:  []string{"nat-bypass"},
		title: "replies of NAT service web bypass the director",
	},
	{
		name: "DR across a router",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.removeAddress("eth0", "192.0.2.2/24")
			w.addAddress("eth0", "198.51.100.2/24")
			w.setGateway("198.51.100.1", "eth0")
		},
		want:  []string{"dr-across-router"},
		title: "real server 192.0.2.11 of web is behind a router, but the service forwards by dr",
	},
	{
		name:  "no route to a real server",
		host:  director,
		mode:  "dr",
		make:  func(w *ward) { w.removeAddress("eth0", "192.0.2.2/24") },
		want:  []string{"real-unreachable"},
		title: "there is no route to real server 192.0.2.11 of web",
	},
	{
		name: "systemd-networkd and a virtual route",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.writeFile("run/systemd/netif/links/"+w.index("eth0"),
				"ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/lan.network\n")
			w.cfg.VRRP[0].Routes = make([]config.Route, 1)
		},
		want:  []string{"networkd-drops"},
		title: "systemd-networkd removes the routes and rules of virtual addresses on eth0",
	},
	{
		name: "systemd-networkd on the interface",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.writeFile("run/systemd/netif/links/"+w.index("eth0"),
				"ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/lan.network\n")
		},
		want: nil,
	},
	{
		name: "NetworkManager on the interface",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.writeFile("run/NetworkManager/devices/"+w.index("eth0"), "[device]\nmanaged=true\n")
		},
		want: nil, // without NetworkManager, the node would have no address after the next boot
	},
	{
		name:  "TUN without a tunnel",
		host:  realServer,
		mode:  "tun",
		make:  func(w *ward) { w.setMSS(1440) },
		want:  []string{"tunnel-missing"},
		title: "this real server of TUN service web has no tunnel",
	},
	{
		name: "TUN without a tunnel, and segments clamped",
		host: realServer,
		mode: "tun",
		make: func(w *ward) {
			fits := []netif.Clamp{{Address: netip.MustParseAddr("192.0.2.100"), Port: 80, MSS: 1440}}
			w.do(func() error { return new(netif.RealServer).SetClamps(w.t.Context(), fits) })
		},
		want:  []string{"tunnel-missing"},
		title: "this real server of TUN service web has no tunnel",
	},
	{
		name:  "segments too large for the tunnel",
		host:  realServer,
		mode:  "tun",
		make:  func(*ward) {},
		want:  []string{"tunnel-missing", "tunnel-mtu"},
		title: "this real server of TUN service web has no tunnel",
	},
	{
		name: "a server that listens only on its own address",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.closeListeners()
			w.listen("192.0.2.11:80")
			w.listen("[2001:db8::100]:80")
		},
		want:     []string{"no-listener"},
		title:    "nothing listens on tcp 192.0.2.100:80 for service web",
		evidence: "port 80: 192.0.2.11",
	},
	{
		name: "a server that listens only on IPv4",
		host: realServer,
		mode: "dr",
		make: func(w *ward) {
			w.closeListeners()
			w.listen("0.0.0.0:80")
		},
		want:     []string{"no-listener"},
		title:    "nothing listens on tcp [2001:db8::100]:80 for service web",
		evidence: "port 80: 0.0.0.0",
	},
	{
		name:     "keepalived beside haldir",
		host:     director,
		mode:     "dr",
		make:     func(w *ward) { w.runAs("keepalived") },
		want:     []string{"other-director"},
		title:    "keepalived also runs on this director",
		evidence: "running in this network namespace: keepalived",
	},
	{
		name: "keepalived on a host of no part",
		host: bystander,
		mode: "dr",
		make: func(w *ward) { w.runAs("keepalived") },
		want: nil,
	},
	{
		name:     "TUN of both families without tunnels",
		host:     realServer,
		mode:     "tun6",
		make:     func(w *ward) { w.setMSS(1440) },
		want:     []string{"tunnel-missing", "tunnel-missing", "tunnel-mtu"},
		title:    "this real server of TUN service web has no tunnel",
		evidence: "no interface of type ipip is up",
	},
	{
		name:     "no socket for GUE",
		host:     realServer,
		mode:     "gue",
		make:     func(w *ward) { w.setMSS(1400) },
		want:     []string{"tunnel-missing", "tunnel-missing"},
		title:    "this real server of TUN service web has no tunnel",
		evidence: "no interface of type ipip is up",
	},
	{
		name:     "segments too large for GRE",
		host:     realServer,
		mode:     "gre",
		make:     func(w *ward) { w.setMSS(1437) },
		want:     []string{"tunnel-missing", "tunnel-mtu"},
		title:    "this real server of TUN service web has no tunnel",
		evidence: "no interface of type gre is up",
	},
	{
		name:  "segments that fit into GRE",
		host:  realServer,
		mode:  "gre",
		make:  func(w *ward) { w.setMSS(1436) },
		want:  []string{"tunnel-missing"},
		title: "this real server of TUN service web has no tunnel",
	},
}

// connect only makes the connections that the doctor wants.
func (w *ward) connect(want facts.Look) (seen *facts.Segment) {
	w.ns.Do(w.t, func() {
		seen = facts.LookAround(w.t.Context(), facts.Look{Connect: want.Connect})
	})
	return &facts.Segment{Answers: seen.Answers}
}
