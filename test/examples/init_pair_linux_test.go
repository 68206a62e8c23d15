package examples

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// proxyNode is a node with HAProxy.
type proxyNode struct {
	host
	proxy, haldir *testsite.Daemon
}

// initPair is two HAProxy nodes with the config from haldir init, which doesn't preempt.
type initPair struct {
	*site
	web1, web2 proxyNode
	client     host
	backend    *backend
}

// addProxyNode adds a node whose HAProxy is already listening.
func (s *site) addProxyNode(name, address, mode string) proxyNode {
	testenv.Program(s, "haproxy", "haproxy")
	h := s.host(name).plug("eth0", "lan", address)
	h.Write("/run/haproxy.cfg", fmt.Sprintf(haproxyInMode, mode), 0o644)
	n := proxyNode{host: h, proxy: h.Start("haproxy -W -db -f /run/haproxy.cfg"), haldir: h.Daemon("haldir run")}
	h.await("ss -Hltn sport = :80", "LISTEN")
	return n
}

// newInitPair returns a healthy pair with web1 as master. mode is HAProxy's.
func newInitPair(t *testing.T, mode string) initPair {
	t.Parallel()
	s := newSite(t)
	p := initPair{
		site:    s,
		backend: s.addBackend(),
		web1:    s.addProxyNode("web1", "192.0.2.2/24", mode),
		web2:    s.addProxyNode("web2", "192.0.2.3/24", mode),
		client:  s.host("client").plug("eth0", "lan", "192.0.2.7/24"),
	}
	p.web1.run("haldir init 192.0.2.100 web2")
	for _, path := range []string{testsite.ConfigPath, "/etc/haldir/pair.key"} {
		p.web2.Write(path, p.web1.run("cat "+path)+"\n", 0o600)
	}
	p.web1.haldir.Start()
	p.web1.awaitVIP()
	p.web2.haldir.Start()
	p.awaitOK(p.web1)
	return p
}

// awaitOK waits until both nodes say that all is well with this master.
func (p initPair) awaitOK(master proxyNode) {
	p.Helper()
	for _, n := range []proxyNode{p.web1, p.web2} {
		n.await("haldir status --check", "OK: "+master.name+" serves")
	}
}

// expectMoves requires a healthy pair with this master, in which the nodes have become master this often.
func (p initPair) expectMoves(master proxyNode, toWeb1, toWeb2 uint64) {
	p.Helper()
	p.awaitOK(master)
	p.expectTimesMoved(toWeb1, toWeb2)
}

func (p initPair) expectTimesMoved(toWeb1, toWeb2 uint64) {
	p.Helper()
	const start = 1
	first, second := p.web1.timesMaster()-start, p.web2.timesMaster()
	if first != toWeb1 || second != toWeb2 {
		p.Fatalf("the VIP moved %d times to web1 and %d times to web2, want %d and %d:\n%s",
			first, second, toWeb1, toWeb2, p.web1.run("haldir events"))
	}
}

func (n proxyNode) timesMaster() uint64 { return n.router().Transitions[string(vrrpstate.Master)] }

// session opens a connection to the VIP, and returns a function that requires an answer over it.
func (p initPair) session() (ask func()) {
	conn, err := p.client.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", "192.0.2.100:80")
	testenv.Must(p, err)
	p.Cleanup(func() { _ = conn.Close() })
	reader := bufio.NewReader(conn)
	ask = func() {
		p.Helper()
		testenv.Must(p, conn.SetDeadline(time.Now().Add(testenv.Patience)))
		_, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n")
		testenv.Must(p, err)
		response, err := http.ReadResponse(reader, nil)
		testenv.Must(p, err)
		testenv.Must(p, response.Body.Close())
		if response.StatusCode != http.StatusOK {
			p.Fatalf("the answer is %s", response.Status)
		}
	}
	ask()
	return ask
}

// dropAtSwitch drops the frames that match one of the rules, until restore is called. The nodes keep their carrier.
func (p initPair) dropAtSwitch(rules ...string) (restore func()) {
	lines := []string{"add table bridge cut", "add chain bridge cut forward { type filter hook forward priority 0; }"}
	for _, rule := range rules {
		lines = append(lines, "add rule bridge cut forward "+rule+" drop")
	}
	p.Switches.Batch("nft -f -", lines...)
	return func() { p.Switches.Batch("nft -f -", "delete table bridge cut") }
}

func TestInitPairMovesOnceForARestartAndNotForAReload(t *testing.T) {
	p := newInitPair(t, "http")
	const worker = "pgrep --newest --exact haproxy"
	for range 3 {
		old := p.web1.run(worker)
		p.web1.proxy.Signal(syscall.SIGUSR2)
		p.web1.await("test ! -e /proc/"+old, "")
		p.web1.await("pgrep --count --exact haproxy", "2")
	}
	p.expectMoves(p.web1, 0, 0)

	p.web1.proxy.Kill()
	p.web1.proxy.Start()
	p.web2.awaitVIP()
	ask := p.session()
	p.expectMoves(p.web2, 0, 1)
	ask()

	p.web2.run("haldir failback")
	ask()
	p.expectMoves(p.web1, 1, 1)
}

func TestInitPairKeepsConnectionsThroughAPause(t *testing.T) {
	p := newInitPair(t, "http")
	ask := p.session()
	p.web1.haldir.Suspend()
	p.web1.proxy.Suspend()
	restore := p.dropAtSwitch("iifname web1.eth0", "oifname web1.eth0")
	testenv.Must(t, syncx.Sleep(t.Context(), time.Second))
	restore()
	p.web1.proxy.Resume()
	p.web1.haldir.Resume()
	ask()
	p.awaitOK(p.web1)
	if p.web2.timesMaster() != 1 {
		t.Errorf("web2 took over %d times, want once", p.web2.timesMaster())
	}
	ask()
}

func TestInitPairStaysPutAfterMaintenance(t *testing.T) {
	p := newInitPair(t, "http")
	if out := p.web1.run("haldir failover"); strings.Contains(out, "restart") {
		t.Errorf("a restart won't bring the VIP back, but the output is %q", out)
	}
	p.web1.run("haldir failback")
	p.expectMoves(p.web1, 1, 1)

	p.web1.run("haldir maintenance on")
	ask := p.session()
	t.Log(p.web1.run("haldir maintenance off"))
	p.expectMoves(p.web2, 1, 2)
	ask()
	p.web1.run("haldir failback")
	ask()
	p.expectMoves(p.web1, 2, 2)
}

// The master isn't always the preferred node, and either way, a drill ends with the VIP on the preferred one.
func TestInitPairPassesADrillOnEitherMaster(t *testing.T) {
	p := newInitPair(t, "http")
	drill := func(master proxyNode, address string) {
		t.Helper()
		key := master.Disk + "/state/drill.key"
		p.client.Start("bash -c " + quoted(fmt.Sprintf(
			"until [ -s %[1]s ]; do sleep 0.2; done; haldir drill probe %s --key-file %[1]s", key, address)))
		defer p.client.Crash()
		out, err := master.Try("haldir drill --yes --rate 20 --ask http://192.0.2.100/")
		const notMeasured = 3 // the machine was too busy for the probe
		if err != nil && testsite.ExitStatus(err) != notMeasured {
			t.Fatalf("%s: %v\n%s", master.name, err, out)
		}
		t.Log(out)
	}
	drill(p.web1, "192.0.2.2")
	p.expectMoves(p.web1, 1, 1)
	p.web1.run("haldir failover")
	p.expectMoves(p.web2, 1, 2)
	drill(p.web2, "192.0.2.3")
	p.expectMoves(p.web1, 2, 2)
}

func TestInitPairKeepsItsMasterThroughAPartition(t *testing.T) {
	p := newInitPair(t, "http")
	partition := func(backup proxyNode) {
		heal := p.dropAtSwitch("iifname web1.eth0 oifname web2.eth0", "iifname web2.eth0 oifname web1.eth0")
		backup.awaitVIP()
		backup.await("haldir status | grep '^Not redundant'", "")
		heal()
	}
	partition(p.web2)
	p.expectMoves(p.web1, 0, 1)
	p.session()

	p.web1.run("haldir failover")
	p.expectMoves(p.web2, 0, 2)
	partition(p.web1)
	p.expectMoves(p.web2, 1, 2)
	p.session()
}

func TestInitPairIgnoresASlowBackend(t *testing.T) {
	for _, mode := range []string{"http", "tcp"} {
		t.Run(mode, func(t *testing.T) {
			p := newInitPair(t, mode)
			p.backend.slow.Store(true)
			p.session()
			for _, tracker := range p.web1.router().Trackers {
				if tracker.State != api.HealthUp {
					t.Errorf("%s is %s", tracker.Name, tracker.State)
				}
			}
			p.expectMoves(p.web1, 0, 0)
		})
	}
}

func TestInitPairLeavesAFullProxyWithoutLosingItsClients(t *testing.T) {
	p := newInitPair(t, "http\n\tmaxconn 5")
	var sessions []func()
	for range 5 {
		sessions = append(sessions, p.session())
	}
	p.web2.awaitVIP()
	p.session()
	for _, ask := range sessions {
		ask()
	}
	p.expectTimesMoved(0, 1)
}
