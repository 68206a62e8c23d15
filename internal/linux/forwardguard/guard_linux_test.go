package forwardguard_test

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// site is a director between an outer host and a real server, each of which has its default route through it.
type site struct {
	*testsite.Site
	director, outer, server *testsite.Host
	record                  string
	// outerAt and serverAt are the addresses of the hosts' echo servers, by IP family.
	outerAt, serverAt []string
}

// newSite puts the real server behind the director's interface inner, which may be the outer one, eth0.
func newSite(t *testing.T, inner string) *site {
	testenv.Root(t)
	s := &site{
		Site:     testsite.NewWith(t, ""),
		record:   filepath.Join(t.TempDir(), "sysctls.json"),
		outerAt:  []string{"192.0.2.9:7", "[2001:db8::9]:7"},
		serverAt: []string{"10.1.0.11:7", "[fd00:1::11]:7"},
	}
	s.director = s.Host("director")
	s.director.Sysctl("0", "ipv4/ip_forward", "ipv4/conf/all/send_redirects", "ipv4/conf/default/send_redirects")
	if inner == "eth0" {
		s.director.Plug("eth0", "eth0", "192.0.2.2/24", "2001:db8::2/64", "10.1.0.1/24", "fd00:1::1/64")
	} else {
		s.director.Plug("eth0", "eth0", "192.0.2.2/24", "2001:db8::2/64").Plug(inner, inner, "10.1.0.1/24", "fd00:1::1/64")
	}
	s.outer = s.Host("outer").Plug("eth0", "eth0", "192.0.2.9/24", "2001:db8::9/64").Route("192.0.2.2", "2001:db8::2")
	s.server = s.Host("server").Plug("eth0", inner, "10.1.0.11/24", "fd00:1::11/64").Route("10.1.0.1", "fd00:1::1")
	for _, h := range []*testsite.Host{s.director, s.outer, s.server} {
		h.Sysctl("0", "ipv6/conf/eth0/accept_redirects")
		h.Netns.Settle(t)
	}
	s.serveEcho(s.outer)
	s.serveEcho(s.server)
	return s
}

func (s *site) serveEcho(h *testsite.Host) {
	go testenv.ServeEcho(h.Listen(":7"))
	var conn net.PacketConn
	h.Do(func() (err error) {
		conn, err = net.ListenPacket("udp", ":7")
		return err
	})
	s.Cleanup(func() { _ = conn.Close() })
	go testenv.ServeDatagramEcho(conn)
}

// start turns on forwarding and sets the rules, as a director does.
func (s *site) start(interfaces []forwardguard.Interface) {
	var sysctls []netif.Sysctl
	for _, i := range interfaces {
		if i.IPv6 {
			sysctls = append(sysctls, netif.ForwardIPv6(i.Name))
		} else {
			sysctls = append(sysctls, netif.Sysctl{Path: "net/ipv4/conf/" + i.Name + "/forwarding", Value: "1"})
		}
	}
	s.director.Do(func() error {
		if _, err := netif.ApplySysctls(s.record, sysctls); err != nil {
			return err
		}
		_, err := forwardguard.Set(s.Context(), interfaces, s.record)
		return err
	})
}

// wantEchoes checks that TCP and UDP get through. The datagrams are large enough to be fragmented.
func (s *site) wantEchoes(from *testsite.Host, addresses []string) {
	s.Helper()
	for _, address := range addresses {
		for _, network := range []string{"tcp", "udp"} {
			conn, err := from.Dial(net.Dialer{Timeout: testenv.Patience}, network, address)
			if err == nil {
				err = testenv.Echo(conn, 3000, testenv.Patience)
				_ = conn.Close()
			}
			if err != nil {
				s.Errorf("%s from %s to %s: %v", network, from.Name, address, err)
			}
		}
	}
}

// wantDrops checks that our rules drop the outer host's first packet to the real server, for TCP and UDP.
func (s *site) wantDrops() {
	s.Helper()
	counters := func() string { return s.director.Batch("nft -f -", "list ruleset") }
	withoutTimers := func(listing string) (lines string) {
		for line := range strings.Lines(listing) {
			if strings.Contains(line, "counter") {
				lines += line
			}
		}
		return lines
	}
	for _, address := range s.serverAt {
		for _, network := range []string{"tcp", "udp"} {
			before := withoutTimers(counters())
			conn, err := s.outer.Dial(net.Dialer{Timeout: 50 * time.Millisecond}, network, address)
			if err == nil {
				_, _ = conn.Write([]byte("hello"))
				_ = conn.Close()
			}
			s.Await("a dropped "+network+" packet to "+address, func() (string, bool) {
				listing := counters()
				return listing, withoutTimers(listing) != before
			})
		}
	}
}

var twoNetworks = []forwardguard.Interface{
	{Name: "eth0"}, {Name: "eth1", Inner: true},
	{Name: "eth0", IPv6: true}, {Name: "eth1", IPv6: true, Inner: true},
}

func TestOnlyRealServersCanOpenConnections(t *testing.T) {
	const masquerade = `table inet mine { chain out { type nat hook postrouting priority 100;
		oifname eth0 masquerade; }; }`
	for name, rules := range map[string]string{
		"no firewall":  "",
		"masquerading": masquerade,
		"a firewall that only filters input": `table inet mine {
			chain in { type filter hook input priority 0; tcp dport 22 drop; };
			chain through { type filter hook forward priority 0; }; }`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, "eth1")
			s.director.Batch("nft -f -", rules)
			s.start(twoNetworks)
			s.wantDrops()
			s.wantEchoes(s.server, s.outerAt)
			listing := s.director.Batch("nft -f -", "list ruleset")
			if tracks := strings.Contains(listing, "ct state"); tracks != (rules == masquerade) {
				t.Errorf("the rules must use conntrack only if it's on anyway:\n%s", listing)
			}
		})
	}
}

// That's how the director describes an inner interface whose VIPs are /32, if one of them has a service.
func TestServersAreFoundInAnInterfacesOwnNetworks(t *testing.T) {
	s := newSite(t, "eth1")
	servers := []netip.Addr{netip.MustParseAddr("10.1.0.11"), netip.MustParseAddr("fd00:1::11")}
	s.start([]forwardguard.Interface{
		{Name: "eth0", Servers: servers[:1]}, {Name: "eth1", Servers: servers[:1]},
		{Name: "eth0", IPv6: true, Servers: servers[1:]}, {Name: "eth1", IPv6: true, Servers: servers[1:]},
	})
	s.wantDrops()
	s.wantEchoes(s.server, s.outerAt)
}

func TestBothNetworksOnOneInterface(t *testing.T) {
	s := newSite(t, "eth0")
	s.start([]forwardguard.Interface{
		{Name: "eth0", ServerNetworks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}},
		{Name: "eth0", IPv6: true, ServerNetworks: []netip.Prefix{netip.MustParsePrefix("fd00:1::/64")}},
	})
	s.wantDrops()
	s.wantEchoes(s.server, s.outerAt)
}

// Real servers whose network is the clients' too, or that are behind its router, use the director as a one-armed router.
func TestPacketsMayReturnToTheirOwnInterface(t *testing.T) {
	s := newSite(t, "eth0")
	s.start([]forwardguard.Interface{{Name: "eth0"}, {Name: "eth0", IPv6: true}})
	s.wantEchoes(s.server, s.outerAt)
}

func TestWhatTheOperatorHasOpenedStaysOpen(t *testing.T) {
	for name, open := range map[string]func(*site){
		"forwarding": func(s *site) { s.director.Sysctl("1", "ipv4/ip_forward", "ipv6/conf/all/forwarding") },
		"forwarding on the outer interface": func(s *site) {
			s.director.Sysctl("1", "ipv4/conf/eth0/forwarding")
			s.serverAt = s.serverAt[:1]
		},
		"a firewall rule": func(s *site) {
			s.director.Batch("nft -f -", `table inet mine { chain through { type filter hook forward priority 0;
				policy drop; ct state established accept; th dport 7 accept; }; }`)
		},
		"a forwarded port": func(s *site) {
			s.director.Batch("nft -f -", `table inet mine { chain in { type nat hook prerouting priority -100;
				ip daddr 192.0.2.2 dnat ip to 10.1.0.11; ip6 daddr 2001:db8::2 th dport 7 dnat ip6 to fd00:1::11; }; }`)
			s.serverAt = []string{"192.0.2.2:7", "[2001:db8::2]:7"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, "eth1")
			open(s)
			s.start(twoNetworks)
			s.wantEchoes(s.outer, s.serverAt)
		})
	}
}
