package stories

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The ports of a proxy. On closingPort, nginx closes keep-alive connections as the manual advises. The advice for
// HAProxy needs systemd, so its test is in test/e2e.
const (
	keepingPort = 80
	closingPort = 81
)

// nginxFile has the placeholders ADVICE and FOLDER.
const nginxFile = `daemon off;
master_process off;
pid FOLDER/nginx.pid;
events {}
http {
  access_log off;
  proxy_buffering off;
  proxy_http_version 1.1;
  server {
    listen 80;
    keepalive_timeout 10m;
    keepalive_requests 1000000;
    location / { proxy_pass http://127.0.0.1:8080; }
  }
  server {
    listen 81;
ADVICE
    location / { proxy_pass http://127.0.0.1:8080; }
  }
}
`

// nginxAdvice returns the lines of the manual for nginx, with 3 s in place of 10 s.
func nginxAdvice(t *testing.T) string {
	t.Helper()
	for _, b := range testenv.Blocks(t, "docs/connections.md") {
		if b.Language == "nginx" {
			return strings.ReplaceAll(b.Text, " 10", " 3")
		}
	}
	t.Fatal("the manual has no advice for nginx")
	return ""
}

// proxyPair is a pair whose nodes run a proxy in front of an application.
type proxyPair struct {
	*pair
	proxies map[*lab.Node]*lab.Program
	apps    map[*lab.Node]*webApp
}

func newProxyPair(t *testing.T) *proxyPair {
	t.Helper()
	testenv.Program(t, "nginx", "nginx")
	testenv.Program(t, "curl", "curl")
	spec := forSlowMachine(lab.DefaultSpec(lab.ForwardNone))
	spec.Lab.Linger = time.Minute
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	p := &proxyPair{
		pair:    &pair{Cluster: c, t: t, d1: c.Node("d1"), d2: c.Node("d2")},
		proxies: make(map[*lab.Node]*lab.Program),
		apps:    make(map[*lab.Node]*webApp),
	}
	for _, n := range c.Nodes(lab.KindDirector) {
		p.apps[n] = startWebApp(t, n)
		p.startProxy(n)
		p.must(n.StartDirector())
	}
	return p
}

// startProxy starts the proxy of a node, and waits until it answers.
func (p *proxyPair) startProxy(n *lab.Node) {
	p.t.Helper()
	const name = "nginx"
	path := filepath.Join(n.RunDir(), name+".conf")
	placeholders := strings.NewReplacer("ADVICE", nginxAdvice(p.t), "FOLDER", n.RunDir())
	config := placeholders.Replace(nginxFile)
	p.must(os.WriteFile(path, []byte(config), 0o644))
	argv := []string{testenv.Program(p.t, name, name), "-e", "stderr", "-c", path}
	proxy, err := n.NS.Start(name, n.LogPath(name), argv, nil)
	p.must(err)
	p.proxies[n] = proxy
	p.t.Cleanup(func() { kill(proxy) })
	p.await(name+" on "+n.Name, func(ctx context.Context) error {
		client := p.webClient(n.Address, keepingPort, withoutKeepAlive)
		_, err := client.ask(ctx)
		return err
	})
}

// kill kills a program, and waits for its end.
func kill(p *lab.Program) {
	_ = p.Signal(syscall.SIGKILL)
	<-p.Ended
}

// command returns a function that runs a command of haldir on a node.
func (p *proxyPair) command(n *lab.Node, args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := runCommand(ctx, n, args...)
		return err
	}
}

// thenKillProxy returns a function that kills the proxy of a node as soon as the function first has returned.
func (p *proxyPair) thenKillProxy(n *lab.Node, first func(context.Context) error) func(context.Context) error {
	proxy := p.proxies[n]
	return func(ctx context.Context) error {
		defer kill(proxy)
		return first(ctx)
	}
}

// rebootArguments returns the arguments with which systemd runs haldir at a reboot.
func rebootArguments(t *testing.T) []string {
	t.Helper()
	unit := testenv.Page(t, "etc/systemd/haldir-handover.service")
	execStop := regexp.MustCompile(`(?m)^ExecStop=-/usr/sbin/haldir (.*)$`)
	found := execStop.FindStringSubmatch(unit)
	if found == nil {
		t.Fatal("the unit does not run haldir")
	}
	return strings.Fields(found[1])
}

// inBackground runs a function in the background. The returned function waits for its end, and checks its result.
func (p *proxyPair) inBackground(handover func(context.Context) error) (wait func()) {
	ctx := timeoutContext(p.t, 2*patience)
	result := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { result <- handover(ctx) })
	p.t.Cleanup(running.Wait)
	return func() {
		p.t.Helper()
		p.must(<-result)
	}
}

// awaitSoleMaster waits until a node is master, and only it has the address.
func (p *proxyPair) awaitSoleMaster(master *lab.Node) {
	p.t.Helper()
	p.awaitState(master, "master")
	p.awaitHolders(master)
}

// handOver causes a handover while clients use the address. New connections must reach the new master, open ones must
// continue on the old master, and no request may fail.
func (p *proxyPair) handOver(name string, from, to *lab.Node, handover func(context.Context) error) {
	p.t.Helper()
	p.t.Logf("%s: from %s to %s", name, from.Name, to.Name)
	p.awaitSoleMaster(from)
	short := p.startRequests(keepingPort, withoutKeepAlive)
	short.await(from)
	kept := p.startRequests(keepingPort, withKeepAlive)
	kept.await(from)
	finishDownload := p.startDownload(p.apps[from])

	wait := p.inBackground(handover)
	short.await(to)
	p.awaitHolders(to)
	for range 5 { // the command must not return early, if it kills the proxy afterwards
		kept.await(from)
	}
	finishDownload()
	kept.stop()
	wait()
	short.await(to)
	short.stop()
}

// TestHandoversBreakNoConnectionOfAProxy plays each kind of planned handover. After the commands that prepare work on a
// node, its proxy is killed at once. The acceptance table has the handovers of HAProxy.
func TestHandoversBreakNoConnectionOfAProxy(t *testing.T) {
	testenv.Long(t)
	p := newProxyPair(t)
	d1, d2 := p.d1, p.d2
	startAgain := func(context.Context) error { return d1.StartDirector() }

	p.awaitHealthy()
	p.handOver("failover", d1, d2, p.command(d1, "failover"))
	p.handOver("failback", d2, d1, func(ctx context.Context) error {
		out, err := runCommand(ctx, d1, "failback")
		if err == nil && !strings.Contains(out, "relays older connections to d2") {
			return fmt.Errorf("the output does not mention the linger on d2:\n%s", out)
		}
		return err
	})

	p.awaitHealthy()
	maintenance := p.command(d1, "maintenance", "on")
	p.handOver("maintenance", d1, d2, p.thenKillProxy(d1, maintenance))
	p.startProxy(d1)
	p.handOver("end of the maintenance", d2, d1, p.command(d1, "maintenance", "off"))

	p.awaitHealthy()
	p.handOver("stop", d1, d2, p.thenKillProxy(d1, d1.StopDirector))
	p.startProxy(d1)
	p.handOver("return of the preferred node", d2, d1, startAgain)

	p.awaitHealthy()
	reboot := p.command(d1, rebootArguments(t)...)
	p.handOver("reboot", d1, d2, p.thenKillProxy(d1, reboot))
	p.stopDirector(d1)
	p.startProxy(d1)
	p.handOver("return after the reboot", d2, d1, startAgain)

	p.awaitHealthy()
	p.followAdvice()
}

// followAdvice checks that a proxy with the settings of the manual leaves no connection to reset, although no client
// closes one.
func (p *proxyPair) followAdvice() {
	p.t.Helper()
	p.awaitSoleMaster(p.d1)
	awaitIdleEnd := p.openIdle(closingPort)
	busy := p.startRequests(closingPort, withKeepAlive)
	busy.await(p.d1)
	maintenance := p.command(p.d1, "maintenance", "on")
	wait := p.inBackground(maintenance)
	busy.await(p.d2)
	if err := awaitIdleEnd(); err != nil {
		p.t.Errorf("the idle connection was not closed normally: %v", err)
	}
	wait()
	busy.stop()
}
