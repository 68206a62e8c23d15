package vrrpbench

import (
	"fmt"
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
	haldir, keepalived := needs(b)
	for b.Loop() {
		for _, routes := range []int{0, 200_000} {
			m := newRouted(b, routes)
			m.extra = `routes = ["198.51.100.0/24 via 10.0.0.9 dev link0"]`
			h := m.beside(func(node string) *program { return m.haldir(haldir, node) })
			m = newRouted(b, routes)
			m.extra = "virtual_routes {\n 198.51.100.0/24 via 10.0.0.9 dev link0\n }"
			k := m.beside(func(node string) *program { return m.keepalived(keepalived, node) })
			row := func(what, unit string, h, k float64, required string) {
				name := fmt.Sprintf("%d other routes: %s", routes, what)
				record(name, unit, fmt.Sprintf("%.2f", h), fmt.Sprintf("%.2f", k), required)
			}
			row("peak memory", "MB", h.peak, k.peak, "at most 10 more than without routes")
			row("CPU of the idle master", "% of a core", h.idle, k.idle, "at most 1")
			row("CPU of a master without a backup", "% of a core", h.alone, k.alone, "as without routes")
			row("address after the death", "ms", ms(h.takeover), ms(k.takeover), "as without routes")
		}
	}
}

// newRouted returns a pair with one virtual router. Each node has so many routes of a routing daemon.
func newRouted(b *testing.B, routes int) *many {
	m := newMany(b, 1, 1, 100*time.Millisecond)
	var batch strings.Builder
	for i := range routes {
		fmt.Fprintf(&batch, "route add %d.%d.%d.0/24 via 10.0.0.9 proto bird\n", 11+i>>16, i>>8&255, i&255)
	}
	for _, host := range []*testenv.Netns{m.a, m.b} {
		ip := exec.Command("ip", "-batch", "-")
		ip.Stdin = strings.NewReader(batch.String())
		host.Do(b, func() { testenv.Must(b, ip.Run()) })
	}
	return m
}

// burden is what node a needs as master, and node b as its successor.
type burden struct {
	takeover time.Duration // from the last advert of a to the address on b
	idle     float64       // percent of a core on a, while b is backup
	alone    float64       // percent of a core on b, which keeps looking for a
	peak     float64       // MB, the sum of all processes
}

func (m *many) beside(start func(node string) *program) (f burden) {
	m.Helper()
	adverts := listen(m.B, m.b, m.links, m.interval)
	a := start("a")
	adverts.all(m.count)
	b := start("b")
	during(span(15 * time.Second)) // let the start and the announcements finish
	f.idle = a.load(span(30 * time.Second))
	got := watchAddresses(m.B, m.b)
	a.kill()
	_, last := got.all(m.count)
	f.takeover = last.Sub(adverts.latest())
	during(span(15 * time.Second)) // let the announcements finish
	f.alone = b.load(span(10 * time.Second))
	f.peak = b.memoryIn("status", "VmHWM")
	b.stop()
	return f
}

// BenchmarkProxyExample runs the packaged example for a proxy, with HAProxy, among other processes.
func BenchmarkProxyExample(b *testing.B) {
	haldir := needsHaldir(b)
	haproxy, err := exec.LookPath("haproxy")
	if err != nil {
		b.Skipf("needs haproxy: %v", err)
	}
	example, err := os.ReadFile("../../etc/examples/proxy-pair.toml")
	testenv.Must(b, err)
	const proxy = "frontend web\n mode http\n timeout client 5s\n bind :80\n http-request return status 200\n"
	for b.Loop() {
		for _, others := range []int{300, 3000} {
			m := newMany(b, 1, 1, 100*time.Millisecond)
			m.a.Do(b, func() { testenv.Must(b, testenv.SetUp("lo")) })
			crowd := begin(b, m.inside("a"), m.logPath("crowd"), "sh", "-c",
				`for i in $(seq $0); do sleep 3600 & done; wait`, fmt.Sprint(others))
			testenv.Await(b, "the other processes", func() bool { return len(crowd.tree()) > others })
			proxyFile := filepath.Join(m.dir, "haproxy.cfg")
			m.write(proxyFile, proxy)
			server := begin(b, m.inside("a"), m.logPath("haproxy"), haproxy, "-f", proxyFile)
			adverts := listen(b, m.b, m.links, m.interval)
			node := m.haldirWith(haldir, "a", strings.NewReplacer("eth0", linkName(0), "web1", "a").Replace(string(example)))
			adverts.all(m.count)
			during(span(15 * time.Second)) // let the start and the announcements finish
			idle := fmt.Sprintf("%.2f", node.load(span(30*time.Second)))
			record(fmt.Sprintf("the proxy example among %d processes: CPU", others), "% of a core", idle, "-", "at most 1.5")
			node.stop()
			server.kill()
			crowd.kill()
		}
	}
}
