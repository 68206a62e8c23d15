package routed

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The second service has its real server behind the router, so its replies arrive on the outer interface.
const natConfig = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
interval = "200ms"
addresses = ["192.0.2.100/24", "10.1.0.1/24 dev eth1", "2001:db8::100/64", "fd00:1::1/64 dev eth1"]

[[service]]
name = "web"
listen = ["192.0.2.100:80", "[2001:db8::100]:80"]
forward = "nat"
real = [{ address = "10.1.0.11" }, { address = "fd00:1::11" }]

[[service]]
name = "remote"
protocol = "udp"
listen = ["10.1.0.1:81"]
forward = "snat"
snat_source = ["192.0.2.100"]
real = [{ address = "198.51.100.7" }]
`

// echoFrom returns a condition for Await: a host gets an echo from an address.
func echoFrom(h *host, network, address string) func() (string, bool) {
	return func() (string, bool) {
		conn, err := h.Dial(net.Dialer{Timeout: time.Second}, network, address)
		if err == nil {
			err = testenv.Echo(conn, 100, time.Second)
			_ = conn.Close()
		}
		return fmt.Sprint(err), err == nil
	}
}

func TestNATDoesNotOpenTheInnerNetwork(t *testing.T) {
	testenv.IPVS(t)
	s := newSite(t)
	director := s.member("director", 2)
	director.Sysctl("0", "ipv4/ip_forward")
	director.Plug("eth1", "inner", "10.1.0.2/24", "fd00:1::2/64")
	s.router.ip("route add 10.1.0.0/24 via 192.0.2.2", "route add fd00:1::/64 via 2001:db8::2")
	server := s.host("server")
	server.Plug("eth0", "inner", "10.1.0.11/24", "fd00:1::11/64").Route("10.1.0.1", "fd00:1::1")
	go testenv.ServeEcho(server.Listen(":80"))
	go testenv.ServeEcho(s.client.Listen(":80"))
	var remote net.PacketConn
	s.client.Do(func() (err error) {
		remote, err = net.ListenPacket("udp", ":81")
		return err
	})
	defer func() { _ = remote.Close() }()
	go testenv.ServeDatagramEcho(remote)
	director.startHaldir(natConfig)

	direct := []string{"10.1.0.11:80", "[fd00:1::11]:80"}
	onlyServicesAreOpen := func() {
		t.Helper()
		for _, vip := range []string{"192.0.2.100:80", "[2001:db8::100]:80"} {
			s.Await("the service at "+vip, echoFrom(s.client, "tcp", vip))
		}
		s.Await("the service with remote servers", echoFrom(server, "udp", "10.1.0.1:81"))
		for _, outside := range []string{"198.51.100.7", "[2001:db8:c::7]"} {
			s.Await("TCP to "+outside, echoFrom(server, "tcp", outside+":80"))
		}
		for _, address := range direct {
			if _, reached := echoFrom(s.client, "tcp", address)(); reached {
				t.Errorf("the client reaches %s", address)
			}
		}
	}
	guards := func(want int) func() (string, bool) {
		return func() (string, bool) {
			tables := director.Batch("nft -f -", "list tables")
			return tables, strings.Count(tables, forwardguard.TableName) == want
		}
	}
	onlyServicesAreOpen()
	director.Batch("nft -f -", "flush ruleset")
	s.Await("the repair", guards(2))
	onlyServicesAreOpen()

	director.Sysctl("1", "ipv4/ip_forward")
	s.Await("the operator's forwarding", echoFrom(s.client, "tcp", direct[0]))

	testenv.Must(t, director.haldir.Stop())
	s.Await("no tables", guards(0))
}
