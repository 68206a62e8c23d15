package routed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// lingerPair is two nodes with one virtual router for both families. The node one is preferred.
type lingerPair struct {
	*site
	one, two *host
}

// talkPort is the port of the talkers.
const talkPort = 81

func (s *site) lingerPair() *lingerPair {
	testenv.Needs(s.T, "relay", relay.Try())
	p := &lingerPair{site: s, one: s.member("one", 2), two: s.member("two", 3)}
	for _, vip := range vips {
		s.router.ip(fmt.Sprintf("route add %s dev lan", vip))
	}
	for _, h := range []*host{p.one, p.two} {
		h.Sysctl("1", "ipv4/conf/all/rp_filter")
	}
	return p
}

// lingerConfig returns the configuration of the pair, with further keys.
func lingerConfig(keys string) string {
	return fmt.Sprintf(`[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { one = 250, two = 200 }
addresses = ["%s/32", "%s/128"]
%s
`, vips[0], vips[1], keys)
}

// start starts both nodes, and waits until they know each other.
func (p *lingerPair) start(keysOfOne, keysOfTwo string) {
	p.Helper()
	p.one.startHaldir(lingerConfig(keysOfOne))
	p.one.awaitStatus("an answer", func(api.Status) bool { return true })
	p.two.startHaldir(lingerConfig(keysOfTwo))
	p.one.awaitRole("master")
	p.two.awaitRole("backup")
}

func (h *host) awaitStatus(what string, met func(api.Status) bool) {
	h.Helper()
	h.await(what, func() (string, bool) {
		s, err := h.API().Status(h.Context())
		state := fmt.Sprint(s.Pair.Text, s.Lingers, s.Relays, s.Problems, err)
		return state, err == nil && met(s)
	})
}

// awaitRole waits until both routers of a node have a state, the host has followed, and the other node was heard.
func (h *host) awaitRole(state string) {
	h.Helper()
	wantPresent := state == "master"
	h.awaitStatus(state, func(s api.Status) bool {
		for _, r := range s.Routers {
			present := r.Addresses[0].Present
			hostFollowed := present != nil && *present == wantPresent
			if string(r.State) != state || !hostFollowed {
				return false
			}
		}
		heardPeer := len(s.Directors) > 0
		return len(s.Routers) > 0 && heardPeer
	})
}

// awaitLingering waits until a node reports a number of connections.
func (h *host) awaitLingering(connections int) {
	h.Helper()
	h.awaitStatus(fmt.Sprint(connections, " connections that linger"), func(s api.Status) bool {
		return len(s.Lingers) == 1 && s.Lingers[0].Connections == connections
	})
}

// nft runs the program nft with a script, and returns its output.
func (h *host) nft(script string) string {
	h.Helper()
	return h.Batch("nft -f -", script)
}

// awaitNoTraces waits until a host has no rule and no route of a linger.
func (h *host) awaitNoTraces() {
	h.Helper()
	h.await("the removal of the rules and routes", func() (string, bool) {
		leases := h.ip("route show table local src 127.104.97.108")
		found := h.nft("list tables") + h.ip("route show table all proto 72") + leases
		hasRules := strings.Contains(found, "haldir-")
		hasRoutes := strings.Contains(found, "local")
		return found, !hasRules && !hasRoutes
	})
}

// talker is a server that answers each line with the name of its host.
type talker struct {
	open    atomic.Int32
	aborted atomic.Int32 // connections that ended with an error
}

// setFreeBind lets a socket bind an address that its host does not have.
func setFreeBind(_, _ string, c syscall.RawConn) error {
	var optionErr error
	controlErr := c.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1)
	})
	return errors.Join(controlErr, optionErr)
}

// startTalker starts a talker at some addresses, which the host need not have.
func (h *host) startTalker(addresses ...string) *talker {
	free := net.ListenConfig{Control: setFreeBind}
	free.SetMultipathTCP(false)
	t := &talker{}
	for _, address := range addresses {
		var listener net.Listener
		h.Do(func() (err error) {
			listener, err = free.Listen(h.Context(), "tcp", address)
			return err
		})
		h.Cleanup(func() { _ = listener.Close() })
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				t.open.Add(1)
				go t.answer(conn, h.Name)
			}
		}()
	}
	return t
}

func (t *talker) answer(conn net.Conn, name string) {
	defer t.open.Add(-1)
	defer conn.Close()
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		_, _ = fmt.Fprintln(conn, name) // the client notices an error
	}
	if lines.Err() != nil {
		t.aborted.Add(1)
	}
}

// conversation is a connection to a talker.
type conversation struct {
	net.Conn
	server string
}

// converse connects to a talker, and asks for its name.
func (s *site) converse(to netip.AddrPort) (c conversation, err error) {
	c.Conn, err = s.dial("tcp", to)
	if err != nil {
		return c, err
	}
	c.server, err = c.ask()
	if err != nil {
		_ = c.Close()
	}
	return c, err
}

func (c conversation) ask() (string, error) {
	deadline := time.Now().Add(testenv.Patience / 2)
	errDeadline := c.SetDeadline(deadline)
	_, errWrite := io.WriteString(c, "who?\n")
	name, errRead := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(name), errors.Join(errDeadline, errWrite, errRead)
}

// open opens a connection to each virtual address, and checks which server answers.
func (s *site) open(port uint16, server string) (all []conversation) {
	s.Helper()
	for _, vip := range vips {
		c, err := s.converse(netip.AddrPortFrom(vip, port))
		if err != nil || c.server != server {
			s.Fatalf("a new connection to %s: %q answers, want %q; error %v", vip, c.server, server, err)
		}
		s.Cleanup(func() { _ = c.Close() })
		all = append(all, c)
	}
	return all
}

// wantNewConnectionsAt checks which talker answers new connections.
func (s *site) wantNewConnectionsAt(server string) {
	s.Helper()
	conversations := s.open(talkPort, server)
	closeAll(conversations)
}

// clients are the connections to one server: for each family, one that is idle and one that never pauses for long.
type clients struct {
	*site
	idle, busy []conversation
	stop       func() error
}

// lingering is the number of connections of clients.
const lingering = 4

func (s *site) clientsOf(server string) *clients {
	s.Helper()
	c := &clients{site: s, idle: s.open(talkPort, server), busy: s.open(talkPort, server)}
	c.stop = s.repeat(func() error { return askAll(c.busy) })
	return c
}

// repeat calls a function again and again, until it fails or stop is called.
func (s *site) repeat(do func() error) (stop func() error) {
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() {
		for syncx.Sleep(ctx, requestPause()) == nil {
			if err := do(); err != nil {
				ended <- err
				return
			}
		}
		ended <- nil
	}()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	s.Cleanup(func() { _ = stop() })
	return stop
}

// requestPause leaves the emulated guest time for haldir.
func requestPause() time.Duration {
	if testenv.InGuest() {
		return 100 * time.Millisecond
	}
	return 10 * time.Millisecond
}

func askAll(all []conversation) error {
	for _, c := range all {
		name, err := c.ask()
		if err != nil || name != c.server {
			return fmt.Errorf("the connection to %s at %s: answer %q, error %w", c.server, c.RemoteAddr(), name, err)
		}
	}
	return nil
}

// survive checks that the idle connections still work.
func (c *clients) survive(what string) {
	c.Helper()
	if err := askAll(c.idle); err != nil {
		c.Fatalf("after %s: %v", what, err)
	}
}

// finish checks that no request has failed, and closes the connections.
func (c *clients) finish() {
	c.Helper()
	testenv.Must(c.T, c.stop())
	testenv.Must(c.T, askAll(c.busy))
	testenv.Must(c.T, askAll(c.idle))
	closeAll(c.busy)
	closeAll(c.idle)
}

func closeAll(all []conversation) {
	for _, c := range all {
		_ = c.Close()
	}
}

// keepConnecting opens new connections, none of which may fail, until the function finish is called.
func (s *site) keepConnecting() (finish func()) {
	stop := s.repeat(func() error {
		for _, vip := range vips {
			c, err := s.converse(netip.AddrPortFrom(vip, talkPort))
			if err != nil {
				return fmt.Errorf("a new connection to %s: %w", vip, err)
			}
			_ = c.Close()
		}
		return nil
	})
	return func() { testenv.Must(s.T, stop()) }
}

// wantReset checks that clients that send nothing get a reset.
func (s *site) wantReset(all []conversation) {
	s.Helper()
	for _, c := range all {
		deadline := time.Now().Add(testenv.Patience / 2)
		testenv.Must(s.T, c.SetDeadline(deadline))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			s.Errorf("the idle connection to %s: %v, want a reset", c.RemoteAddr(), err)
		}
	}
}
