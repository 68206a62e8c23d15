package stories

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// habit is awkward but ordinary traffic of a healthy service.
type habit struct {
	name, protocol string
	// client runs until ctx ends, and returns an error if a request gets no answer.
	client func(y *yard, ctx context.Context, to netip.AddrPort) error
	// connections is how many the director must have seen at least. It only shows that the client works.
	connections uint64
}

var habits = []habit{
	{name: "checks", protocol: "tcp", client: (*yard).idle, connections: 6},
	{name: "proxy", protocol: "tcp", client: (*yard).keepThroughProxy, connections: 6},
	{name: "kept", protocol: "tcp", client: (*yard).keep, connections: 1},
	{name: "resets", protocol: "tcp", client: (*yard).reset, connections: 6},
	{name: "scan", protocol: "tcp", client: (*yard).scan, connections: 6},
	{name: "keepalives", protocol: "udp", client: (*yard).keepalives, connections: 1},
}

// yardModes are the forwarding modes of a yard. Each has its own real server, in this order.
var yardModes = []string{lab.ForwardDR, lab.ForwardNAT, lab.ForwardSNAT}

// yard is a lab with one director, and a service for each mode and habit.
type yard struct {
	*site
	config  strings.Builder
	listens map[string]netip.AddrPort // by the name of the service
	clients sync.WaitGroup
}

// TestVerdictIgnoresOrdinaryTraffic watches healthy services with awkward clients for a minute. Then it causes faults
// that no check finds.
func TestVerdictIgnoresOrdinaryTraffic(t *testing.T) {
	y := newYard(t)
	ctx, stop := context.WithCancel(t.Context())
	defer y.clients.Wait()
	defer stop()
	y.startProxy()
	for _, mode := range yardModes {
		for _, h := range habits {
			y.clients.Go(func() {
				service := mode + "-" + h.name
				if err := h.client(y, ctx, y.listens[service]); err != nil {
					t.Errorf("the client of %s: %v", service, err)
				}
			})
		}
	}
	y.watch(time.Minute)

	trying, giveUp := context.WithCancel(ctx)
	defer giveUp()
	for _, mode := range yardModes {
		to := y.listens[mode+"-kept"]
		newConnections := fmt.Sprintf("tcp dport %d tcp flags syn", to.Port())
		y.drop(y.serverOf(mode), newConnections)
		y.keepConnecting(trying, to)
	}
	y.awaitStatus("only open connections work", func(status api.Status) error {
		if !status.Pair.Served {
			t.Fatalf("open connections are answered, but the status is %q", status.Pair.Lines)
		}
		problems := strings.Join(status.Problems, "\n")
		n := strings.Count(problems, "ignore the replies")
		if n != len(yardModes) {
			return fmt.Errorf("%d problems name both readings", n)
		}
		return nil
	})
	giveUp()
	awaitOutage := func(what, want string) {
		y.awaitStatus(what, func(status api.Status) error {
			explanation := status.Pair.Text + status.Pair.Remedy
			if status.Pair.Served || !strings.Contains(explanation, want) {
				return fmt.Errorf("want an outage with %q", want)
			}
			return nil
		})
	}
	y.keepConnecting(ctx, y.listens["refusing"])
	awaitOutage("a server refuses", "it refuses all connections")
	y.keepConnecting(ctx, y.listens["full"])
	awaitOutage("the only server is full", "have reached their upper limit")
}

func newYard(t *testing.T) *yard {
	spec := lab.DefaultSpec(lab.ForwardDR)
	spec.Lab.Directors = 1
	spec.Lab.RealServers = len(yardModes)
	spec.Lab.Interval = 500 * time.Millisecond
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.Program(t, "haproxy", "haproxy")
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	p := &pair{Cluster: c, t: t, d1: c.Node("d1")}
	y := &yard{site: &site{pair: p}, listens: map[string]netip.AddrPort{}}

	spec.Lab.Forward = lab.ForwardNAT // for the second virtual address
	spec.Services = nil
	y.config.WriteString(spec.Configuration())
	// The verdict names the first service with an outage.
	full := y.addToConfig("full", lab.ForwardNAT, "tcp", extraKeys{server: ", upper = 3"})
	y.serve(lab.ForwardNAT, "tcp", full)
	y.addToConfig("refusing", lab.ForwardNAT, "tcp", extraKeys{})
	gateway := lab.Host(lab.IPv4.Segment, lab.HostInside)
	y.mustRun(y.Node("rs2"), "ip", "route", "add", lab.IPv4.ClientSide.String(), "via", gateway.String())
	for _, mode := range yardModes {
		for _, h := range habits {
			var keys extraKeys
			if h.protocol == "tcp" {
				keys.service = "check = { type = \"tcp\", every = \"20s\", timeout = \"20s\" }\n"
			}
			listen := y.addToConfig(mode+"-"+h.name, mode, h.protocol, keys)
			y.serve(mode, h.protocol, listen)
		}
	}
	y.must(os.WriteFile(c.ConfigPath, []byte(y.config.String()), 0o644))
	rs1 := y.Node("rs1")
	y.mustFinish(rs1.ApplyRealServer)
	y.must(y.d1.StartDirector())
	y.awaitStatus("the start", func(status api.Status) error {
		if !status.Pair.Served || len(status.Problems) > 0 {
			return fmt.Errorf("the state is %s", status.Pair.State)
		}
		return nil
	})
	return y
}

// serverOf returns the real server of a forwarding mode.
func (y *yard) serverOf(mode string) *lab.Node {
	i := slices.Index(yardModes, mode)
	return y.Node(lab.RealName(i))
}

// extraKeys are further keys of a service and of its real server, in TOML.
type extraKeys struct{ service, server string }

// addToConfig adds a service with a port of its own to the configuration.
func (y *yard) addToConfig(name, mode, protocol string, keys extraKeys) netip.AddrPort {
	port := lab.ServicePort + uint16(len(y.listens))
	listen := netip.AddrPortFrom(y.Spec.VIP(), port)
	y.listens[name] = listen
	if mode == lab.ForwardSNAT {
		keys.service += fmt.Sprintf("snat_source = [%q]\n", lab.Host(lab.IPv4.Segment, lab.HostInside))
	}
	server := y.serverOf(mode).Address
	fmt.Fprintf(&y.config, "\n[[service]]\nname = %q\nlisten = [%q]\nforward = %q\nprotocol = %q\n",
		name, listen, mode, protocol)
	fmt.Fprintf(&y.config, "%sreal = [{ address = %q%s }]\n", keys.service, server, keys.server)
	return listen
}

// question is what the servers of a yard send back.
const question = "anybody there?"

// serve starts the server of a service. Over UDP it ignores everything but the question.
func (y *yard) serve(mode, protocol string, listen netip.AddrPort) {
	y.mustDo(y.serverOf(mode), func() error {
		if protocol == "tcp" {
			listener, err := net.Listen("tcp4", fmt.Sprint(":", listen.Port()))
			if err == nil {
				y.t.Cleanup(func() { _ = listener.Close() })
				go testenv.ServeEcho(listener)
			}
			return err
		}
		at := &net.UDPAddr{Port: int(listen.Port())}
		if mode == lab.ForwardDR {
			at.IP = listen.Addr().AsSlice()
		}
		conn, err := y.listenFreely(at)
		if err == nil {
			y.t.Cleanup(func() { _ = conn.Close() })
			go echoQuestions(conn)
		}
		return err
	})
}

// listenFreely binds an address that the host does not have yet.
func (y *yard) listenFreely(at *net.UDPAddr) (*net.UDPConn, error) {
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_nonlocal_bind", []byte("1"), 0); err != nil {
		return nil, err
	}
	return net.ListenUDP("udp4", at)
}

func echoQuestions(conn *net.UDPConn) {
	buffer := make([]byte, 64)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		if string(buffer[:n]) == question {
			_, _ = conn.WriteTo(buffer[:n], from)
		}
	}
}

// watch fails the test at the first alarm within some time, or if a client has not reached the director.
func (y *yard) watch(d time.Duration) {
	end := time.Now().Add(d)
	for time.Now().Before(end) {
		y.must(syncx.Sleep(y.t.Context(), 2*time.Second))
		status, err := y.d1.Status(timeoutContext(y.t, patience))
		if err != nil {
			continue
		}
		alarm := !status.Pair.Served || len(status.Problems) > 0
		if alarm {
			y.t.Fatalf("a false alarm: %q, %q", status.Pair.Lines, status.Problems)
		}
	}
	y.awaitStatus("the traffic of all clients", func(status api.Status) error {
		for _, s := range status.Services {
			i := slices.IndexFunc(habits, func(h habit) bool {
				return strings.HasSuffix(s.Name, "-"+h.name)
			})
			if i < 0 {
				continue
			}
			if s.Stats == nil || s.Stats.Connections < habits[i].connections {
				return fmt.Errorf("%s has %+v", s.Name, s.Stats)
			}
		}
		return nil
	})
}

// drop makes a node drop the packets that match an expression of nft, unless they come from the director.
func (y *yard) drop(n *lab.Node, match string) {
	const addChain = "add table ip test; add chain ip test input { type filter hook input priority 0; };"
	director := lab.Host(lab.IPv4.Segment, lab.HostDirector)
	addRule := fmt.Sprintf("add rule ip test input %s ip saddr != %s drop", match, director)
	y.mustRun(n, "nft", addChain, addRule)
}

// startProxy starts an HAProxy on the client, with its default check. It listens at the ports of the services.
func (y *yard) startProxy() {
	text := "defaults\n maxconn 20\n timeout connect 1m\n timeout client 1h\n timeout server 1h\n"
	for _, mode := range yardModes {
		for _, name := range []string{mode + "-checks", mode + "-proxy"} {
			to := y.listens[name]
			text += fmt.Sprintf("listen %s\n bind 127.0.0.1:%d\n server vip %s check\n", name, to.Port(), to)
		}
		scanned := y.listens[mode+"-scan"]
		y.drop(y.Node(lab.Client), fmt.Sprint("tcp sport ", scanned.Port()))
	}
	client := y.Node(lab.Client)
	path := filepath.Join(y.t.TempDir(), "haproxy.cfg")
	y.must(os.WriteFile(path, []byte(text), 0o644))
	argv := []string{testenv.Program(y.t, "haproxy", "haproxy"), "-db", "-f", path}
	proxy, err := client.NS.Start("haproxy", path+".log", argv, y.t.Output())
	y.must(err)
	y.t.Cleanup(func() {
		_ = proxy.Cmd.Process.Kill()
		<-proxy.Ended
	})
	lastListener := throughProxy(y.listens[lab.ForwardSNAT+"-proxy"])
	y.await("HAProxy to listen", func(context.Context) error {
		conn, err := y.dial("tcp", lastListener, patience)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func throughProxy(to netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), to.Port())
}

// dial connects from the client. It has its own thread, so that it does not delay other clients.
func (y *yard) dial(protocol string, to netip.AddrPort, timeout time.Duration) (conn net.Conn, err error) {
	osthread.Do(func() {
		err = netns.Set(y.Node(lab.Client).NS.FD)
		if err == nil {
			conn, err = net.DialTimeout(protocol, to.String(), timeout)
		}
	})
	return conn, err
}

// inquire returns nil if the question gets its answer.
func inquire(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, question); err != nil {
		return err
	}
	echo := make([]byte, len(question))
	_, err := io.ReadFull(conn, echo)
	return err
}

// regularly calls a function after each pause, until it fails or ctx ends.
func regularly(ctx context.Context, pause time.Duration, do func() error) error {
	for syncx.Sleep(ctx, pause) == nil {
		if err := do(); err != nil {
			return err
		}
	}
	return nil
}

// idle sends nothing, so that the service sees only the checks of the proxy.
func (*yard) idle(context.Context, netip.AddrPort) error { return nil }

// keep asks on one connection, as a pool of a database client does.
func (y *yard) keep(ctx context.Context, to netip.AddrPort) error {
	conn, err := y.dial("tcp", to, patience)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return regularly(ctx, time.Second, func() error { return inquire(conn) })
}

func (y *yard) keepThroughProxy(ctx context.Context, to netip.AddrPort) error {
	return y.keep(ctx, throughProxy(to))
}

// reset ends each connection with a reset.
func (y *yard) reset(ctx context.Context, to netip.AddrPort) error {
	return regularly(ctx, 3*time.Second, func() error {
		conn, err := y.dial("tcp", to, patience)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		if err := conn.(*net.TCPConn).SetLinger(0); err != nil {
			return err
		}
		return inquire(conn)
	})
}

// scan sends single SYNs that are as long as those of Linux, from changing addresses. It ignores the answers.
func (y *yard) scan(ctx context.Context, to netip.AddrPort) error {
	const (
		fixedLength    = 20 // of a TCP header without options
		optionsLength  = 20
		words          = (fixedLength + optionsLength) / 4
		syn            = 2
		lengthAndFlags = words<<12 | syn
		noOption       = 1
	)
	options := bytes.Repeat([]byte{noOption}, optionsLength)
	sent := 0
	return regularly(ctx, 4*time.Second, func() error {
		sent++
		number := lab.HostClient + sent%lab.ClientAddresses
		from := lab.Host(lab.IPv4.ClientSide, number)
		sourcePort := uint16(20000 + sent)
		segment := make([]byte, fixedLength)
		binary.BigEndian.PutUint16(segment, sourcePort)
		binary.BigEndian.PutUint16(segment[2:], to.Port())
		binary.BigEndian.PutUint16(segment[12:], lengthAndFlags)
		segment = append(segment, options...)
		packet := rawip.Packet{
			Source:      from,
			Destination: to.Addr(),
			Protocol:    rawip.TCP,
			Payload:     segment,
		}
		binary.BigEndian.PutUint16(segment[16:], packet.Checksum())
		return y.Node(lab.Client).Do(func() error {
			source := &net.IPAddr{IP: from.AsSlice()}
			destination := &net.IPAddr{IP: to.Addr().AsSlice()}
			conn, err := net.DialIP("ip4:tcp", source, destination)
			if err != nil {
				return err
			}
			defer func() { _ = conn.Close() }()
			_, err = conn.Write(segment)
			return err
		})
	})
}

// keepalives asks a dozen times, sends datagrams that need no answer, and asks again at the end.
func (y *yard) keepalives(ctx context.Context, to netip.AddrPort) error {
	conn, err := y.dial("udp", to, patience)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for range 12 {
		if err := inquire(conn); err != nil {
			return err
		}
	}
	err = regularly(ctx, 5*time.Second, func() error {
		if err := conn.SetDeadline(time.Time{}); err != nil {
			return err
		}
		_, err := conn.Write([]byte{0xff})
		return err
	})
	if err != nil {
		return err
	}
	return inquire(conn)
}

// keepConnecting begins a connection twice a second until ctx ends. Each one repeats its SYN twice.
func (y *yard) keepConnecting(ctx context.Context, to netip.AddrPort) {
	y.clients.Go(func() {
		for syncx.Sleep(ctx, 500*time.Millisecond) == nil {
			y.clients.Go(func() {
				if conn, err := y.dial("tcp", to, 3500*time.Millisecond); err == nil {
					_ = conn.Close()
				}
			})
		}
	})
}
