package stories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
)

// mode is a service with one real server. Each has its own port, so that a remedy for one opens no other.
type mode struct {
	name, forward string
	port          uint16
	server        string
}

var (
	modeDR   = mode{name: "dr", forward: lab.ForwardDR, port: 8101, server: "rs1"}
	modeTUN  = mode{name: "tun", forward: lab.ForwardTUN, port: 8102, server: "rs1"}
	modeNAT  = mode{name: "nat", forward: lab.ForwardNAT, port: 8103, server: "rs2"}
	modeSNAT = mode{name: "snat", forward: lab.ForwardSNAT, port: 8104, server: "rs2"}
	// modeBoth is used only while there is a service with source NAT.
	modeBoth = mode{name: "dr-with-snat", forward: lab.ForwardDR, port: 8105, server: "rs1"}

	withoutSNAT = []mode{modeDR, modeTUN, modeNAT, modeBoth}
	withSNAT    = []mode{modeDR, modeTUN, modeSNAT, modeBoth}
)

// guarded is a lab whose only director has a firewall.
type guarded struct{ *pair }

// TestEveryModeBehindEveryFirewall lets a client open, use and close connections in each cell of the table. Where the
// firewall prevents that, the status has to name it, and the remedy has to work as printed.
func TestEveryModeBehindEveryFirewall(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardDR)
	spec.Lab.Directors = 1
	spec.Lab.Interval = 300 * time.Millisecond
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	p := &pair{Cluster: c, t: t, d1: c.Node("d1")}
	g := guarded{p}
	g.configure(withSNAT)
	rs1 := g.Node("rs1")
	g.mustFinish(rs1.ApplyRealServer)
	g.mustRun(g.Node("rs2"), "ip", "route", "replace", "default", "via", spec.VIP().String())
	g.must(g.d1.StartDirector())
	g.awaitState(g.d1, "master")

	rows := []struct {
		firewall firewalls.Firewall
		// blocked lists the services that need a remedy.
		blocked []mode
		// tracked is true if haldir turns tracking on for NAT without a remedy.
		tracked bool
		// stopsTUN is true if source NAT would stop the service with TUN.
		stopsTUN bool
	}{
		{firewall: firewalls.Firewall{Name: "no firewall"}},
		{firewall: firewalls.Firewalld, tracked: true},
		{firewall: firewalls.UFW, tracked: true},
		{firewall: firewalls.Docker, blocked: []mode{modeNAT, modeSNAT}},
		{firewall: firewalls.Strict, blocked: []mode{modeDR, modeTUN, modeNAT}, stopsTUN: true},
	}
	for _, row := range rows {
		checkCell := func(m mode) {
			t.Logf("%s behind %s", m.name, row.firewall.Name)
			if slices.Contains(row.blocked, m) {
				g.applyRemedy(m)
			}
			g.checkConnections(m)
		}
		g.install(row.firewall)
		g.must(g.reload(withoutSNAT))
		if row.stopsTUN {
			err := g.reload(withSNAT)
			if err == nil || !strings.Contains(err.Error(), `"tun": this change would stop`) {
				t.Fatalf("the reload that stops a service: %v", err)
			}
		}
		if tracks := readSysctl(t, g.d1, netif.IPVSConntrack) == "1"; tracks != row.tracked {
			t.Errorf("behind %s, tracking is %v after the reload", row.firewall.Name, tracks)
		}
		checkCell(modeDR)
		checkCell(modeTUN)
		checkCell(modeNAT)

		g.must(g.reload(withSNAT))
		checkCell(modeSNAT)
		checkCell(modeBoth)
		g.checkConnections(modeTUN)
		if len(row.blocked) < 2 { // after several remedies, the next test of the firewall may be a minute away
			g.awaitNoFirewallProblem()
		}
		if row.tracked { // it lasts until the stop
			g.stopDirector(g.d1)
			if value := readSysctl(t, g.d1, netif.IPVSConntrack); value != "0" {
				t.Errorf("tracking is %s after the stop", value)
			}
			g.must(g.d1.StartDirector())
			g.awaitState(g.d1, "master")
		}
	}

	// A stop removes what haldir has added for a firewall.
	g.install(firewalls.Firewalld)
	g.checkConnections(modeBoth)
	tables := g.mustRun(g.d1, "nft", "list tables")
	if !strings.Contains(tables, notrack.TableName) {
		t.Errorf("the table of haldir is missing:\n%s", tables)
	}
	g.stopDirector(g.d1)
	tables = g.mustRun(g.d1, "nft", "list tables")
	if strings.Contains(tables, notrack.TableName) {
		t.Errorf("left after the stop:\n%s", tables)
	}
}

// configure writes a configuration with these services.
func (g guarded) configure(modes []mode) {
	const service = `[[service]]
name = %q
listen = [%q]
forward = %q
real = [{ address = %q }]
`
	spec := g.Spec
	spec.Services = nil
	for _, m := range modes {
		server := g.realAddress(m.server, spec.VIP())
		spec.Lab.Extra += fmt.Sprintf(service, m.name, g.addressOf(m), m.forward, server)
	}
	g.must(os.WriteFile(g.ConfigPath, []byte(spec.Configuration()), 0o644))
}

func (g guarded) addressOf(m mode) netip.AddrPort { return netip.AddrPortFrom(g.Spec.VIP(), m.port) }

// reload returns the answer of the director. In a busy guest, the test packets can take longer than the command waits.
func (g guarded) reload(modes []mode) (err error) {
	g.configure(modes)
	for range 3 {
		_, err = g.d1.Haldir(timeoutContext(g.t, patience), "reload", "--run-dir", g.d1.RunDir())
		timedOut := err != nil && strings.Contains(err.Error(), context.DeadlineExceeded.Error())
		if !timedOut {
			break
		}
	}
	return err
}

// install replaces all rules of the director, as many firewalls do at their start.
func (g guarded) install(f firewalls.Firewall) {
	g.t.Helper()
	g.mustRun(g.d1, "nft", "flush ruleset")
	if f.Rules == "" {
		return
	}
	g.mustDo(g.d1, func() error {
		load := exec.Command(f.Loader[0], f.Loader[1:]...)
		load.Stdin = strings.NewReader(f.Rules)
		if out, err := load.CombinedOutput(); err != nil {
			return fmt.Errorf("loading %s: %w: %s", f.Name, err, out)
		}
		return nil
	})
}

// complaints returns the lines of the status, each with its remedy.
func (g guarded) complaints(ctx context.Context) ([]string, error) {
	status, err := g.d1.Status(ctx)
	if err != nil {
		return nil, err
	}
	pairLine := fmt.Sprintf("%s (remedy: %s)", status.Pair.Text, status.Pair.Remedy)
	return append(status.Problems, pairLine), nil
}

// applyRemedy checks that a connection fails, waits until the status names the firewall, and runs the remedy.
func (g guarded) applyRemedy(m mode) {
	g.t.Helper()
	const reset = false
	if err := g.connect(m, 2*time.Second, reset); err == nil {
		g.t.Fatalf("%s works without a remedy", m.name)
	}
	named := regexp.MustCompile(`the firewall drops .*service ` + m.name + `[ )].*\(remedy: (.*)\)$`)
	var remedy string
	g.await("the status to name the firewall", func(ctx context.Context) error {
		lines, err := g.complaints(ctx)
		if err != nil {
			return err
		}
		for _, line := range lines {
			if found := named.FindStringSubmatch(line); found != nil {
				g.t.Log(line)
				remedy = found[1]
				return nil
			}
		}
		return fmt.Errorf("it reports %q", lines)
	})
	g.mustRun(g.d1, "bash", "-c", remedy)
}

func (g guarded) awaitTracking() {
	g.t.Helper()
	g.await("haldir to turn tracking on", func(context.Context) error {
		if readSysctl(g.t, g.d1, netif.IPVSConntrack) != "1" {
			return errors.New("it is off")
		}
		return nil
	})
}

func (g guarded) awaitNoFirewallProblem() {
	g.t.Helper()
	g.await("the status not to name the firewall", func(ctx context.Context) error {
		lines, err := g.complaints(ctx)
		if err != nil {
			return err
		}
		all := strings.Join(lines, "\n")
		if strings.Contains(all, "the firewall drops") {
			return errors.New(all)
		}
		return nil
	})
}

// checkConnections checks that connections open, carry data and close in both ways, and that the director keeps none
// open.
func (g guarded) checkConnections(m mode) {
	g.t.Helper()
	before := g.clients(m) // the firewall may have kept them open before its remedy
	for _, reset := range []bool{false, true} {
		if err := g.connect(m, patience, reset); err != nil {
			lines, _ := g.complaints(g.t.Context())
			g.t.Fatalf("%s: %v; the status reports %q", m.name, err, lines)
		}
	}
	g.await("the connections of "+m.name+" to end", func(context.Context) error {
		for _, client := range g.clients(m) {
			if !slices.Contains(before, client) {
				return fmt.Errorf("that of %s is open", client)
			}
		}
		return nil
	})
}

// clients returns the clients whose connections IPVS counts as established.
func (g guarded) clients(m mode) (all []string) {
	g.t.Helper()
	service := regexp.QuoteMeta(g.addressOf(m).String())
	open := regexp.MustCompile(`ESTABLISHED +(\S+) +` + service + ` `)
	connections := g.mustRun(g.d1, "ipvsadm", "-Lnc")
	for _, found := range open.FindAllStringSubmatch(connections, -1) {
		all = append(all, found[1])
	}
	return all
}

// connect opens a connection, sends data in both directions, and waits until the server sees the client close it.
func (g guarded) connect(m mode, timeout time.Duration, reset bool) error {
	deadline := time.Now().Add(timeout)
	var listener *net.TCPListener
	g.mustDo(g.Node(m.server), func() (err error) {
		listener, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: int(m.port)})
		return err
	})
	defer func() { _ = listener.Close() }()
	var client net.Conn
	err := g.Node(lab.Client).Do(func() (err error) {
		dialer := net.Dialer{Deadline: deadline}
		client, err = dialer.Dial("tcp", g.addressOf(m).String())
		return err
	})
	if err != nil {
		return fmt.Errorf("opening: %w", err)
	}
	defer func() { _ = client.Close() }()
	g.must(listener.SetDeadline(deadline))
	server, err := listener.Accept()
	if err != nil {
		return fmt.Errorf("accepting: %w", err)
	}
	defer func() { _ = server.Close() }()
	g.must(client.SetDeadline(deadline))
	g.must(server.SetDeadline(deadline))
	uploadErr := carry(client, server)
	downloadErr := carry(server, client)
	if err := errors.Join(uploadErr, downloadErr); err != nil {
		return fmt.Errorf("carrying data: %w", err)
	}
	if reset {
		g.must(client.(*net.TCPConn).SetLinger(0))
	}
	g.must(client.Close())
	_, err = server.Read(make([]byte, 1))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("closing: %w", err)
	}
	return nil
}

// carry sends some segments from one end of a connection to the other.
func carry(from, to net.Conn) error {
	data := make([]byte, 5000)
	if _, err := from.Write(data); err != nil {
		return err
	}
	_, err := io.ReadFull(to, data)
	return err
}
