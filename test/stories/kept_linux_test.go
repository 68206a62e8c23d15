package stories

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// keptPort is the port of the service whose connections have to survive. The rules of package firewalls open it.
const keptPort = 8101

// keeping is a pair with one service in both families, whose real servers are the test itself.
type keeping struct {
	*pair
	accepted chan net.Conn
}

// keepingSetup is what a story adds to the configuration.
type keepingSetup struct {
	forward  string
	linger   string
	maxPause time.Duration
	sync     bool
	vmac     bool
	realD2   bool   // d2 is also a real server, with weight 0
	service  string // further keys
}

// newKeeping builds the lab, and starts only d1.
func newKeeping(t *testing.T, setup keepingSetup) keeping {
	spec := dualStackSpec(setup.forward)
	spec.Services = nil

	spec.Lab.Interval = 300 * time.Millisecond
	spec.Lab.VMAC = setup.vmac
	linger, err := time.ParseDuration(setup.linger)
	testenv.Must(t, err)
	spec.Lab.Linger = linger
	// Without generated services, the [[vrrp]] block is the last one.
	spec.Lab.Extra = fmt.Sprintf(`[[service]]
name = "kept"
listen = ["192.0.2.100:%d", "[2001:db8:0:1::100]:%[1]d"]
forward = %q
scheduler = "rr"
%s
`, keptPort, setup.forward, setup.service)
	if setup.maxPause > 0 {
		spec.Lab.Extra = fmt.Sprintf("max_pause = %q\n", setup.maxPause) + spec.Lab.Extra
	}
	withServices := spec
	withServices.Services = lab.DefaultSpec(setup.forward).Services
	withServices.Lab.Extra = ""
	c := newCluster(t, withServices, lab.Options{Haldir: haldirBinary(t)})
	k := keeping{pair: &pair{Cluster: c, t: t, d1: c.Node("d1"), d2: c.Node("d2")}, accepted: make(chan net.Conn)}

	var reals []string
	for _, name := range []string{"rs1", "rs2"} {
		for _, vip := range spec.VIPs() {
			reals = append(reals, fmt.Sprintf("{ address = %q }", k.realAddress(name, vip)))
		}
		k.listen(c.Node(name))
	}
	if setup.realD2 {
		address := lab.Host(lab.IPv4.Segment, lab.HostDirector+1)
		reals = append(reals, fmt.Sprintf("{ address = %q, weight = 0 }", address))
		k.listen(k.d2)
	}
	spec.Lab.Extra += "real = [" + strings.Join(reals, ", ") + "]\n"
	if setup.sync {
		spec.Lab.Extra += "[connection_sync]\ninterface = \"" + lab.Interface + "\"\nid = 51\n"
	}
	k.must(os.WriteFile(c.ConfigPath, []byte(spec.Configuration()), 0o644))
	k.mustFinish(c.StartServers)
	k.must(k.d1.StartDirector())
	k.awaitMaster(k.d1)
	return k
}

// listen passes the connections that a real server accepts to the test.
func (k keeping) listen(n *lab.Node) {
	var listener net.Listener
	k.mustDo(n, func() (err error) {
		config := net.ListenConfig{KeepAlive: -1} // an idle connection has no packets
		listener, err = config.Listen(k.t.Context(), "tcp", fmt.Sprint(":", keptPort))
		return err
	})
	k.t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go k.admit(namedConn{Conn: conn, server: n.Name})
		}
	}()
}

// namedConn is the end of a connection on a real server.
type namedConn struct {
	net.Conn
	server string
}

// admit passes a connection on if it is a client's, which begins with a byte. Those of checks do not.
func (k keeping) admit(conn namedConn) {
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		select {
		case k.accepted <- conn:
			return
		case <-k.t.Context().Done():
		}
	}
	_ = conn.Close()
}

func (k keeping) awaitMaster(n *lab.Node) {
	k.t.Helper()
	k.awaitState(n, "master")
	k.awaitHolders(n)
	k.awaitPool(n, 2)
}

func (k keeping) startBackup() {
	k.t.Helper()
	k.must(k.d2.StartDirector())
	k.awaitState(k.d2, "backup")
	k.awaitHealthy()
}

// open opens two connections in each family.
func (k keeping) open() (all []talk) {
	k.t.Helper()
	dialer := net.Dialer{Timeout: patience, KeepAlive: -1}
	for _, vip := range k.Spec.VIPs() {
		for range 2 {
			var one talk
			k.mustDo(k.Node(lab.Client), func() (err error) {
				one.client, err = dialer.Dial("tcp", netip.AddrPortFrom(vip, keptPort).String())
				return err
			})
			k.t.Cleanup(func() { _ = one.client.Close() })
			_, err := one.client.Write([]byte{1})
			k.must(err)
			select {
			case one.server = <-k.accepted:
			case <-time.After(patience):
				k.t.Fatalf("no real server accepts a connection to %s", vip)
			}
			k.t.Cleanup(func() { _ = one.server.Close() })
			all = append(all, one)
		}
	}
	return all
}

// push sends from the real servers to clients that are silent, as in a download, and then in both directions.
func (k keeping) push(when string, talks []talk) {
	k.t.Helper()
	for _, one := range talks {
		k.must(one.client.SetDeadline(time.Now().Add(patience)))
		k.must(one.server.SetDeadline(time.Now().Add(patience)))
		const size = 10_000
		_, err := one.server.Write(make([]byte, size))
		k.must(err)
		if _, err := io.CopyN(io.Discard, one.client, size); err != nil {
			k.t.Fatalf("%s, the download of %s: %v", when, one.client.LocalAddr(), err)
		}
	}
	k.converse(when, talks, 10_000)
}

func closeTalks(talks []talk) {
	for _, one := range talks {
		_ = one.client.Close()
		_ = one.server.Close()
	}
}

// failover hands over, and checks how many connections linger.
func (k keeping) failover(master, successor *lab.Node, lingering int) {
	k.t.Helper()
	result := k.requestFailover(master)
	if !result.Done || len(result.Lingers) != 1 || result.Lingers[0].Connections != lingering {
		k.t.Fatalf("the result is %+v, want %d connections that linger", result, lingering)
	}
	for _, h := range result.Handovers {
		if h.Connections != (api.HandedConnections{}) {
			k.t.Errorf("the handover reports %+v", h.Connections)
		}
	}
	k.awaitMaster(successor)
}

// awaitFinished waits until the linger of a node has ended because no connection is left, and no rule of it either.
func (k keeping) awaitFinished(old *lab.Node) {
	k.t.Helper()
	k.await("the end of the linger", func(context.Context) error {
		tables := k.mustRun(k.d1, "nft", "list tables") + k.mustRun(k.d2, "nft", "list tables")
		if strings.Contains(tables, "haldir-relay") || strings.Contains(tables, "haldir-linger") {
			return fmt.Errorf("the tables are\n%s", tables)
		}
		return nil
	})
	events := k.eventsOf(old, journal.KindLinger)
	if len(events) == 0 || !strings.Contains(events[len(events)-1], "no connection is left") {
		k.t.Errorf("the events of %s are %q", old.Name, events)
	}
}

// failoverAndFailback follows connections of both nodes through a failback within the linger.
func (k keeping) failoverAndFailback() {
	k.t.Helper()
	first := k.open()
	k.failover(k.d1, k.d2, len(first))
	k.push("after the failover", first)
	second := k.open()
	k.push("on the successor", second)

	k.awaitHealthy()
	k.failover(k.d2, k.d1, len(second))
	k.push("after the failback", append(first, second...))
	closeTalks(second)
	k.awaitFinished(k.d2)
	k.push("after the linger", first)
}

func TestConnectionsThroughIPVSLinger(t *testing.T) {
	testenv.IPVS(t)
	setups := map[string]keepingSetup{
		"vmac":  {forward: lab.ForwardNAT, vmac: true},
		"marks": {forward: lab.ForwardDR, service: "fwmark = 7"}, // the acceptance table has DR without marks
	}
	for _, forward := range []string{lab.ForwardTUN, lab.ForwardNAT, lab.ForwardSNAT} {
		setups[forward] = keepingSetup{forward: forward}
	}
	for name, setup := range setups {
		t.Run(name, func(t *testing.T) {
			setup.linger = "1m"
			k := newKeeping(t, setup)
			k.startBackup()
			k.failoverAndFailback()
		})
	}
}

func TestConnectionsThroughIPVSLingerBehindFirewalls(t *testing.T) {
	testenv.IPVS(t)
	tests := []struct {
		firewall firewalls.Firewall
		forward  string
	}{
		{firewalls.Firewalld, lab.ForwardNAT},
		{firewalls.Firewalld, lab.ForwardDR},
		{firewalls.UFW, lab.ForwardSNAT},
	}
	for _, test := range tests {
		t.Run(test.forward+" behind "+test.firewall.Name, func(t *testing.T) {
			k := newKeeping(t, keepingSetup{forward: test.forward, linger: "1m"})
			for _, n := range []*lab.Node{k.d1, k.d2} {
				guarded{&pair{Cluster: k.Cluster, t: t, d1: n}}.install(test.firewall)
			}
			if test.forward == lab.ForwardNAT {
				guarded{k.pair}.awaitTracking() // d1 has started without a firewall
			}
			k.startBackup()
			talks := k.open()
			k.failover(k.d1, k.d2, len(talks))
			k.push("after the failover", append(talks, k.open()...))
		})
	}
}

// The connections are idle, so the kernel's own sync never sends them to a node that starts later.
func TestConnectionsOutlastARollingRestartWithBothKeys(t *testing.T) {
	testenv.IPVS(t)
	services := map[string]string{
		lab.ForwardDR:   "fwmark = 7\npersistence = \"10m\"\nload = \"always\"",
		lab.ForwardTUN:  "persistence = \"10m\"\nload = \"always\"",
		lab.ForwardNAT:  "",
		lab.ForwardSNAT: "",
	}
	for forward, service := range services {
		t.Run(forward, func(t *testing.T) {
			k := newKeeping(t, keepingSetup{forward: forward, linger: "15s", sync: true, service: service})
			talks := k.open()
			k.awaitSyncFlush()
			k.startBackup()
			k.stopDirector(k.d1)
			k.awaitMaster(k.d2)

			k.must(k.d1.StartDirector())
			k.awaitMaster(k.d1)
			k.stopDirector(k.d2) // it waits for the end of its linger
			k.converse("after both have restarted", talks, 10_000)
			if service == "" {
				return
			}
			for i, one := range k.open() {
				if now, before := one.server.(namedConn).server, talks[i].server.(namedConn).server; now != before {
					t.Errorf("the persistent client %s has moved from %s to %s", one.client.LocalAddr(), before, now)
				}
			}
		})
	}
}

// awaitSyncFlush waits until the kernel has sent its last message. Nothing shows that, but it takes at most 2 s.
func (k keeping) awaitSyncFlush() {
	flushed := time.Now().Add(3 * time.Second)
	testenv.Await(k.t, "the kernel to send its messages", func() bool { return time.Now().After(flushed) })
}

func TestDrainEndsWithTheLastConnection(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	k := newKeeping(t, keepingSetup{forward: lab.ForwardDR, linger: "0s", sync: true})
	talks := k.open()
	k.startBackup()
	k.awaitLearnedBy(k.d2, len(talks))
	k.must(k.d1.Crash())
	k.awaitState(k.d2, "master")
	k.awaitPool(k.d2, 2)

	drain := func(vip netip.Addr, timeout string) (string, error) {
		server := k.realAddress("rs1", vip).String()
		return runCommand(timeoutContext(t, patience), k.d2, "drain", "kept", server, "--here", "--timeout", timeout)
	}
	vips := k.Spec.VIPs()
	if out, err := drain(vips[0], "6s"); err == nil || !strings.Contains(out+err.Error(), "1 connection cut") {
		t.Errorf("the drain of a server with a learned connection: %s, %v", out, err)
	}
	closeTalks(talks)
	if out, err := drain(vips[1], "20s"); err != nil || !strings.Contains(out, "no connection was cut") {
		t.Errorf("the drain of a server whose connections are closed: %s, %v", out, err)
	}
}

// The old master's kernel holds its last messages for 2 s, so they arrive after the clients have closed, and say that
// the connections are open.
func TestDrainAfterAHandoverOnlyWaitsForOpenConnections(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	for forward, linger := range map[string]string{lab.ForwardDR: "30s", lab.ForwardNAT: "0s"} {
		t.Run(forward, func(t *testing.T) {
			k := newKeeping(t, keepingSetup{forward: forward, linger: linger, sync: true})
			k.startBackup()
			idle := k.open()
			k.awaitSyncFlush()
			brief := k.open()
			k.requestFailover(k.d1)
			k.awaitHolders(k.d2)
			closeTalks(brief)
			k.awaitSyncFlush()

			k.awaitLearnedBy(k.d2, len(idle))
			k.converse("after the handover", idle, 1)
			closeTalks(idle)
			server := k.realAddress("rs1", k.Spec.VIP()).String()
			out, err := runCommand(timeoutContext(t, patience), k.d2, "drain", "kept", server, "--here", "--timeout", "20s")
			if err != nil || !strings.Contains(out, "no connection was cut") {
				t.Errorf("the drain of a server whose connections are closed: %s, %v", out, err)
			}
		})
	}
}

// awaitLearnedBy waits until a node has learned so many established connections, and no more.
func (k keeping) awaitLearnedBy(n *lab.Node, count int) {
	k.t.Helper()
	k.await(n.Name+" to learn the connections", func(context.Context) error {
		var table []byte
		err := n.Do(func() (err error) {
			table, err = os.ReadFile("/proc/thread-self/net/ip_vs_conn_sync")
			return err
		})
		if err == nil && strings.Count(string(table), "ESTABLISHED SYNC") != count {
			return fmt.Errorf("it has\n%s", table)
		}
		return err
	})
}

func TestConnectionsThroughIPVSLingerWithTheLastRelease(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	released := testenv.LastRelease(t)
	k := newKeeping(t, keepingSetup{forward: lab.ForwardDR, linger: "1m"})
	k.d2.Program = released
	k.startBackup()
	k.failoverAndFailback()
}

// A successor that is also a real server does not relay the segments of services.
func TestFailoverWithoutRelayOfServicesReportsWhatItCuts(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	k := newKeeping(t, keepingSetup{forward: lab.ForwardDR, linger: "1m", realD2: true})
	k.startBackup()
	talks := k.open()
	out, err := runCommand(timeoutContext(t, patience), k.d1, "failover")
	k.must(err)
	if want := "2 connections cut; [connection_sync] would keep them"; strings.Count(out, want) != 2 {
		t.Errorf("the output is\n%swant %q for each family", out, want)
	}
	k.awaitMaster(k.d2)
	k.expectResets(talks)
}

func TestLingerOfServicesEndsWellAfterAFailure(t *testing.T) {
	testenv.IPVS(t)
	begin := func(t *testing.T) (keeping, []talk) {
		k := newKeeping(t, keepingSetup{forward: lab.ForwardNAT, linger: "1m"})
		k.startBackup()
		talks := k.open()
		k.failover(k.d1, k.d2, len(talks))
		return k, talks
	}
	t.Run("the successor dies", func(t *testing.T) {
		k, talks := begin(t)
		k.must(k.d2.Crash())
		k.awaitState(k.d1, "master")
		k.push("on the old master", talks)
	})
	t.Run("the old master dies", func(t *testing.T) {
		k, talks := begin(t)
		k.must(k.d1.Crash())
		k.expectResets(talks)
		k.push("on the successor", k.open())
	})
	t.Run("a real server leaves", func(t *testing.T) {
		k, talks := begin(t)
		server := k.realAddress(talks[0].server.(namedConn).server, k.Spec.VIP()).String()
		_, err := runCommand(timeoutContext(t, patience), k.d1, "disable", "kept", server, "--here")
		k.must(err)
		k.expectResets(talks[:1])
		k.push("on the other servers", talks[1:])
	})
}

// expectResets checks that clients which send do not wait in vain.
func (k keeping) expectResets(talks []talk) {
	k.t.Helper()
	for _, one := range talks {
		k.must(one.client.SetDeadline(time.Now().Add(patience)))
		_, _ = one.client.Write([]byte{1}) // the read reports the reset
		if _, err := one.client.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
			k.t.Errorf("the client %s gets %v, want a reset", one.client.LocalAddr(), err)
		}
	}
}

func TestDrainWaitsForTheConnectionsThatLinger(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	k := newKeeping(t, keepingSetup{forward: lab.ForwardDR, linger: "10s"})
	k.startBackup()
	talks := k.open()
	k.failover(k.d1, k.d2, len(talks))
	server := k.realAddress("rs1", k.Spec.VIP()).String()
	_, err := runCommand(timeoutContext(t, patience), k.d2, "drain", "kept", server, "--here")
	k.must(err)
	status, err := k.d2.Status(timeoutContext(t, patience))
	k.must(err)
	if len(status.Relays) > 0 {
		t.Errorf("the drain has ended during the linger: %+v", status.Relays)
	}
}

// The config has no linger. After the first minute, the relay renews its record, and a drain stops waiting for it.
func TestLongLingerThroughIPVS(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	k := newKeeping(t, keepingSetup{forward: lab.ForwardNAT, linger: "0s"})
	k.startBackup()
	talks := k.open()
	out, err := runCommand(timeoutContext(t, patience), k.d1, "failover", "--linger", "1h")
	if err != nil || !strings.Contains(out, "4 connections may finish on this node") {
		t.Fatalf("the failover: %s, %v", out, err)
	}
	k.awaitMaster(k.d2)
	k.push("after the failover", talks)
	recent := k.open()

	server := k.realAddress(talks[0].server.(namedConn).server, k.Spec.VIP()).String()
	ctx := timeoutContext(t, patience+time.Minute)
	out, err = runCommand(ctx, k.d2, "drain", "kept", server, "--here", "--timeout", "1s")
	if err == nil || !strings.Contains(out+err.Error(), "unknown how many connections were cut") {
		t.Errorf("the drain of a server with a lingering connection: %s, %v", out, err)
	}
	k.push("after more than a minute", talks)
	k.push("on the successor", recent[2:]) // the drain was for IPv4
	closeTalks(talks)
	k.awaitFinished(k.d1)
}
