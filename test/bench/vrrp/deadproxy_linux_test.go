package vrrpbench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// askEvery is the time between two requests of the client, and so the precision of the result.
	askEvery = 2 * time.Millisecond
	// askTimeout is shorter than TCP's first retransmission, so a lost packet can't become a late answer.
	askTimeout = 150 * time.Millisecond

	namingProxy = `defaults
  mode http
  timeout client 1m
frontend web
  bind *:80
  http-request return status 200 content-type text/plain string %s
`

	// trackingProcess is the fastest way for keepalived to notice a dead proxy. Its timers are those of haldir init.
	trackingProcess = `vrrp_track_process proxy {
  process %s
}
vrrp_instance web {
  version 3
  state BACKUP
  interface eth0
  virtual_router_id 100
  priority %d
  advert_int 0.1
  virtual_ipaddress {
    192.0.2.100/24
  }
  track_process {
    proxy
  }
}
`
)

// BenchmarkDeadProxy measures the outage when the master or its HAProxy dies. Each run has a fresh pair, and the
// programs take turns, so that they meet the same conditions.
func BenchmarkDeadProxy(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	deaths := []struct {
		name string
		die  death
	}{
		{"the master's HAProxy is killed", func(_ *testenv.Netns, p *testenv.Process) { killTree(p) }},
		{"the master's HAProxy gets SIGTERM", func(_ *testenv.Netns, p *testenv.Process) {
			testenv.Must(b, syscall.Kill(p.PID, syscall.SIGTERM))
		}},
		{"the master crashes", func(lan *testenv.Netns, _ *testenv.Process) {
			lan.Do(b, func() {
				port, err := netlink.LinkByName("web1")
				testenv.Must(b, err)
				testenv.Must(b, netlink.LinkSetNoMaster(port))
			})
		}},
	}
	for b.Loop() {
		for _, death := range deaths {
			var ours, theirs []time.Duration
			for range drills(20) {
				ours = append(ours, deadProxyOutage(b, death.die, func(n proxyHost) *testenv.Process {
					return n.startHaldir(haldir)
				}))
				theirs = append(theirs, deadProxyOutage(b, death.die, func(n proxyHost) *testenv.Process {
					return n.startKeepalived(keepalived)
				}))
			}
			what := fmt.Sprintf("outage when %s, %d runs: p50 / p99 / max", death.name, len(ours))
			record(what, "ms", quantiles(ours), quantiles(theirs), "a fifth of keepalived's for a dead proxy")
		}
	}
}

// death makes the master fail, given the switch and its proxy.
type death func(lan *testenv.Netns, proxy *testenv.Process)

// killTree differs from Process.Kill in that it doesn't suspend the processes first, which would add to the outage.
func killTree(p *testenv.Process) {
	for _, pid := range p.Tree() {
		_ = syscall.Kill(pid, syscall.SIGKILL) // a worker may have followed its parent already
	}
}

// proxyHost is a node with HAProxy.
type proxyHost struct {
	*testing.B
	netns     *testenv.Netns
	name, dir string
	priority  int
}

// program is the name of the node's HAProxy. It's unique, because the nodes share one list of processes.
func (n proxyHost) program() string { return fmt.Sprint(n.name, "-", os.Getpid()) }

func (n proxyHost) write(name, text string) (path string) {
	path = filepath.Join(n.dir, name)
	testenv.Must(n, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (n proxyHost) start(argv ...string) *testenv.Process {
	return testenv.StartProcess(n, func(f func()) { n.netns.Do(n, f) }, "", argv...)
}

// startProxy runs HAProxy with a master and a worker, as its systemd unit does.
func (n proxyHost) startProxy() *testenv.Process {
	program := filepath.Join(n.dir, n.program())
	testenv.Must(n, os.Symlink(testenv.Program(n, "haproxy", "haproxy"), program))
	proxy := n.start(program, "-W", "-db", "-f", n.write("haproxy.cfg", fmt.Sprintf(namingProxy, n.name)))
	// keepalived can miscount processes that fork while it starts, and then never notices their exit.
	testenv.Await(n, "HAProxy to start", func() bool { return strings.Contains(proxy.Output(), "Loading success") })
	return proxy
}

// startHaldir uses the README's config, which is what haldir init writes.
func (n proxyHost) startHaldir(binary string) *testenv.Process {
	block, _ := slicesx.Find(testenv.Blocks(n, "README.md"), func(b testenv.Block) bool { return b.Language == "toml" })
	config := strings.Replace(block.Text, `process = "haproxy"`, fmt.Sprintf("process = %q", n.program()), 1)
	n.write("pair.key", "1 "+strings.Repeat("ab", 32)+"\n")
	runDir, err := os.MkdirTemp("/dev/shm", "haldir") // in memory, like /run
	testenv.Must(n, err)
	n.Cleanup(func() { _ = os.RemoveAll(runDir) })
	return n.start(binary, "run", "-c", n.write("haldir.toml", config), "--node", n.name,
		"--run-dir", runDir, "--state-dir", filepath.Join(n.dir, "state"))
}

// startKeepalived lets keepalived enter the node's namespace itself, because the kernel only reports process events to
// a socket that was opened outside it. keepalived finds the namespace in a /run of its own.
func (n proxyHost) startKeepalived(binary string) *testenv.Process {
	conf := n.write("keepalived.conf", keepalivedGlobals(n.name)+fmt.Sprintf(trackingProcess, n.program(), n.priority))
	const script = `mount -t tmpfs run /run; mkdir /run/netns; ln -s "$0" /run/netns/node; exec "$@" --namespace node`
	netns := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.netns.Fd())
	argv := []string{"unshare", "--mount", "sh", "-ec", script, netns, binary}
	argv = append(argv, testenv.KeepalivedArguments(testenv.KeepalivedVRRP, conf)...)
	return testenv.StartProcess(n, nil, "", argv...)
}

// deadProxyOutage returns the time from the client's last answer from web1 to its first one from web2.
func deadProxyOutage(b *testing.B, die death, start func(proxyHost) *testenv.Process) time.Duration {
	lan, client := testenv.NewNetns(b), testenv.NewNetns(b)
	lan.Plug(b, client, testenv.Cable{Switch: "lan", Port: "client", Interface: "eth0", Address: "192.0.2.7/24"})
	var proxies []*testenv.Process
	for i, name := range []string{"web1", "web2"} {
		n := proxyHost{B: b, netns: testenv.NewNetns(b), name: name, dir: b.TempDir(), priority: 150 - 50*i}
		address := fmt.Sprintf("192.0.2.%d/24", i+2)
		lan.Plug(b, n.netns, testenv.Cable{Switch: "lan", Port: name, Interface: "eth0", Address: address})
		proxy := n.startProxy()
		defer proxy.Kill()
		proxies = append(proxies, proxy)
		daemon := start(n)
		defer daemon.Kill()
		testenv.Await(b, "web1 to serve", func() bool { return askVIP(b, client) == "web1" })
	}
	letRun(4*time.Second + rand.N(time.Second)) // let the backup start, and vary the phase of the timers

	var mu sync.Mutex
	var last, first time.Time
	ctx, cancel := context.WithTimeout(b.Context(), testenv.Patience)
	defer cancel()
	ask := func() {
		server := askVIP(b, client)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case !first.IsZero():
		case server == "web1":
			last = time.Now()
		case server == "web2":
			first = time.Now()
			cancel()
		}
	}
	var requests sync.WaitGroup
	requests.Go(func() {
		for ticks := time.Tick(askEvery); ctx.Err() == nil; <-ticks {
			requests.Go(ask)
		}
	})
	letRun(300 * time.Millisecond)
	died := time.Now()
	die(lan, proxies[0])
	requests.Wait()
	if last.IsZero() || first.Before(died) {
		b.Fatal("the VIP moved too early or not at all: use an idle machine")
	}
	return first.Sub(last)
}

// askVIP sends a request on a new connection, and returns the name of the node that answered, if any.
func askVIP(b *testing.B, client *testenv.Netns) string {
	var conn net.Conn
	var err error
	client.Do(b, func() { conn, err = net.DialTimeout("tcp", "192.0.2.100:80", askTimeout) })
	if err != nil {
		return ""
	}
	defer conn.Close()
	// Any error leaves the answer without a name.
	_ = conn.SetDeadline(time.Now().Add(askTimeout))
	_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	answer, _ := io.ReadAll(conn)
	_, name, _ := bytes.Cut(answer, []byte("\r\n\r\n"))
	return string(name)
}
