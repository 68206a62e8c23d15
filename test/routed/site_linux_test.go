package routed

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// site is a router between a client and a network with nodes and real servers.
type site struct {
	*testsite.Site
	router, client *host
}

// host is a machine of a site.
type host struct {
	*testsite.Host
	*site
	number  int // the last part of its addresses
	haldir  *testsite.Daemon
	routing *testsite.Daemon // the one that speaks BGP, if any
}

// The anycast addresses of the examples.
var vips = []netip.Addr{netip.MustParseAddr("203.0.113.10"), netip.MustParseAddr("2001:db8:a::10")}

func newSite(t *testing.T) *site {
	testenv.Long(t)
	return buildSite(t)
}

// buildSite is newSite for a test that is not long.
func buildSite(t *testing.T) *site {
	s := &site{Site: testsite.New(t)}
	s.router = s.host("router")
	s.router.Sysctl("1", "ipv4/ip_forward", "ipv6/conf/all/forwarding",
		"ipv4/fib_multipath_hash_policy", "ipv6/fib_multipath_hash_policy")
	s.router.Plug("lan", "lan", "192.0.2.1/24", "2001:db8::1/64")
	s.router.Plug("wan", "wan", "198.51.100.1/24", "2001:db8:c::1/64")
	s.client = s.host("client")
	s.client.Plug("wan", "wan", "198.51.100.7/24", "2001:db8:c::7/64").Route("198.51.100.1", "2001:db8:c::1")
	return s
}

func (s *site) host(name string) *host {
	h := &host{Host: s.Host(name), site: s}
	h.Sysctl("0", "ipv6/conf/all/accept_dad", "ipv6/conf/default/accept_dad",
		"ipv4/conf/all/rp_filter", "ipv4/conf/default/rp_filter")
	h.haldir = h.Daemon("haldir run --uptime 1h")
	return h
}

// member adds a host to the network of the nodes.
func (s *site) member(name string, number int) *host {
	h := s.host(name)
	h.number = number
	h.Plug("eth0", "lan", fmt.Sprintf("192.0.2.%d/24", number), fmt.Sprintf("2001:db8::%d/64", number))
	h.Route("192.0.2.1", "2001:db8::1")
	return h
}

// addIsland adds an interface that leads nowhere, like a dummy, which not every kernel has.
func (h *host) addIsland(name string) {
	h.ip("link add "+name+" arp off type veth peer name island-end", "link set island-end up", "link set "+name+" up")
}

// ip runs commands of the program ip, and returns their output.
func (h *host) ip(commands ...string) string {
	h.Helper()
	return h.Batch("ip -batch -", commands...)
}

// example returns a packaged example, with pairs of replacements. Each of them has to apply.
func (s *site) example(name string, replacements ...string) string {
	s.Helper()
	text := testenv.Page(s, "etc/examples/"+name)
	for pair := range slices.Chunk(replacements, 2) {
		old, replacement := pair[0], pair[1]
		if !strings.Contains(text, old) {
			s.Fatalf("%s does not contain %q", name, old)
		}
		text = strings.ReplaceAll(text, old, replacement)
	}
	return text
}

func (h *host) configure(config string) { h.Write(testsite.ConfigPath, config, 0o644) }

// startHaldir starts haldir with a configuration.
func (h *host) startHaldir(config string) {
	h.configure(config)
	h.haldir.Start()
}

// command runs a command of haldir, and checks its exit status and parts of its output.
func (h *host) command(line string, wantStatus int, wants ...string) {
	h.Helper()
	out, err := h.Try("haldir " + line)
	status := testsite.ExitStatus(err)
	missing := func(want string) bool { return !strings.Contains(out, want) }
	if status != wantStatus || slices.ContainsFunc(wants, missing) {
		h.Errorf("%s: haldir %s ends with %d, want %d and %q:\n%s", h.Name, line, status, wantStatus, wants, out)
	}
}

func (h *host) await(what string, met func() (found string, ok bool)) {
	h.Helper()
	h.Await(what+" on "+h.Name, met)
}

// awaitVerdict waits until the verdict begins with a text.
func (h *host) awaitVerdict(beginning string) (s api.Status) {
	h.Helper()
	h.await(beginning, func() (string, bool) {
		var err error
		s, err = h.API().Status(h.Context())
		state := fmt.Sprint(s.Pair.Text, s.Problems, err)
		return state, err == nil && strings.HasPrefix(s.Pair.Text, beginning)
	})
	return s
}

// status waits until the node answers, and returns its status.
func (h *host) status() api.Status {
	h.Helper()
	const anyVerdict = ""
	return h.awaitVerdict(anyVerdict)
}

// awaitWithdrawnBecause waits until the node reports that it offers neither address, and its reason begins with a text.
func (h *host) awaitWithdrawnBecause(reason string) {
	h.Helper()
	h.awaitVerdict("Withdrawn: " + h.Name + " does not offer 203.0.113.10 and 2001:db8:a::10, because " + reason)
}

// awaitHealthy waits for a verdict without problems.
func (h *host) awaitHealthy(beginning string) {
	h.Helper()
	h.await("the end of all problems", func() (string, bool) {
		s := h.awaitVerdict(beginning)
		return fmt.Sprint(s.Problems), len(s.Problems) == 0
	})
}

// upgrade replaces all processes, and waits for the new ones.
func (h *host) upgrade() {
	h.Helper()
	before := h.status()
	h.command("upgrade", 0)
	after := h.status()
	oldPID := before.Process(supervisor.Director).PID
	newPID := after.Process(supervisor.Director).PID
	if newPID == oldPID {
		h.Errorf("the upgrade of %s has not replaced the director process", h.Name)
	}
}

// serve starts a server at port 80 that answers with the name of the host.
func (h *host) serve() (stop func()) {
	r, err := traffic.Serve(traffic.ServerConfig{
		Name:      h.Name,
		Namespace: fmt.Sprintf("/proc/self/fd/%d", h.Netns.Fd()),
		Ports:     []uint16{80},
		IPv6:      true,
	})
	testenv.Must(h.T, err)
	stop = sync.OnceFunc(r.Close)
	h.Cleanup(stop)
	return stop
}

// dial connects the client to an address.
func (s *site) dial(protocol string, to netip.AddrPort) (net.Conn, error) {
	return s.client.Dial(net.Dialer{Timeout: testenv.Patience / 2}, protocol, to.String())
}

// ask sends one request from a new port, and returns the answer, which contains the name of the server.
func (s *site) ask(protocol string, vip netip.Addr) (string, error) {
	conn, err := s.dial(protocol, netip.AddrPortFrom(vip, 80))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline := time.Now().Add(testenv.Patience / 2)
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	if protocol == "udp" {
		if _, err := conn.Write([]byte("haldir lab: who are you?")); err != nil {
			return "", err
		}
	}
	answer := make([]byte, 100)
	n, err := conn.Read(answer)
	return string(answer[:n]), err
}

// requests is a client that asks both addresses again and again.
type requests struct {
	*site
	enough int    // requests to each address in one call of wantNoLoss
	stop   func() // returns after the last request
	mu     sync.Mutex
	ended  map[netip.Addr]int
	lost   []error
}

func (s *site) startRequests(protocol string, every time.Duration, enough int) *requests {
	r := &requests{site: s, enough: enough, ended: make(map[netip.Addr]int)}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(s.Context())
	r.stop = func() {
		cancel()
		running.Wait()
	}
	for _, vip := range vips {
		running.Go(func() {
			for syncx.Sleep(ctx, every) == nil {
				_, err := s.ask(protocol, vip)
				r.mu.Lock()
				r.ended[vip]++
				if err != nil {
					r.lost = append(r.lost, err)
				}
				r.mu.Unlock()
			}
		})
	}
	s.Cleanup(r.stop)
	return r
}

// wantNoLoss waits until each address has had enough further requests. All since the previous call must have been
// answered.
func (r *requests) wantNoLoss(what string) {
	r.Helper()
	r.mu.Lock()
	clear(r.ended)
	r.mu.Unlock()
	testenv.Await(r.T, "requests", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		fewest := min(r.ended[vips[0]], r.ended[vips[1]])
		return len(r.lost) > 0 || fewest >= r.enough
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lost) > 0 {
		r.Errorf("%s lost %d requests: %v", what, len(r.lost), r.lost[0])
	}
	r.lost = nil
}
