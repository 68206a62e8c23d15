package imported

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	checkScript  = "/etc/keepalived/check.sh"
	serverScript = "/etc/keepalived/proxy.sh"

	checkText = "#!/bin/bash\nexec 2>/dev/null 3</dev/tcp/127.0.0.1/80\n"

	// serverText stands in for systemctl, which also runs one job at a time and leaves a short gap in a restart.
	// On a busy machine, the gap only stays short with real-time priority, and if nothing waits for a zombie.
	// The proxy doesn't fork, because track_process overlooks a daemon whose parent exits too quickly.
	serverText = `#!/bin/sh
exec 9>/run/proxy.lock >/dev/null 2>&1
chrt --fifo --pid 1 $$
flock 9
running() { read -r pid </run/proxy.pid && [ -e /proc/$pid/exe ]; }
start() {
	running || { setsid /run/%s -db -f /run/proxy.cfg </dev/null 9>&- & echo $! >/run/proxy.pid; }
	until ` + checkScript + `; do running || exit 1; sleep 0.01; done
}
stop() { if running; then kill -$1 $pid; while running; do sleep 0.01; done; fi; }
case $1 in
start) start ;;
stop) stop TERM ;;
kill) stop KILL ;;
restart) stop TERM; sleep 0.1; start ;;
esac
`

	proxyConfig = `global
  nbthread 1
  maxconn 100
defaults
  mode http
  timeout client 1m
frontend web
  bind :80
  http-request return status 200
`
)

// The uptimes that haldir is told, because its own kernel doesn't reboot.
const (
	longUp     = "1h"
	justBooted = "10s"
)

// pair is two nodes with HAProxy that both run keepalived or both run haldir, and their clients.
type pair struct {
	*testsite.Site
	shape      shape
	imported   string // haldir's config, or empty if the pair runs keepalived
	lvs1, lvs2 *node
	clients    *clients
}

// node is one machine of a pair.
type node struct {
	*testsite.Host
	pair       *pair
	stopDaemon func()
}

// newPair returns a pair that runs keepalived once its nodes boot.
func newPair(t *testing.T, haldir string, s shape) *pair {
	p := &pair{Site: testsite.NewWith(t, haldir), shape: s}
	p.lvs1 = &node{Host: p.Host("lvs1").Plug("eth0", "lan", "192.0.2.1/24"), pair: p}
	p.lvs2 = &node{Host: p.Host("lvs2").Plug("eth0", "lan", "192.0.2.2/24"), pair: p}
	p.clients = newClients(t, p.Host("client").Plug("eth0", "lan", "192.0.2.9/24"))
	return p
}

// switchToHaldir imports the configs with the binary under test, which may be another version than this test.
func (p *pair) switchToHaldir() {
	p.lvs1.install("haproxy")
	p.lvs1.Write("/run/lvs2.conf", p.shape.config(false, "haproxy"), 0o600)
	p.lvs1.Run("haldir import keepalived lvs1=" + theirFile + " lvs2=/run/lvs2.conf >" + testsite.ConfigPath)
	p.imported = p.lvs1.Run("cat "+testsite.ConfigPath) + "\n"
}

// holders names the nodes that have the VIP.
func (p *pair) holders() string {
	var names []string
	for _, n := range []*node{p.lvs1, p.lvs2} {
		if slices.Contains(addressesOf(p.Context(), n.Host), netip.MustParseAddr(sharedVIP)) {
			names = append(names, n.Name)
		}
	}
	if names == nil {
		return "no node"
	}
	return strings.Join(names, " and ")
}

func (n *node) runsHaldir() bool { return n.pair.imported != "" }

// seesAllProcesses reports whether the daemon runs outside the node, as startKeepalivedOutside explains.
func (n *node) seesAllProcesses() bool {
	return !n.runsHaldir() && n.pair.shape.tracker.kind == trackProcess
}

// install writes keepalived's config and its scripts, for a proxy with this process name.
func (n *node) install(process string) {
	n.Write(theirFile, n.pair.shape.config(n == n.pair.lvs1, process), 0o600)
	n.Write(checkScript, checkText, 0o755)
	n.Write(serverScript, fmt.Sprintf(serverText, process), 0o755)
}

// boot starts the proxy and then the daemon.
func (n *node) boot(uptime string) {
	process := "haproxy"
	if n.seesAllProcesses() {
		process += rand.Text()[:8]
	}
	n.install(process)
	n.Write("/run/proxy.cfg", proxyConfig, 0o644)
	n.Run("ln -s $(command -v haproxy) /run/" + process)
	if n.pair.shape.hooks != stopHooks {
		n.server("start")
	}
	n.startDaemon(uptime)
}

// server starts, stops, kills or restarts the proxy.
func (n *node) server(action string) { n.Run(serverScript + " " + action) }

func (n *node) startDaemon(uptime string) {
	var daemon *testsite.Daemon
	switch {
	case n.seesAllProcesses():
		n.stopDaemon = n.startKeepalivedOutside().Stop
		return
	case n.runsHaldir():
		n.Write(testsite.ConfigPath, n.pair.imported, 0o600)
		daemon = n.Start("haldir run --uptime " + uptime)
		n.pair.Await("haldir to start", func() (string, bool) { // which takes a while on a busy machine
			_, err := n.API().Status(n.pair.Context())
			return fmt.Sprint(err), err == nil
		})
	default:
		daemon = n.Start(keepalivedCommand + " --vrrp")
	}
	n.stopDaemon = func() { testenv.Must(n.pair, daemon.Stop()) }
}

// startKeepalivedOutside runs keepalived for track_process. The kernel only reports process events to its initial PID
// and network namespaces, so keepalived starts there and enters the node's network itself. Its hooks enter the node.
func (n *node) startKeepalivedOutside() *testenv.Process {
	dir := n.pair.TempDir()
	hook := fmt.Sprintf("#!/bin/sh\nexec %s %s \"$@\"\n", strings.Join(n.Enter(), " "), serverScript)
	testenv.Must(n.pair, os.WriteFile(filepath.Join(dir, filepath.Base(serverScript)), []byte(hook), 0o755))
	config := n.Run("cat "+theirFile) + "\n"
	testenv.Must(n.pair, os.WriteFile(filepath.Join(dir, filepath.Base(theirFile)), []byte(config), 0o600))

	const script = `PATH=$PATH:/usr/sbin
		mount --bind "$1" /etc/keepalived; mount -t tmpfs run /run; mkdir /run/netns; ln -s "$0" /run/netns/node
		exec ` + keepalivedCommand + " --vrrp --namespace node"
	netns := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.Netns.Fd())
	return testenv.StartProcess(n.pair, nil, "", "unshare", "--mount", "sh", "-ec", script, netns, dir)
}

// processEvents returns an error unless the kernel reports process events to this test.
func processEvents() error {
	const initial = "pid:[4026531836]" // the kernel's PROC_PID_INIT_INO
	namespace, _ := os.Readlink("/proc/self/ns/pid")
	connectors, _ := os.ReadFile("/proc/self/net/connector") // only exists in the initial network namespace
	if namespace != initial || !strings.Contains(string(connectors), "cn_proc") {
		return errors.New("keepalived's track_process doesn't work in a container, or without CONFIG_PROC_EVENTS")
	}
	return nil
}

func (n *node) restartDaemon() {
	n.stopDaemon()
	n.startDaemon(longUp)
}

// shutDown stops everything in the order of the packaged units, and switches the node off.
func (n *node) shutDown() {
	if n.runsHaldir() {
		_, _ = n.Try("haldir failover --shutdown --wait") // haldir-handover.service also ignores a refusal
	}
	n.stopDaemon()
	n.server("stop")
	n.LosePower()
}

func (n *node) powerOn() {
	n.PowerOn()
	n.boot(justBooted)
}
