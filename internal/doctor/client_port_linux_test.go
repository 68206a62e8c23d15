package doctor

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// trackerText is a pair without services, whose tracker checks port 80.
const trackerText = `
[[vrrp]]
name      = "edge"
interface = "eth0"
router_id = 51
priority  = { d1 = 150, d2 = 100 }
addresses = ["192.0.2.100/24", "2001:db8::100/64"]
track     = [{ check = { port = 80 } }]
`

// letNoClient is a firewall for proxy that adds no rule.
const letNoClient = "\n"

// proxy returns a function that configures a director with trackerText, and opens sockets at some addresses. Unless
// firewall is empty, only the packets between directors and those that it accepts can enter.
func proxy(firewall string, sockets ...string) func(*ward) {
	return func(w *ward) {
		w.cfg = loadConfig(w.t, "d1", trackerText)
		for _, at := range sockets {
			w.listen(at)
		}
		if firewall != "" {
			w.nft(dropInputExcept(letVRRP + letPeers + letND + firewall))
		}
	}
}

const (
	notListening = "nothing listens on tcp 192.0.2.100:80, but tracker tcp 127.0.0.1:80 checks that port"
	notAccepted  = "the firewall drops requests for 192.0.2.100:80, but tracker tcp 127.0.0.1:80 checks that port"
)

// published returns a function that gives a director these trackers, and lets docker-proxy listen on port 80.
func published(trackers string) func(*ward) {
	return func(w *ward) {
		w.cfg = loadConfig(w.t, "d1", strings.Replace(trackerText, "{ check = { port = 80 } }", trackers, 1))
		w.listen("[::]:80")
		w.listen("[::]:8080")
		socket, err := w.listeners[0].(*net.TCPListener).File()
		testenv.Must(w.t, err)
		defer socket.Close()
		w.runAs("docker-proxy", socket)
		testenv.Await(w.t, "the name of the process", func() (named bool) {
			w.do(func() error {
				ports, err := facts.PublishedPorts()
				named = len(ports) > 0
				return err
			})
			return named
		})
	}
}

var clientPortFaults = []fault{
	{
		name: "a tracker that connects to a published port",
		host: master,
		mode: "dr",
		make: published(`{ check = { port = 80 } }`),
		want: []string{"tracker-docker-proxy"},
		title: "tracker tcp 127.0.0.1:80 reaches only docker-proxy, " +
			"which accepts connections even if the server in the container is dead",
	},
	{
		name: "a second tracker that sends a request to a published port",
		host: master,
		mode: "dr",
		make: published(`{ check = { port = 80 } }, { check = { type = "http", port = 80 } }`),
	},
	{
		name: "a tracker that awaits a greeting from a published port, and one of another port",
		host: master,
		mode: "dr",
		make: published(`{ check = { port = 80, expect_hex = "32" } }, { check = { port = 8080 } }`),
	},
	{
		name: "a server on all addresses",
		host: master,
		mode: "dr",
		make: proxy(letWeb, "[::]:80"),
		want: nil,
	},
	{
		name:     "a server on loopback",
		host:     master,
		mode:     "dr",
		make:     proxy("", "127.0.0.1:80", "0.0.0.0:22"),
		want:     []string{"not-listening"},
		title:    notListening,
		evidence: "127.0.0.1",
	},
	{
		name:     "a server on single addresses",
		host:     master,
		mode:     "dr",
		make:     proxy("", "127.0.0.1:80", "192.0.2.2:80", "0.0.0.0:9100"),
		want:     []string{"not-listening"},
		title:    notListening,
		evidence: "192.0.2.2",
	},
	{
		name:  "a server on loopback of a backup",
		host:  director,
		mode:  "dr",
		make:  proxy("", "127.0.0.1:80"),
		want:  []string{"not-listening-yet"},
		title: notListening,
	},
	{
		name:  "a port for monitoring on loopback",
		host:  master,
		mode:  "dr",
		make:  proxy("", "127.0.0.1:80", "0.0.0.0:443"),
		want:  []string{"tracked-port-closed"},
		title: notListening,
	},
	{
		name:     "a server behind a firewall",
		host:     master,
		mode:     "dr",
		make:     proxy("tcp dport 22 accept\n", "0.0.0.0:80", "0.0.0.0:22", "0.0.0.0:9100"),
		want:     []string{"firewall-service"},
		title:    notAccepted,
		evidence: "policy of chain c",
	},
	{
		name:  "a port for monitoring behind a firewall",
		host:  master,
		mode:  "dr",
		make:  proxy("tcp dport 443 accept\n", "0.0.0.0:80", "0.0.0.0:443"),
		want:  []string{"tracked-port-closed"},
		title: notAccepted,
	},
	{
		name: "one of the two tracked ports of a website behind a firewall",
		host: master,
		mode: "dr",
		make: func(w *ward) {
			proxy("tcp dport 443 accept\n", "0.0.0.0:80", "[::]:443")(w)
			both := strings.Replace(trackerText, "[{ check", "[{ check = { port = 443 } }, { check", 1)
			w.cfg = loadConfig(w.t, "d1", both)
		},
		want:  []string{"firewall-service"},
		title: notAccepted,
	},
	{
		name: "a server for some clients",
		host: master,
		mode: "dr",
		make: proxy("ip saddr 198.51.100.0/24 accept\nip6 saddr 2001:db8:7::/64 accept\n", "[::]:80"),
		want: nil,
	},
	{
		name:     "a server without IPv6",
		host:     director,
		mode:     "dr",
		make:     proxy("", "0.0.0.0:80"),
		want:     []string{"one-family"},
		title:    "port 80/tcp is not served over IPv6: nothing listens on [2001:db8::100]:80",
		evidence: "0.0.0.0",
	},
	{
		name:     "a port that is closed for IPv6",
		host:     master,
		mode:     "dr",
		make:     proxy("meta nfproto ipv4 "+letWeb, "[::]:80"),
		want:     []string{"one-family"},
		title:    "port 80/tcp is not served over IPv6: the firewall drops requests for [2001:db8::100]:80",
		evidence: "policy",
	},
}

func TestTrackedServerThatClientsDoNotReach(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, clientPortFaults)
}

// The daemon finds what the doctor finds, from fewer facts.
func TestClientPortsForTheDaemon(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]struct {
		make func(*ward)
		want ClientPortState
		what string
	}{
		"open":        {proxy(letWeb, "0.0.0.0:80"), Open, "a server listened on 192.0.2.100:80"},
		"on loopback": {proxy("", "127.0.0.1:80"), Closed, "nothing listens on tcp 192.0.2.100:80"},
		"another port is open": {
			proxy("", "127.0.0.1:80", "0.0.0.0:443"),
			Doubtful, "whether clients reach tcp 127.0.0.1:80: nothing listens",
		},
		"server behind firewall": {
			proxy(letNoClient, "0.0.0.0:80"),
			Closed, "the firewall drops requests for 192.0.2.100:80",
		},
		"a rule with a source for another port": {
			proxy("ip saddr 192.0.2.50 tcp dport 9512 accept\n", "0.0.0.0:80"),
			Closed, "the firewall drops requests for 192.0.2.100:80",
		},
		"only the ports of haldir are open": {
			proxy("tcp dport { 9513, 9514 } accept\n", "0.0.0.0:80", "0.0.0.0:9513", "0.0.0.0:9514"),
			Closed, "the firewall drops requests for 192.0.2.100:80",
		},
		"only some clients": {
			proxy("ip saddr 198.51.100.0/24 accept\n", "0.0.0.0:80"),
			Doubtful, "whether clients reach tcp 127.0.0.1:80: the firewall accepts port 80 only for certain addresses",
		},
		"service behind firewall": {
			rules(dropInputExcept("ip6 daddr 2001:db8::100 accept\n")),
			Closed, "the firewall drops requests for 192.0.2.100:80 (service web)",
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := master(t, "dr")
			c.make(w)
			got := w.inspect().ClientPorts
			if len(got) != 1 {
				t.Fatalf("got %+v, want one client port", got)
			}
			if got[0].Router != "edge" {
				t.Errorf("router = %q, want edge", got[0].Router)
			}
			if got[0].State != c.want || !strings.HasPrefix(got[0].What, c.what) {
				t.Errorf("got %+v, want state %d and %q", got, c.want, c.what)
			}
		})
	}
}

func TestSocketsThatAreNotEnoughEvidence(t *testing.T) {
	testenv.HostOnly(t)
	vip := netip.MustParseAddrPort("192.0.2.100:80")

	w := master(t, "dr")
	proxy("", vip.String())(w)
	got := w.inspect().ClientPorts
	if len(got) != 1 || got[0].State != Open || got[0].Missed != vip {
		t.Errorf("a server on only the virtual address: %+v", got)
	}

	w = master(t, "dr")
	dnsText := strings.Replace(trackerText, "port = 80", `type = "dns", port = 80, name = "example.org"`, 1)
	w.cfg = loadConfig(t, "d1", dnsText)
	w.do(func() error {
		conn, err := net.ListenPacket("udp4", ":80")
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
		}
		return err
	})
	got = w.inspect().ClientPorts
	if len(got) != 1 || got[0].State != Doubtful || got[0].Untested != vip {
		t.Fatalf("a UDP socket on all addresses: %+v", got)
	}
	if own := got[0].Own; !own.IsGlobalUnicast() || own == vip.Addr() {
		t.Errorf("the permanent address is %v", own)
	}
}

func TestBackupKnowsItsPorts(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]struct {
		make func(*ward)
		want Ports
	}{
		"no firewall": {proxy("", "0.0.0.0:80"), Ports{Open: []string{"80/tcp"}}},
		"one of two": {
			proxy(letWeb, "0.0.0.0:80", "0.0.0.0:443"),
			Ports{Open: []string{"80/tcp"}, Closed: []string{"443/tcp"}},
		},
		"a rule for the virtual address": {
			proxy("ip daddr 192.0.2.100 accept\nip6 daddr 2001:db8::100 accept\n", "0.0.0.0:80"),
			Ports{Incomplete: true},
		},
		"a service without a firewall": {func(*ward) {}, Ports{Open: []string{"80/tcp"}}},
		"a service":                    {rules(dropInputExcept(letDirectors)), Ports{Closed: []string{"80/tcp"}}},
		"a service for some clients": {
			rules(dropInputExcept("ip saddr 198.51.100.1 accept\nip6 saddr 2001:db8:1::1 accept\n")),
			Ports{Incomplete: true, Doubt: "the firewall accepts port 80 only for certain addresses"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := director(t, "dr")
			test.make(w)
			if diff := cmp.Diff(test.want, w.inspect().Ports["edge"], cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("the ports differ (-want +got):\n%s", diff)
			}
		})
	}
}

func TestGatewayAddressDoesNotCloseAPort(t *testing.T) {
	testenv.HostOnly(t)
	w := master(t, "dr")
	w.addCable("eth1", "198.51.100.2/24", "198.51.100.100/24")
	w.cfg = loadConfig(t, "d1", trackerText+"also = ['198.51.100.100/24 dev eth1']\n")
	w.listen("0.0.0.0:80")
	w.listen("198.51.100.100:3128") // this port has no other address
	w.nft(chain("input", "accept", "iifname eth1 meta l4proto tcp drop"))
	want := Ports{Open: []string{"80/tcp"}, Closed: []string{"3128/tcp"}}
	if diff := cmp.Diff(want, w.inspect().Ports["edge"], cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("the ports differ (-want +got):\n%s", diff)
	}
}

func TestFirewallThatWasNotTestedIsNoEvidence(t *testing.T) {
	vip := netip.MustParsePrefix("192.0.2.100/24")
	tests := map[string]struct {
		tables  firewall.Tables
		segment *facts.Segment
		want    string
	}{
		"the old iptables": {tables: firewall.Tables{Legacy: []string{"ip filter"}}, want: "the old iptables"},
		"unread":           {tables: firewall.Tables{Unread: true}, want: "cannot be read"},
		"no device": {
			tables:  firewall.Tables{NFT: []string{"filter"}},
			segment: &facts.Segment{Untraced: "open /dev/net/tun: no such file"},
			want:    "the firewall cannot be tested: open /dev/net/tun",
		},
	}
	for name, test := range tests {
		host := &facts.Host{
			Links:     []netif.Link{{Name: "eth0"}},
			Firewall:  test.tables,
			Addresses: []netif.PresentAddress{{Address: netif.Address{Interface: "eth0", Prefix: vip}}},
			Listeners: []facts.Listener{{Protocol: "tcp", At: netip.MustParseAddrPort("[::]:80")}},
		}
		got := Inspect(Input{Config: loadConfig(t, "d1", trackerText), Host: host, Segment: test.segment}).ClientPorts
		if len(got) != 1 || got[0].State != Doubtful || !strings.Contains(got[0].What, test.want) {
			t.Errorf("%s: %+v, want a doubt with %q", name, got, test.want)
		}
	}
}

// A DNS filter serves the clients, and asks a resolver on loopback.
func TestTrackedResolverBehindAnotherServerIsNoOutage(t *testing.T) {
	const trackers = `type = "dns", port = 53, name = "a.org" } }, { check = { type = "dns", port = 5335, name = "a.org"`
	host := &facts.Host{
		Links: []netif.Link{{Name: "eth0"}},
		Addresses: []netif.PresentAddress{
			{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")},
		},
		Listeners: []facts.Listener{
			{Protocol: "udp", At: netip.MustParseAddrPort("[::]:53")},
			{Protocol: "udp", At: netip.MustParseAddrPort("127.0.0.1:5335")},
		},
	}
	c := loadConfig(t, "d1", strings.Replace(trackerText, "port = 80", trackers, 1))
	got := Inspect(Input{Config: c, Host: host}).ClientPorts
	if len(got) != 2 || got[0].State == Closed || got[1].State == Closed {
		t.Errorf("got %+v, want two client ports that are not closed", got)
	}
}

func TestRemedyAllowsForAnotherServerOnThePort(t *testing.T) {
	testenv.HostOnly(t)
	for sockets, mayBeShared := range map[string]bool{"127.0.0.1:80": false, "127.0.0.1:80 192.0.2.2:80": true} {
		w := master(t, "dr")
		proxy("", strings.Fields(sockets)...)(w)
		if remedy := w.inspect().ClientPorts[0].Remedy; strings.Contains(remedy, "ip_nonlocal_bind") != mayBeShared {
			t.Errorf("with sockets on %s, the remedy is %q", sockets, remedy)
		}
	}
}
