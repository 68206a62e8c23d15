package imported

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// site is one director between a client and a machine with the addresses of all real servers.
type site struct {
	*testsite.Site
	client, director, servers *testsite.Host
	ipvs                      *ipvsnl.Handle
	daemon                    *testsite.Daemon
	checks                    map[string][]net.Listener // by the IPv4 address of the server
	open                      map[int]net.Conn          // by the number of the row
}

// newSite returns a site whose daemon does not run yet.
func newSite(t *testing.T, daemon string) *site {
	s := &site{Site: testsite.New(t), checks: map[string][]net.Listener{}, open: map[int]net.Conn{}}
	s.client = s.Host("client").Plug("eth0", "outer", "192.0.2.9/24")
	s.director = s.Host("lvs1").
		Plug("eth0", "outer", "192.0.2.2/24", "2001:db8::2/64").
		Plug("eth1", "inner", innerAddress+"/24", "2001:db8:1::2/64")
	s.director.Sysctl("1", "ipv4/ip_forward")
	s.daemon = s.director.Daemon(daemon)
	var addresses []string
	for _, server := range []string{serverA, serverB, serverC, steadyServer, sorryServer} {
		addresses = append(addresses, server+"/24", inIPv6(server)+"/64")
	}
	s.servers = s.Host("servers").Plug("eth1", "inner", addresses...).Route(innerAddress)
	s.servers.Netns.Settle(t)
	s.director.Netns.Settle(t)

	var err error
	s.ipvs, err = ipvsnl.OpenNetNS(s.director.Netns.Fd())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = s.ipvs.Close() })
	return s
}

// inIPv6 returns the other address of a server.
func inIPv6(server string) string { return strings.Replace(server, "10.1.0.", "2001:db8:1::", 1) }

// serve accepts connections on the servers' machine, and returns each line to its sender.
func (s *site) serve(address string) net.Listener {
	l := s.servers.Listen(address)
	go testenv.ServeEcho(l)
	return l
}

// toggle makes a server pass its checks if they fail, and the reverse. Its clients do not notice.
func (s *site) toggle(server string) {
	before := s.checks[server]
	s.checks[server] = nil
	for _, l := range before {
		testenv.Must(s, l.Close())
	}
	if before == nil {
		for _, address := range []string{server, inIPv6(server)} {
			s.checks[server] = append(s.checks[server], s.serve(net.JoinHostPort(address, checkPort)))
		}
	}
}

// answerTimeout is how long a client waits for a director that drops its packets.
const answerTimeout = 2 * time.Second

// connect replaces the connection of a row.
func (s *site) connect(number int) {
	conn, err := s.client.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", fmt.Sprintf("%s:%d", sharedVIP, number))
	testenv.Must(s, err)
	s.open[number] = conn
}

// continues reports whether a connection still gets answers, and closes it.
func continues(conn net.Conn) bool {
	defer conn.Close()
	return testenv.Echo(conn, 1, answerTimeout) == nil
}

// table returns the services of the kernel, with the servers that get new connections.
func (s *site) table() (services []ipvsctl.Service) {
	live, err := s.ipvs.Read(s.Context())
	testenv.Must(s, err)
	for _, l := range live {
		service := l.Service
		service.Dests = nil
		for _, d := range l.Dests {
			if d.Weight > 0 {
				service.Dests = append(service.Dests, d.Dest)
			}
		}
		services = append(services, service)
	}
	return services
}

// addresses returns the addresses of the director, except link-local ones.
func (s *site) addresses() []netip.Addr { return addressesOf(s.Context(), s.director) }

// addressesOf returns the addresses of a host, except link-local ones.
func addressesOf(ctx context.Context, h *testsite.Host) (all []netip.Addr) {
	h.Do(func() error {
		present, err := netif.NewAddresses().Read(ctx)
		for _, a := range present {
			if address := a.Prefix.Addr(); !address.IsLinkLocalUnicast() {
				all = append(all, address)
			}
		}
		return err
	})
	return all
}
