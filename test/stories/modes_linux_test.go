package stories

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// way is a way to forward packets to real servers.
type way struct {
	keys   string // configuration keys of the service
	port   uint16 // port of the service
	listen uint16 // port of the real servers
	tunnel string // type of the tunnel; empty without one
}

var ways = []way{
	{port: 8101, listen: 8101, keys: `forward = "dr"`},
	{port: 8102, listen: 9102, keys: `receive = "redirect"`},
	{port: 8103, listen: 8103, tunnel: "ipip", keys: `forward = "tun"`},
	{port: 8104, listen: 8104, tunnel: "gue", keys: "forward = \"tun\"\ntunnel = { type = \"gue\", port = 6080 }"},
	{port: 8105, listen: 8105, tunnel: "gre", keys: "forward = \"tun\"\ntunnel = { type = \"gre\" }"},
}

// everyWayConfig returns the configuration of a service for each way and IP family.
func everyWayConfig(s lab.Spec) string {
	var b strings.Builder
	for _, f := range s.Families() {
		vip := lab.Host(f.Segment, lab.HostVIP)
		for _, way := range ways {
			name := traffic.StreamName(fmt.Sprintf("way-%d-tcp", way.port), vip)
			fmt.Fprintf(&b, "[[service]]\nname = %q\nlisten = [\"%s\"]\nscheduler = \"rr\"\n%s\n",
				name, netip.AddrPortFrom(vip, way.port), way.keys)
			for i := range s.Lab.RealServers {
				server := lab.Host(f.Segment, lab.HostReal+i)
				at := server.String()
				if way.listen != way.port {
					at = netip.AddrPortFrom(server, way.listen).String()
				}
				fmt.Fprintf(&b, "[[service.real]]\naddress = %q\n", at)
			}
		}
	}
	return b.String()
}

// TestEveryWayToReceiveOnOneRealServerAtOnce lets the same two real servers receive packets in all
// ways at the same time, over IPv4 and IPv6.
func TestEveryWayToReceiveOnOneRealServerAtOnce(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.GUE(t)
	spec := dualStackSpec(lab.ForwardDR)
	spec.Lab.Extra = everyWayConfig(spec)
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	p := &pair{Cluster: c, t: t}
	for _, n := range p.Nodes(lab.KindReal) {
		for _, way := range ways {
			startAnswering(t, n, way.listen)
		}
	}
	p.mustFinish(p.StartServers)
	p.d1 = p.Node("d1")
	p.mustDo(p.d1, func() error { return netif.WriteSysctl("net/ipv4/vs/pmtu_disc", "0") })
	p.must(p.d1.StartDirector())
	p.awaitState(p.d1, "master")
	p.awaitPool(p.d1, spec.PoolSize())
	for _, n := range p.Nodes(lab.KindReal) {
		if err := n.RealServer(timeoutContext(t, patience), "verify", "-c", p.ConfigPath, "--node", n.Name); err != nil {
			t.Error(err)
		}
	}
	p.expectNoFindings("d1", "rs1")
	for _, vip := range spec.VIPs() {
		for _, way := range ways {
			p.checkWay(netip.AddrPortFrom(vip, way.port), way)
		}
	}
	p.checkLowerMTU()
}

// checkLowerMTU lowers the MTU from the director to the real servers, which do not know it. The director must
// report to clients how large a packet may be to fit into the tunnels.
//
// The client sends each segment separately, like a network card, because Linux 6.1 before 6.1.174 sends
// no ICMP error for merged segments.
func (p *pair) checkLowerMTU() {
	p.t.Helper()
	p.mustRun(p.Node(lab.Client), "ip", "link", "set", "dev", lab.Interface, "gso_max_segs", "1")
	for _, f := range p.Spec.Families() {
		for i := range p.Spec.Lab.RealServers {
			server := lab.Host(f.Segment, lab.HostReal+i).String()
			p.mustRun(p.d1, "ip", "route", "add", server, "dev", lab.Interface, "mtu", "1400")
		}
		vip := lab.Host(f.Segment, lab.HostVIP)
		fits := "mtu 1368" // for GUE, which has the largest header
		if vip.Is6() {
			fits = "mtu 1348"
		}
		for _, way := range ways {
			target := netip.AddrPortFrom(vip, way.port)
			source := netip.AddrPortFrom(p.clientOf(target), 0)
			if _, err := p.upload(p.Node(lab.Client), source, target, 100_000); err != nil {
				p.t.Errorf("an upload to %s by %s: %v", target, way.keys, err)
			}
		}
		err := lab.Await(timeoutContext(p.t, patience), "the client to learn the MTU", func(ctx context.Context) error {
			learned, err := lab.Run(ctx, p.Node(lab.Client).NS, "ip", "route", "get", vip.String())
			if err == nil && !strings.Contains(learned, fits) {
				err = fmt.Errorf("its route to %s is %q, want %s", vip, learned, fits)
			}
			return err
		})
		if err != nil {
			p.t.Error(err)
		}
	}
}

// checkWay connects from the client until both real servers have answered, and checks how the director
// forwards the packets.
func (p *pair) checkWay(target netip.AddrPort, by way) {
	p.t.Helper()
	client := netip.AddrPortFrom(p.clientOf(target), 0)
	awaitFrames := p.capture(p.d1, client, target)
	heard := map[string]bool{}
	what := fmt.Sprintf("answers of both real servers at %s with %s", target, by.keys)
	err := lab.Await(timeoutContext(p.t, patience), what, func(context.Context) error {
		name, err := p.request(p.Node(lab.Client), client, target)
		heard[name] = true
		heardBoth := heard["rs1"] && heard["rs2"]
		if err == nil && !heardBoth {
			err = errors.New("one has not answered yet")
		}
		return err
	})
	if err != nil {
		p.t.Error(err)
		return
	}
	frames := awaitFrames()
	sent := frames[1] // the first frame is the one that the director received
	inWantedTunnel := sent.Outer != nil && sent.Outer.Type == by.tunnel
	strayTunnel := by.tunnel == "" && sent.Outer != nil
	lacksTunnel := by.tunnel != "" && !inWantedTunnel
	if strayTunnel || lacksTunnel {
		p.t.Errorf("the director sent %+v, outer header %+v, want it in tunnel %q", sent, sent.Outer, by.tunnel)
	}
}

// checkClientInSegment connects from a client in the network of the real servers, with NAT. That requires
// real servers without a route to this network, as docs/realserver.md explains, because their replies
// would bypass the director.
func (p *pair) checkClientInSegment() {
	p.t.Helper()
	for _, f := range p.Spec.Families() {
		gateway := lab.Host(f.Segment, lab.HostInside)
		for _, real := range p.Nodes(lab.KindReal) {
			p.mustRun(real, "ip", "route", "add", gateway.String(), "dev", lab.Interface)
			p.mustRun(real, "ip", "route", "del", f.Segment.String(), "dev", lab.Interface)
		}
		near := lab.Host(f.Segment, lab.HostRouter)
		source := netip.AddrPortFrom(near, 0)
		vip := lab.Host(f.Segment, lab.HostVIP)
		target := netip.AddrPortFrom(vip, lab.ServicePort)
		if _, err := p.request(p.Node(lab.Router), source, target); err != nil {
			p.t.Errorf("a client in the segment: %v", err)
		}
	}
}

// startAnswering starts a server on a node. It reads each connection to its end, and answers with the name of
// the node.
func startAnswering(t *testing.T, n *lab.Node, port uint16) {
	t.Helper()
	var listener net.Listener
	err := n.Do(func() (err error) {
		listener, err = net.Listen("tcp", fmt.Sprintf(":%d", port))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			request := bufio.NewReader(conn)
			if start, _ := request.Peek(4); string(start) == "GET " { // a health check
				_, _ = http.ReadRequest(request)
				_, _ = io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\n")
			} else {
				_, _ = io.Copy(io.Discard, request)
				_, _ = io.WriteString(conn, n.Name)
			}
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
}

// request connects from an address of a node and returns the name of the server that answers.
func (p *pair) request(n *lab.Node, from, to netip.AddrPort) (string, error) {
	return p.upload(n, from, to, 0)
}

// upload is like request, but first sends size bytes.
func (p *pair) upload(n *lab.Node, from, to netip.AddrPort, size int) (string, error) {
	dialer := net.Dialer{Timeout: patience, LocalAddr: net.TCPAddrFromAddrPort(from)}
	var conn net.Conn
	err := n.Do(func() (err error) {
		conn, err = dialer.Dial("tcp", to.String())
		return err
	})
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	if _, err := conn.Write(make([]byte, size)); err != nil {
		return "", err
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		return "", err
	}
	name, err := io.ReadAll(conn)
	return strings.TrimSpace(string(name)), err
}

// clientOf returns the client's first address in the IP family of target.
func (p *pair) clientOf(target netip.AddrPort) netip.Addr {
	if target.Addr().Is6() {
		return lab.Host(lab.IPv6.ClientSide, lab.HostClient)
	}
	return lab.Host(lab.IPv4.ClientSide, lab.HostClient)
}
