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
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// idleSetup is what an idle pair does. Without a page, it only elects a master.
type idleSetup struct {
	name     string
	interval time.Duration
	page     string // the config that haldir uses, or a page whose first TOML block it uses
	script   string // with which keepalived checks the same proxy
}

var idleSetups = []idleSetup{
	{name: "bare-1s", interval: time.Second},
	{name: "bare-100ms", interval: 100 * time.Millisecond},
	{"quick-start", 100 * time.Millisecond, "README.md", "/usr/bin/killall -0 haproxy"},
	{
		"production", 100 * time.Millisecond, "etc/examples/production-pair.toml",
		"/usr/bin/curl -fsm 1 http://127.0.0.1/health",
	},
}

// BenchmarkIdle measures what a pair with one address costs while nothing happens. The pairs of all programs run at the
// same time, so that they meet the same conditions. A cell of haldir has this version and the last release. One of
// keepalived has its script every 2 s, and every second.
func BenchmarkIdle(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	versions := []string{haldir, testenv.LastRelease(b)}
	for _, setup := range idleSetups {
		b.Run(setup.name, func(b *testing.B) {
			for b.Loop() {
				ours := slicesx.Map(versions, func(binary string) *idlePair { return setup.startHaldir(b, binary) })
				theirs := []*idlePair{setup.startKeepalived(b, keepalived, 2*time.Second)}
				if setup.script != "" {
					theirs = append(theirs, setup.startKeepalived(b, keepalived, time.Second))
				}
				letRun(15 * time.Second) // let the start and the announcements finish
				recordMasters := startMeters(ours, theirs, func(p *idlePair) *testenv.Process { return p.master })
				recordBackups := startMeters(ours, theirs, func(p *idlePair) *testenv.Process { return p.backup })
				letRun(span(time.Minute))
				recordMasters("idle master, " + setup.name)
				recordBackups("idle backup, " + setup.name)
			}
		})
	}
}

type idlePair struct{ master, backup *testenv.Process }

func (s idleSetup) startHaldir(b *testing.B, binary string) *idlePair {
	m := s.newHosts(b)
	if s.page == "" {
		return m.startIdle(func(node string) *testenv.Process { return m.startHaldir(ownCopy(b, binary), node) })
	}
	config := testenv.Page(b, s.page)
	if strings.HasSuffix(s.page, ".md") {
		block, _ := slicesx.Find(testenv.Blocks(b, s.page), func(block testenv.Block) bool {
			return block.Language == "toml"
		})
		config = block.Text
	}
	if binary != needsHaldir(b) { // the last release doesn't know the proxy setting
		config = testenv.WithoutProxy(config)
	}
	onTheseHosts := strings.NewReplacer("eth0", linkName(0), "web1", "a", "web2", "b",
		"192.0.2.100/24", "10.0.1.1/16", "router_id = 100", "router_id = 1")
	text := onTheseHosts.Replace(config)
	if strings.Contains(text, "hmac") {
		key, err := exec.Command(binary, "pair", "key").Output()
		testenv.Must(b, err)
		testenv.Must(b, os.WriteFile(filepath.Join(m.dir, "pair.key"), key, 0o600))
	}
	return m.startIdle(func(node string) *testenv.Process { return m.startHaldirWith(ownCopy(b, binary), node, text) })
}

func (s idleSetup) startKeepalived(b *testing.B, binary string, every time.Duration) *idlePair {
	m := s.newHosts(b)
	if s.script != "" {
		m.preamble = fmt.Sprintf("vrrp_script proxy {\n script %q\n interval %v\n}\n", s.script, every.Seconds())
		m.extra = "track_script {\n proxy\n }"
		_, err := os.Stat(strings.Fields(s.script)[0]) // keepalived would run without a missing script
		testenv.Must(b, err)
	}
	return m.startIdle(func(node string) *testenv.Process { return m.startKeepalived(ownCopy(b, binary), node) })
}

// ownCopy copies a binary for one node, which then shares none of its pages, as if it had a machine to itself.
func ownCopy(b *testing.B, binary string) (path string) {
	data, err := os.ReadFile(binary)
	testenv.Must(b, err)
	path = filepath.Join(b.TempDir(), filepath.Base(binary))
	testenv.Must(b, os.WriteFile(path, data, 0o755))
	return path
}

// newHosts returns two hosts, with HAProxy if the setup checks one.
func (s idleSetup) newHosts(b *testing.B) *many {
	m := newSingle(b, s.interval)
	if s.page == "" {
		return m
	}
	haproxy := testenv.Program(b, "haproxy", "haproxy")
	config := filepath.Join(m.dir, "haproxy.cfg")
	m.writeFile(config, haproxyConfig+"  bind *:443\n")
	for _, node := range []string{"a", "b"} {
		m.inside(node)(func() { testenv.Must(b, testenv.SetUp("lo")) })
		testenv.StartProcess(b, m.inside(node), m.logPath("haproxy"), haproxy, "-db", "-f", config)
	}
	return m
}

// startIdle starts node a, and node b once that is master.
func (m *many) startIdle(start func(node string) *testenv.Process) *idlePair {
	adverts := watchAdverts(m.B, m.b, m.links, m.interval)
	master := start("a")
	adverts.awaitAll(1)
	return &idlePair{master: master, backup: start("b")}
}

// meter has the counters of a node at the start of a measurement.
type meter struct {
	node    *testenv.Process
	since   time.Time
	cpu     time.Duration
	wakeUps int64
}

// startMeters starts to measure one node of each pair. The returned function records the results.
func startMeters(ours, theirs []*idlePair, nodeOf func(*idlePair) *testenv.Process) func(name string) {
	start := func(p *idlePair) meter {
		node := nodeOf(p)
		return meter{node: node, since: time.Now(), cpu: node.CPU(), wakeUps: node.WakeUps()}
	}
	ofHaldir := slicesx.Map(ours, start)
	ofKeepalived := slicesx.Map(theirs, start)
	return func(name string) {
		row := func(what, unit, format string, value func(meter) float64) {
			cell := func(meters []meter) string {
				values := slicesx.Map(meters, func(m meter) string { return fmt.Sprintf(format, value(m)) })
				return strings.Join(values, " / ")
			}
			record(name+": "+what, unit, cell(ofHaldir), cell(ofKeepalived), "-")
		}
		row("wake-ups, without scripts", "a second", "%.0f", func(m meter) float64 {
			return float64(m.node.WakeUps()-m.wakeUps) / time.Since(m.since).Seconds()
		})
		row("CPU", "% of a core", "%.2f", func(m meter) float64 {
			return percentOfCore(m.node.CPU()-m.cpu, time.Since(m.since))
		})
		row("memory (PSS)", "MB", "%.1f", func(m meter) float64 { return m.node.PSS() })
		row("of that, private", "MB", "%.1f", func(m meter) float64 { return m.node.Memory("Pss_Anon") })
	}
}
