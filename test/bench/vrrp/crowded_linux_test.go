package vrrpbench

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkForeignRoutes runs a virtual router with one route, without and with 200,000 routes of another program.
func BenchmarkForeignRoutes(b *testing.B) {
	for b.Loop() {
		compareAmong(b, "an empty host", func(*testing.B) {})
		compareAmong(b, "200,000 other routes", addRoutes)
	}
}

// BenchmarkKubernetesNode runs the same router among the other objects that haldir may list, in the numbers of a large
// Kubernetes node.
func BenchmarkKubernetesNode(b *testing.B) {
	for b.Loop() {
		compareAmong(b, "a Kubernetes node", func(b *testing.B) {
			addPods(b)
			addFirewallRules(b)
			addSockets(b)
		})
	}
}

// compareAmong measures both programs. It calls fill in the network namespace of each node.
func compareAmong(b *testing.B, crowd string, fill func(*testing.B)) {
	haldir, keepalived := needsBoth(b)
	m := newSingle(b, 100*time.Millisecond)
	m.a.Do(b, func() { fill(b) })
	m.b.Do(b, func() { fill(b) })
	m.extra = `routes = ["198.51.100.0/24 via 10.0.0.9 dev link0"]`
	h := m.measureBurden(func(node string) *testenv.Process { return m.startHaldir(haldir, node) })

	m = newSingle(b, 100*time.Millisecond)
	m.a.Do(b, func() { fill(b) })
	m.b.Do(b, func() { fill(b) })
	m.extra = "virtual_routes {\n 198.51.100.0/24 via 10.0.0.9 dev link0\n }"
	k := m.measureBurden(func(node string) *testenv.Process { return m.startKeepalived(keepalived, node) })

	row := func(what, unit string, h, k float64) {
		record(crowd+": "+what, unit, fmt.Sprintf("%.2f", h), fmt.Sprintf("%.2f", k), "-")
	}
	row("peak memory", "MB", h.peak, k.peak)
	row("CPU of the idle master", "% of a core", h.idle, k.idle)
	row("CPU of a master without a backup", "% of a core", h.alone, k.alone)
	row("address after the death", "ms", ms(h.takeover), ms(k.takeover))
}

// addRoutes adds the routes of a routing daemon.
func addRoutes(b *testing.B) {
	var batch strings.Builder
	for i := range 200_000 {
		// The i-th network of 256 addresses after 11.0.0.0.
		network := netip.AddrFrom4([4]byte{11 + byte(i>>16), byte(i >> 8), byte(i), 0})
		fmt.Fprintf(&batch, "route add %s/24 via 10.0.0.9 proto bird\n", network)
	}
	feed(b, batch.String(), "ip", "-batch", "-")
}

// addPods adds 500 links, 500 routing rules, 5,000 addresses and 5,000 neighbours.
func addPods(b *testing.B) {
	var batch strings.Builder
	for i := range 250 {
		fmt.Fprintf(&batch, "link add pod%d up type veth peer name inner%d\n", i, i)
		fmt.Fprintf(&batch, "rule add from 10.244.0.%d table 100\n", i)
		fmt.Fprintf(&batch, "rule add to 10.244.0.%d table 100\n", i)
	}
	for i := range 5000 {
		network, host := i/250, i%250
		fmt.Fprintf(&batch, "address add 10.96.%d.%d/32 dev inner0\n", network, host)
		fmt.Fprintf(&batch, "neighbour add 10.0.%d.%d lladdr 02:00:00:00:00:01 dev link0\n", 100+network, host)
	}
	feed(b, batch.String(), "ip", "-batch", "-")
}

// addFirewallRules adds 5,000 chains with two rules each.
func addFirewallRules(b *testing.B) {
	var rules strings.Builder
	rules.WriteString("add table ip services\n")
	for i := range 5000 {
		fmt.Fprintf(&rules, "add chain ip services s%d\n", i)
		fmt.Fprintf(&rules, "add rule ip services s%d ip saddr 10.244.0.0/16 meta mark set 1\n", i)
		fmt.Fprintf(&rules, "add rule ip services s%d tcp dport 80 accept\n", i)
	}
	feed(b, rules.String(), "nft", "-f", "-")
}

// addSockets opens 2,000 TCP connections, whose two ends are on this host.
func addSockets(b *testing.B) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(b, err)
	defer listener.Close()
	for range 2000 {
		client, err := net.Dial("tcp", listener.Addr().String())
		testenv.Must(b, err)
		b.Cleanup(func() { _ = client.Close() })
		server, err := listener.Accept()
		testenv.Must(b, err)
		b.Cleanup(func() { _ = server.Close() })
	}
}

// feed runs a program with this input.
func feed(b *testing.B, input string, argv ...string) {
	b.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v: %s", argv[0], err, out)
	}
}

// burden is what node a needs as master, and node b as its successor.
type burden struct {
	takeover time.Duration // from the last advert of a to the address on b
	idle     float64       // percent of a core on a, while b is backup
	alone    float64       // percent of a core on b, which keeps looking for a
	peak     float64       // MB, the sum of all processes
}

func (m *many) measureBurden(start func(node string) *testenv.Process) (f burden) {
	m.Helper()
	adverts := watchAdverts(m.B, m.b, m.links, m.interval)
	a := start("a")
	adverts.awaitAll(m.count)
	b := start("b")
	letRun(span(15 * time.Second)) // let the start and the announcements finish
	f.idle = cpuLoad(a, span(30*time.Second))
	got := watchAddresses(m.B, m.b)
	a.Kill()
	_, last := got.awaitAll(m.count)
	f.takeover = last.Sub(adverts.latest())
	// A dead machine would not answer for the address.
	m.a.Do(m.B, func() { feed(m.B, "address flush dev link0\n", "ip", "-batch", "-") })
	letRun(span(15 * time.Second)) // let the announcements finish
	f.alone = cpuLoad(b, span(10*time.Second))
	f.peak = b.MemoryIn("status", "VmHWM")
	b.Stop()
	return f
}

// BenchmarkProxyExample runs the packaged example for a proxy, with HAProxy, among other processes.
func BenchmarkProxyExample(b *testing.B) {
	haldir := needsHaldir(b)
	haproxy, err := exec.LookPath("haproxy")
	if err != nil {
		b.Skipf("needs haproxy: %v", err)
	}
	example, err := os.ReadFile("../../../etc/examples/proxy-pair.toml")
	testenv.Must(b, err)
	const proxy = "frontend web\n mode http\n timeout client 5s\n bind :80\n http-request return status 200\n"
	for b.Loop() {
		for _, others := range []int{300, 3000} {
			m := newSingle(b, 100*time.Millisecond)
			m.a.Do(b, func() { testenv.Must(b, testenv.SetUp("lo")) })
			const startSleepers = `for i in $(seq $0); do sleep 3600 & done; wait`
			argv := []string{"sh", "-c", startSleepers, fmt.Sprint(others)}
			crowd := testenv.StartProcess(b, m.inside("a"), m.logPath("crowd"), argv...)
			testenv.Await(b, "the other processes", func() bool { return len(crowd.Tree()) > others })
			proxyFile := filepath.Join(m.dir, "haproxy.cfg")
			m.writeFile(proxyFile, proxy)
			server := testenv.StartProcess(b, m.inside("a"), m.logPath("haproxy"), haproxy, "-f", proxyFile)
			adverts := watchAdverts(b, m.b, m.links, m.interval)
			names := strings.NewReplacer("eth0", linkName(0), "web1", "a")
			config := names.Replace(string(example))
			node := m.startHaldirWith(haldir, "a", config)
			adverts.awaitAll(m.count)
			letRun(span(15 * time.Second)) // let the start and the announcements finish
			idle := cpuLoad(node, span(30*time.Second))
			title := fmt.Sprintf("the proxy example among %d processes: CPU", others)
			record(title, "% of a core", fmt.Sprintf("%.2f", idle), "-", "at most 1.5")
			node.Stop()
			server.Kill()
			crowd.Kill()
		}
	}
}
