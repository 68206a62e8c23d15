package examples

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// TestLargeAnswersPassANarrowPath has each mode, protocol and family behind ufw and firewalld. Connection tracking
// knows the connections of IPVS only beside NAT, so DR and TUN also run alone.
func TestLargeAnswersPassANarrowPath(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	for _, firewall := range [][]firewalls.Firewall{{firewalls.Firewalld}, {firewalls.UFW, firewalls.UFW6}} {
		for _, modes := range []string{"dr tun", "dr tun nat snat"} {
			t.Run(firewall[0].Name+" "+modes, func(t *testing.T) {
				file := narrowFile(strings.Fields(modes))
				s := newNarrowSite(t, firewall, file)
				c, err := load.Texts([]config.Text{{Name: testsite.ConfigPath, Text: file}}, load.Options{Node: "lvs1"})
				testenv.Must(t, err)
				for listen, service := range config.Listeners(c.Services) {
					s.serve(service, listen)
					s.Await(fmt.Sprint("an answer of ", service.Name, " at ", listen), func() (string, bool) {
						err := s.fetch(service.Protocol, listen)
						return fmt.Sprint(err), err == nil
					})
				}
			})
		}
	}
}

// narrowFile gives each mode a port, and each protocol its own addresses.
func narrowFile(modes []string) string {
	file := `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 150, lvs2 = 100 }
addresses = [
  "192.0.2.100/24", "192.0.2.101/24", "10.1.0.1/24 dev eth1",
  "2001:db8::100/64", "2001:db8::101/64", "fd00:1::1/64 dev eth1",
]
`
	const service = `[[service]]
name = "%[1]s-%[2]s"
forward = %[1]q
protocol = %[2]q
listen = ["192.0.2.%[3]d:%[4]d", "[2001:db8::%[3]d]:%[4]d"]
real = %[5]s
`
	for i, mode := range modes {
		real := `[{ address = "192.0.2.11" }, { address = "2001:db8::11" }]`
		if strings.HasSuffix(mode, "nat") {
			real = `[{ address = "10.1.0.12" }, { address = "fd00:1::12" }]`
		}
		file += fmt.Sprintf(service, mode, "tcp", 100, 8101+i, real)
		file += fmt.Sprintf(service, mode, "udp", 101, 8101+i, real)
	}
	return file
}

// narrowSite has a director, a real server beside it, another one behind it, and clients behind a narrow path.
type narrowSite struct {
	*site
	client, beside, behind *testsite.Host
	path4, path6           *testsite.NarrowPath
}

func newNarrowSite(t *testing.T, firewall []firewalls.Firewall, file string) narrowSite {
	s := narrowSite{site: newSite(t)}
	add := func(name, lan, network4, network6, number string) *testsite.Host {
		h := s.Host(name).Plug("eth0", lan, network4+number+"/24", network6+number+"/64")
		return h.Route(network4+"1", network6+"1")
	}
	router := s.Host("router").
		Plug("eth0", "lan", "192.0.2.1/24", "2001:db8::1/64").
		Plug("eth1", "outside", "198.51.100.1/24", "2001:db8:7::1/64")
	router.Sysctl("1", "ipv4/ip_forward", "ipv6/conf/all/forwarding")
	s.client = add("client", "outside", "198.51.100.", "2001:db8:7::", "7")
	s.path4 = testsite.NewNarrowPath(router, s.client, netip.MustParseAddr("198.51.100.7"))
	s.path6 = testsite.NewNarrowPath(router, s.client, netip.MustParseAddr("2001:db8:7::7"))
	s.beside = add("rs1", "lan", "192.0.2.", "2001:db8::", "11")
	s.beside.Write(testsite.ConfigPath, file, 0o644)
	s.beside.Run("haldir realserver apply")
	s.behind = add("rs2", "inner", "10.1.0.", "fd00:1::", "12")

	director := add("lvs1", "lan", "192.0.2.", "2001:db8::", "2").Plug("eth1", "inner", "10.1.0.2/24", "fd00:1::2/64")
	for _, f := range firewall {
		director.Batch(strings.Join(f.Loader, " "), withUDP(f.Rules))
	}
	director.Write(testsite.ConfigPath, file, 0o644)
	director.Start("haldir run")
	return s
}

// withUDP opens the ports of the services for UDP too.
func withUDP(rules string) string {
	var all strings.Builder
	for line := range strings.Lines(rules) {
		all.WriteString(line)
		if strings.Contains(line, "8101") {
			all.WriteString(strings.ReplaceAll(line, "tcp", "udp"))
		}
	}
	return all.String()
}

// serve lets the real server of a listener answer each client with a packet that is too big.
func (s narrowSite) serve(service *config.Service, at netip.AddrPort) {
	answer := make([]byte, testsite.NarrowMTU)
	server := s.beside
	if service.NAT() {
		server = s.behind
		at = netip.AddrPortFrom(service.At(at).Real[0].Address, at.Port())
	}
	if service.SNAT() { // all clients have one address, whose MTU the server remembers
		server.Batch("ip -4 route flush cache")
		server.Batch("ip -6 route flush cache")
	}
	if service.Protocol == "tcp" {
		listener := server.Listen(at.String())
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Write(answer)
				_ = conn.Close()
			}
		}()
		return
	}
	var socket net.PacketConn
	server.Do(func() (err error) {
		socket, err = net.ListenPacket("udp", at.String())
		return err
	})
	s.Cleanup(func() { _ = socket.Close() })
	go func() {
		for {
			_, client, err := socket.ReadFrom(make([]byte, 1))
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(answer, client)
		}
	}()
}

// fetch reads an answer as a new client. With UDP, the first answer is lost, so the client asks twice.
func (s narrowSite) fetch(protocol string, at netip.AddrPort) error {
	path := s.path4
	if at.Addr().Is6() {
		path = s.path6
	}
	dialer := net.Dialer{Timeout: time.Second, LocalAddr: net.TCPAddrFromAddrPort(path.NewSource())}
	if protocol == "udp" {
		dialer.LocalAddr = net.UDPAddrFromAddrPort(path.NewSource())
	}
	conn, err := s.client.Dial(dialer, protocol, at.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	for range 2 {
		if protocol == "udp" {
			_, _ = conn.Write([]byte("?")) // without it, the read fails
		}
		testenv.Must(s, conn.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err = io.ReadFull(conn, make([]byte, testsite.NarrowMTU)); err == nil {
			break
		}
	}
	return err
}
