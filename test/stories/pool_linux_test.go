package stories

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// heldPort is the port of the service "held", whose connections the test keeps open. markedPorts are
// ports of one service, which is defined by a firewall mark.
const heldPort = 8001

var markedPorts = [...]int{8002, 8005}

// heldSpec returns a lab with one director and a persistent service. It has two real servers, and a third
// as sorry server.
func heldSpec() lab.Spec {
	spec := forwardingSpec(lab.ForwardDR)
	spec.Lab.Directors = 1
	spec.Lab.RealServers = 3
	rs1 := lab.Host(lab.IPv4.Segment, lab.HostReal)
	rs2 := lab.Host(lab.IPv4.Segment, lab.HostReal+1)
	sorry := lab.Host(lab.IPv4.Segment, lab.HostReal+2)
	placeholders := strings.NewReplacer(
		"HELD", fmt.Sprintf("%s:%d", spec.VIP(), heldPort),
		"MARKED", fmt.Sprintf("%s:%d-%d", spec.VIP(), markedPorts[0], markedPorts[1]),
		"RS1", rs1.String(),
		"RS2", rs2.String(),
		"SORRY", sorry.String(),
	)
	spec.Lab.Extra = placeholders.Replace(`
[[service]]
name = "held"
listen = ["HELD"]
persistence = "5m"
sorry = "SORRY"
drain = "10m"
[service.check]
every = "500ms"
timeout = "500ms"
rise = 1
fall = 1
[[service.real]]
address = "RS1"
[[service.real]]
address = "RS2"

[[service]]
name = "marked"
fwmark = 7
listen = ["MARKED"]
persistence = "5m"
[[service.real]]
address = "RS1"
[[service.real]]
address = "RS2"
`)
	spec.Lab.Extra += tableServices(spec)
	return spec
}

// startGreeter starts a server on a node. It sends its name to each client, and then echoes what it receives.
func startGreeter(n *lab.Node, port int) (listener net.Listener, err error) {
	err = n.NS.Do(func() (err error) {
		listener, err = net.Listen("tcp4", fmt.Sprintf(":%d", port))
		return err
	})
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				if _, err := fmt.Fprintf(conn, "%-8s", n.Name); err == nil {
					_, _ = io.Copy(conn, conn)
				}
			}()
		}
	}()
	return listener, nil
}

// callService connects to a service, and returns the connection and the name of the server.
func callService(c *lab.Cluster, port int) (conn net.Conn, by string, err error) {
	service := netip.AddrPortFrom(c.Spec.VIP(), uint16(port))
	err = c.Node(lab.Client).NS.Do(func() error {
		conn, err = net.DialTimeout("tcp4", service.String(), 3*time.Second)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	name := make([]byte, 8)
	_ = conn.SetDeadline(time.Now().Add(patience))
	if _, err = io.ReadFull(conn, name); err != nil {
		return nil, "", errors.Join(err, conn.Close())
	}
	_ = conn.SetDeadline(time.Time{})
	return conn, strings.TrimSpace(string(name)), nil
}

// hangUp resets a connection, so that the director sees the end of both directions at once.
func hangUp(conn net.Conn) error {
	lingerErr := conn.(*net.TCPConn).SetLinger(0)
	return errors.Join(lingerErr, conn.Close())
}

func anyServer(string) bool { return true }

func isServer(name string) func(string) bool {
	return func(server string) bool { return server == name }
}

// callUntil connects until want returns true for the server that answers.
func callUntil(ctx context.Context, c *lab.Cluster, what string, want func(string) bool) error {
	return lab.Await(ctx, what, func(context.Context) error {
		conn, by, err := callService(c, heldPort)
		if err != nil {
			return err
		}
		if err := hangUp(conn); err != nil {
			return err
		}
		if !want(by) {
			return fmt.Errorf("%s answered", by)
		}
		return nil
	})
}

// TestPersistenceDrainAndSorryServer follows a client. It stays with its real server, gets another one
// when that is drained, and the sorry server when no other is left.
func TestPersistenceDrainAndSorryServer(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	c := newCluster(t, heldSpec(), lab.Options{Haldir: haldirBinary(t)})
	must := func(err error) {
		t.Helper()
		testenv.Must(t, err)
	}
	ctx := timeoutContext(t, 4*patience)
	must(c.StartServers(ctx))
	greeters := make(map[string]net.Listener) // of the held service
	for _, n := range c.Nodes(lab.KindReal) {
		for _, port := range []int{markedPorts[0], markedPorts[1], heldPort} {
			listener, err := startGreeter(n, port)
			must(err)
			defer func() { _ = listener.Close() }()
			greeters[n.Name] = listener
		}
	}
	d1 := c.Node("d1")
	hidden, unhide := hideScheduler(t)
	must(d1.StartDirector())
	_, err := d1.AwaitState(ctx, "master")
	must(err)
	order := func(words ...string) api.Server {
		t.Helper()
		words = append(words, "--json")
		out, err := runCommand(ctx, d1, words...)
		must(err)
		var server api.Server
		must(json.Unmarshal([]byte(out), &server))
		return server
	}

	// Persistence keeps the client on one server.
	must(callUntil(ctx, c, "an answer", anyServer))
	first, a, err := callService(c, heldPort)
	must(err)
	defer func() { _ = first.Close() }()
	if a != "rs1" && a != "rs2" {
		t.Fatalf("%s answered, want a server of the service", a)
	}
	for range 5 {
		conn, by, err := callService(c, heldPort)
		must(err)
		must(hangUp(conn))
		if by != a {
			t.Fatalf("%s answered after %s, want the same server", by, a)
		}
	}
	b := "rs1"
	if a == "rs1" {
		b = "rs2"
	}

	// A drained server keeps its connection, but gets no new ones.
	address := c.Node(a).Address.String()
	server := order("drain", "held", address, "--no-wait", "--reason", "a new disk")
	drain := server.Draining()
	if drain == nil {
		t.Fatalf("after the order: %+v, want a drain", server)
	}
	if drain.Reason != "a new disk" || drain.By == "" {
		t.Fatalf("the drain is %+v, want its reason and its author", drain)
	}
	if server.Weight != 0 || server.Active == 0 {
		t.Fatalf("after the order: %+v, want weight 0 and an active connection", server)
	}
	for range 5 {
		conn, by, err := callService(c, heldPort)
		must(err)
		must(hangUp(conn))
		if by != b {
			t.Fatalf("%s answered while %s drains", by, a)
		}
	}
	_, err = fmt.Fprint(first, "still here")
	must(err)
	echo := make([]byte, len("still here"))
	_ = first.SetReadDeadline(time.Now().Add(patience))
	_, err = io.ReadFull(first, echo)
	if err != nil || string(echo) != "still here" {
		t.Fatalf("the connection to the drained server answers %q, %v", echo, err)
	}
	table, err := runCommand(ctx, d1, "connections", "--service", "held", "--real", address, "--json")
	must(err)
	otherAddress := c.Node(b).Address.String()
	if !strings.Contains(table, `"state":"ESTABLISHED"`) || strings.Contains(table, otherAddress) {
		t.Errorf("the connections to %s are\n%s, want only the open one", a, table)
	}
	client := api.NewClient(filepath.Join(d1.RunDir(), api.SocketName))
	server, err = client.Server(ctx, "held", address)
	must(err)
	drain = server.Draining()
	stillDraining := drain != nil && drain.Ended.IsZero()
	if !stillDraining {
		t.Fatalf("the drain ended before the last connection: %+v", server)
	}
	// The drain ends with the last connection.
	must(hangUp(first))
	mustAwait(ctx, t, "the end of the drain", func(ctx context.Context) error {
		server, err := client.Server(ctx, "held", address)
		if err != nil {
			return err
		}
		d := server.Draining()
		ended := d != nil && !d.Ended.IsZero()
		switch {
		case !ended || server.Loaded != 0:
			return fmt.Errorf("%d active, %d inactive, loaded %d times", server.Active, server.Inactive, server.Loaded)
		case d.Left != 0:
			t.Fatalf("%d connections were cut, want none", d.Left)
		}
		return nil
	})

	// All ports with one firewall mark are one service, so persistence applies across them.
	_, marked, err := callService(c, markedPorts[0])
	must(err)
	for i := range 6 {
		port := markedPorts[i%len(markedPorts)]
		conn, by, err := callService(c, port)
		must(err)
		must(hangUp(conn))
		if by != marked {
			t.Errorf("%s answered at port %d, %s at another port of the same mark", by, port, marked)
		}
	}

	// If no real server is left, the sorry server answers, until one returns.
	must(greeters[b].Close())
	must(callUntil(ctx, c, "the sorry server", isServer("rs3")))
	status, err := d1.Status(ctx)
	must(err)
	i := slices.IndexFunc(status.Services, func(s api.ServiceStatus) bool { return s.Name == "held" })
	if pool := status.Services[i].Pool; pool.State != api.PoolSorry || pool.Up != 0 {
		t.Errorf("the pool is %+v, want the sorry server", pool)
	}
	server = order("undrain", "held", address)
	if len(server.Overrides) != 0 {
		t.Errorf("after undrain: %+v", server)
	}
	must(callUntil(ctx, c, a+" again", isServer(a)))
	out, err := d1.Haldir(ctx, "drain", "held", "192.0.2.99", "--run-dir", d1.RunDir())
	if err == nil {
		t.Errorf("an unknown server was drained: %s", out)
	}
	tableStory(ctx, t, c, hidden, unhide)
}
