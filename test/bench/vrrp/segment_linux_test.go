package vrrpbench

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// many is two hosts, a and b, with virtual routers spread over the links between them.
type many struct {
	*testing.B
	a, b     *testenv.Netns
	dir      string
	count    int
	links    int
	interval time.Duration
	extra    string // a further setting of each virtual router, in the syntax of the program
	preamble string // for keepalived: blocks before the virtual routers
}

func linkName(i int) string { return fmt.Sprint("link", i) }

func newMany(b *testing.B, count, links int, interval time.Duration) *many {
	b.Helper()
	m := &many{
		B:        b,
		a:        testenv.NewNetns(b),
		b:        testenv.NewNetns(b),
		dir:      b.TempDir(),
		count:    count,
		links:    links,
		interval: interval,
	}
	for i := range links {
		m.a.Connect(b, linkName(i), m.b)
		for host, ns := range []*testenv.Netns{m.a, m.b} {
			address := fmt.Sprintf("10.%d.0.%d/16", i, host+1)
			ns.Do(b, func() {
				err := testenv.SetUp(linkName(i), address)
				testenv.Must(b, err)
			})
		}
	}
	m.awaitLinks()
	return m
}

// newSingle returns two hosts with one virtual router on one link.
func newSingle(b *testing.B, interval time.Duration) *many {
	b.Helper()
	const count, links = 1, 1
	return newMany(b, count, links, interval)
}

// awaitLinks waits until the kernel reports all links as running. That can be a second after they have a carrier, and
// only keepalived would wait for it.
func (m *many) awaitLinks() {
	m.Helper()
	for _, ns := range []*testenv.Netns{m.a, m.b} {
		for i := range m.links {
			testenv.Await(m.B, linkName(i)+" to run", func() bool {
				var link *net.Interface
				var err error
				ns.Do(m.B, func() { link, err = net.InterfaceByName(linkName(i)) })
				testenv.Must(m.B, err)
				return link.Flags&net.FlagRunning != 0
			})
		}
	}
}

// eachRouter calls f for each virtual router.
func (m *many) eachRouter(f func(link, vrid int, address netip.Prefix)) {
	perLink := (m.count + m.links - 1) / m.links // rounded up
	for n := range m.count {
		link := n / perLink
		vrid := n%perLink + 1
		address := netip.AddrFrom4([4]byte{10, byte(link), 1, byte(vrid)})
		f(link, vrid, netip.PrefixFrom(address, 16))
	}
}

const priorityA, priorityB = 200, 100

// masterDownTime returns the time after which the VRRP timers let a backup become master.
func (m *many) masterDownTime(priority int) time.Duration {
	skew := time.Duration(256-priority) * m.interval / 256
	return 3*m.interval + skew
}

func (m *many) inside(node string) func(func()) {
	ns := m.a
	if node == "b" {
		ns = m.b
	}
	return func(f func()) { ns.Do(m.B, f) }
}

func (m *many) logPath(node string) string { return filepath.Join(m.dir, node+".log") }

// startHaldir starts haldir on node "a" or "b".
func (m *many) startHaldir(binary, node string) *testenv.Process {
	m.Helper()
	var text strings.Builder
	m.eachRouter(func(link, vrid int, address netip.Prefix) {
		fmt.Fprintf(&text, `[[vrrp]]
name = "r%d-%d"
interface = %q
router_id = %d
priority = { a = %d, b = %d }
interval = %q
addresses = [%q]
%s
`, link, vrid, linkName(link), vrid, priorityA, priorityB, m.interval, address, m.extra)
	})
	return m.startHaldirWith(binary, node, text.String())
}

// startHaldirWith starts haldir with the text of a configuration.
func (m *many) startHaldirWith(binary, node, text string) *testenv.Process {
	m.Helper()
	conf := filepath.Join(m.dir, "haldir.toml")
	runDir := filepath.Join(m.dir, node)
	stateDir := filepath.Join(runDir, "state")
	m.writeFile(conf, text)
	argv := []string{binary, "run", "-c", conf, "--node", node, "--run-dir", runDir, "--state-dir", stateDir}
	return testenv.StartProcess(m.B, m.inside(node), m.logPath(node), argv...)
}

// startKeepalived starts keepalived on node "a" or "b".
func (m *many) startKeepalived(binary, node string) *testenv.Process {
	m.Helper()
	priority := priorityA
	if node == "b" {
		priority = priorityB
	}
	var text strings.Builder
	// By default it sends five announcements of an address before it turns to the next one. haldir spreads its own.
	text.WriteString(keepalivedGlobals(node, "vrrp_garp_master_repeat 1", "script_user root"))
	text.WriteString(m.preamble)
	m.eachRouter(func(link, vrid int, address netip.Prefix) {
		fmt.Fprintf(&text, `vrrp_instance r%d_%d {
  version 3
  state BACKUP
  interface %s
  virtual_router_id %d
  priority %d
  advert_int %v
  virtual_ipaddress {
    %s dev %s
  }
  %s
}
`, link, vrid, linkName(link), vrid, priority, m.interval.Seconds(), address, linkName(link), m.extra)
	})
	conf := filepath.Join(m.dir, node+".conf")
	m.writeFile(conf, text.String())
	return launchKeepalived(m.B, m.inside(node), m.logPath(node), binary, conf)
}

func (m *many) writeFile(name, text string) {
	m.Helper()
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		m.Fatal(err)
	}
}

// rawSockets returns the number of VRRP sockets on node a.
func (m *many) rawSockets() int {
	n := 0
	m.a.Do(m.B, func() {
		text, err := os.ReadFile("/proc/thread-self/net/raw")
		if err != nil {
			m.Error(err)
		}
		n = strings.Count(string(text), ":0070 ") // the protocol number of VRRP, in place of a port
	})
	return n
}
