package imported

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// site is one director between a client and a machine with the addresses of all real servers.
type site struct {
	t                         *testing.T
	client, director, servers *testenv.Netns
	ipvs                      *ipvsnl.Handle
	file, log                 string // the configuration and the output of the daemon
	daemon                    *exec.Cmd
	checks                    map[string][]net.Listener // by the IPv4 address of the server
	open                      map[int]net.Conn          // by the number of the row
}

func newSite(t *testing.T) *site {
	dir := t.TempDir()
	s := &site{
		t:        t,
		client:   testenv.NewNetns(t),
		director: testenv.NewNetns(t),
		servers:  testenv.NewNetns(t),
		file:     filepath.Join(dir, "configuration"),
		log:      filepath.Join(dir, "log"),
		checks:   map[string][]net.Listener{},
		open:     map[int]net.Conn{},
	}
	s.director.Connect(t, "eth0", s.client)
	s.director.Connect(t, "eth1", s.servers)
	s.do(s.client, func() error { return testenv.SetUp("eth0", "192.0.2.9/24") })
	s.do(s.director, func() error { return testenv.SetUp("eth0", "192.0.2.2/24", "2001:db8::2/64") })
	s.do(s.director, func() error { return testenv.SetUp("eth1", innerAddress+"/24", "2001:db8:1::2/64") })
	s.do(s.director, func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) })
	for _, server := range []string{serverA, serverB, serverC, steadyServer, sorryServer} {
		s.do(s.servers, func() error { return testenv.SetUp("eth1", server+"/24", inIPv6(server)+"/64") })
	}
	s.do(s.servers, func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(innerAddress)}) })
	s.servers.Settle(t)
	s.director.Settle(t)

	var err error
	s.ipvs, err = ipvsnl.OpenNetNS(s.director.Fd())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = s.ipvs.Close() })
	return s
}

// inIPv6 returns the other address of a server.
func inIPv6(server string) string { return strings.Replace(server, "10.1.0.", "2001:db8:1::", 1) }

func (s *site) do(n *testenv.Netns, fn func() error) {
	s.t.Helper()
	var err error
	n.Do(s.t, func() { err = fn() })
	testenv.Must(s.t, err)
}

// start runs the daemon until the test ends.
func (s *site) start(program string, args ...string) {
	log, err := os.Create(s.log)
	testenv.Must(s.t, err)
	defer log.Close()
	s.daemon = exec.Command(program, args...)
	s.daemon.Stdout = log
	s.daemon.Stderr = log
	s.daemon.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s.do(s.director, s.daemon.Start)
	s.t.Cleanup(func() {
		_ = syscall.Kill(-s.daemon.Process.Pid, syscall.SIGTERM)
		_ = s.daemon.Wait()
	})
}

func (s *site) output() string {
	text, err := os.ReadFile(s.log)
	testenv.Must(s.t, err)
	return string(text)
}

// serve accepts connections on the servers' machine, and returns each line to its sender.
func (s *site) serve(address string) (l net.Listener) {
	s.do(s.servers, func() (err error) {
		l, err = net.Listen("tcp", address)
		return err
	})
	s.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}()
		}
	}()
	return l
}

// toggle makes a server pass its checks if they fail, and the reverse. Its clients do not notice.
func (s *site) toggle(server string) {
	before := s.checks[server]
	s.checks[server] = nil
	for _, l := range before {
		testenv.Must(s.t, l.Close())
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
	s.do(s.client, func() error {
		conn, err := net.DialTimeout("tcp", fmt.Sprintf("%s:%d", sharedVIP, number), testenv.Patience)
		if err == nil {
			s.open[number] = conn
		}
		return err
	})
}

// continues reports whether a connection still gets answers, and closes it.
func continues(conn net.Conn) bool {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(answerTimeout))
	_, _ = io.WriteString(conn, "hello\n") // after an error, reading fails too
	_, err := bufio.NewReader(conn).ReadString('\n')
	return err == nil
}

// table returns the services of the kernel, with the servers that get new connections.
func (s *site) table() (services []ipvsctl.Service) {
	live, err := s.ipvs.Read(s.t.Context())
	testenv.Must(s.t, err)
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
func (s *site) addresses() (all []netip.Addr) {
	s.do(s.director, func() error {
		present, err := netif.NewAddresses().Read(s.t.Context())
		for _, a := range present {
			if address := a.Prefix.Addr(); !address.IsLinkLocalUnicast() {
				all = append(all, address)
			}
		}
		return err
	})
	return all
}
